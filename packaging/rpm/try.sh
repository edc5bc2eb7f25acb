#!/usr/bin/env bash
# Installs, upgrades and removes the RPM in a root file system that has glibc 2.28, libgcc and BusyBox.
# It installs with the scripts of the Ansible role.
# usage, as root in namespaces of its own (cargo xtask dist --try): try.sh RPM NEWER_RPM SYSROOT LIBGCC
set -euo pipefail

root=$(dirname "$1")/old-glibc
fail() {
    echo "✗ $*" >&2
    tail -n 20 "$root/tmp/ballastd.log" >&2 || true
    exit 1
}
inside() { chroot "$root" env HOME=/tmp PATH=/usr/bin:/usr/sbin:/bin "$@"; }
role() { PATH=$root/tools:$PATH sh "$(dirname "$0")/../../ansible/roles/node/files/$1.sh" "${@:2}"; }
versions() { role look "$root/var/lib/ballast" "$1" '' true; }
ask() { curl --silent --fail --insecure --noproxy '*' "$@"; }

mkdir -p "$root"
mount -t tmpfs -o mode=0755 root "$root"
mkdir -p "$root"/{bin,dev,etc,proc,run/systemd/system,tmp/site,usr/bin,usr/sbin,var/lib,var/log,host,tools}
mount -t proc proc "$root/proc"
cp -a /dev/{null,random,urandom} "$root/dev"
cp -a "$3/lib64" "$root/lib64"
ln -s lib64 "$root/lib"
cp "$4" "$root/lib64"
cp "$3/usr/bin/getent" "$root/usr/bin"
cp /bin/busybox "$root/bin"
chroot "$root" /bin/busybox --install -s /bin
echo root:x:0:0::/:/bin/sh >"$root/etc/passwd"
echo root:x:0: >"$root/etc/group"
printf 'passwd: files\ngroup: files\n' >"$root/etc/nsswitch.conf"
ip link set lo up
inside getent --version | grep ' 2\.28$' >/dev/null || fail "this is not glibc 2.28"

# BusyBox lacks these two, so they are this machine's, with private libraries.
for program in /usr/sbin/useradd /usr/bin/install; do
    ldd "$program" | grep -o '/[^ ]*' | xargs cp --target-directory "$root/host" "$program"
    printf '#!/bin/sh\nexec /host/ld-linux* --library-path /host /host/%s "$@"\n' "${program##*/}" >"$root$program"
    chmod +x "$root$program"
done
# A stand-in that sends the signals of the unit.
cat >"$root/usr/bin/systemctl" <<'EOF'
#!/bin/sh
case "$*" in
*is-active\ ballast.service) pidof ballastd >/dev/null ;;
reload*) killall -USR2 ballastd ;;
*--now*) killall ballastd ;;
esac
EOF
# The files of this root are not in an RPM database, so dependencies cannot be checked.
cat >"$root/tools/rpm" <<EOF
#!/bin/sh
[ "\$1" = --query ] || set -- --nodeps "\$@"
exec /usr/bin/rpm --root '$root' --dbpath /var/lib/rpm "\$@"
EOF
chmod +x "$root/usr/bin/systemctl" "$root/tools/rpm"

[[ $(versions "$1") = *'"installed": "", "offered": "'*'-1"'* ]] || fail "Ansible would not install the package"
role install "$1"
[[ $(versions "$2") = *'-1", "offered": "'*'-2"'* ]] || fail "Ansible would not upgrade the package"
[ "$(inside stat -c '%U %a' /var/lib/ballast)" = "ballast 700" ] || fail "the state directory has another owner or mode"
echo "a long passphrase" >"$root/tmp/password"
ca=$(inside BALLAST_ADMIN_PASSWORD_FILE=/tmp/password ballastd init --cluster-name trial | sed -n 's/.*(SHA-256): //p')
chroot "$root" /usr/bin/ballastd run >"$root/tmp/ballastd.log" 2>&1 &
first=$!
echo served >"$root/tmp/site/index.html"
inside httpd -p 127.0.0.1:8001 -h /tmp/site
ask --retry 60 --retry-delay 1 --retry-all-errors --output /dev/null https://127.0.0.1:7443/readyz || fail "the node is not ready"
inside ballastctl login https://127.0.0.1:7443 --username admin --password-file /tmp/password --ca-fingerprint "$ca"
# The script raises and catches an error, which is a C++ exception.
inside ballastctl apply --wait -f - <<'EOF'
pools: [{name: web, spec: {members: [{address: 127.0.0.1, port: 8001}]}}]
scripts: [{name: catch, spec: {source: "function on_request() assert(not pcall(error, 'x')) end"}}]
virtual_servers:
  - {name: web, spec: {protocol: http, addresses: [0.0.0.0], ports: [80], pool: web, http: {filters: {lua: {scripts: [catch]}}}}}
EOF
[ "$(ask http://127.0.0.1/)" = served ] || fail "port 80 does not serve"

echo "# edited" >>"$root/etc/ballast/node.toml"
role install "$2"
SECONDS=0
while kill -0 "$first" 2>/dev/null; do
    [ "$(ask http://127.0.0.1/)" = served ] || fail "a request failed during the upgrade"
    [ "$SECONDS" -lt 120 ] || fail "the old process has not handed over"
done
[ "$(ask http://127.0.0.1/)" = served ] || fail "the new process does not serve"

"$root/tools/rpm" --erase ballast
while ask --output /dev/null http://127.0.0.1/; do
    [ "$SECONDS" -lt 240 ] || fail "the node still runs after its removal"
done
[ ! -e "$root/usr/bin/ballastd" ] || fail "the program was not removed"
grep --quiet '^# edited' "$root/etc/ballast/node.toml" || fail "node.toml was not kept"
[ -d "$root/var/lib/ballast/identity" ] || fail "the node's identity was not kept"
