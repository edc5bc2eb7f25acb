# `cargo xtask dist` defines the macros, and inserts the scripts from ../debian.
# GNU strip breaks a program that BOLT has rewritten.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _buildhost localhost
%global _binary_payload w6.gzdio

Name: ballast
Version: %{ballast_version}
Release: %{ballast_release}
Summary: Clustered load balancer
License: Apache-2.0
Requires: ca-certificates
Requires(post): /usr/sbin/useradd, /usr/bin/getent, coreutils, sed
Requires(postun): coreutils, sed

%description
Nodes replicate virtual servers, pools and certificates over Raft, forward HTTP,
TCP and UDP, and fail over floating addresses with VRRP. ballastd is the node,
with its web console and REST API. ballastctl is the command-line client.

%install
dpkg-deb --extract '%{debian_package}' '%{buildroot}'
mv '%{buildroot}/usr/share/zsh/vendor-completions' '%{buildroot}/usr/share/zsh/site-functions'

%files
%defattr(-,root,root,-)
/usr/bin/*
/usr/lib/systemd/system/*
/usr/share/ballast
/usr/share/bash-completion/completions/*
/usr/share/doc/ballast
/usr/share/fish/vendor_completions.d/*
/usr/share/man/man*/*
/usr/share/zsh/site-functions/*

%post
# RPM passes the number of versions that are installed afterward. The scripts expect the arguments of dpkg.
if [ "$1" -gt 1 ] || [ -e /var/lib/ballast/identity ]; then set -- configure earlier; else set -- configure; fi
@postinst@

%preun
[ "$1" = 0 ] || exit 0
set -- remove
@prerm@

%postun
[ "$1" = 0 ] || exit 0
set -- remove
@postrm@
