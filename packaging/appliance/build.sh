#!/usr/bin/env bash
# Builds the VM image: a minimal Debian with the Ballast package. It needs no loop device and no virtualization.
# usage, as root in a mount namespace of its own (cargo xtask dist --appliance): build.sh PACKAGE IMAGE.qcow2 MIRROR
set -euo pipefail
umask 022
export LC_ALL=C.UTF-8

package=$1 image=$2 mirror=$3
here=$(dirname "$(realpath "$0")")
architecture=$(dpkg-deb --field "$package" Architecture)
work=$(mktemp -d "$image.XXXXXX")
root=$work/root disk=$work/disk
trap 'rm -rf --one-file-system "$work"' EXIT
case $architecture in
amd64) efi=x64 serial=ttyS0 ;;
arm64) efi=aa64 serial=ttyAMA0 ;;
*) echo "the appliance supports amd64 and arm64, not $architecture" >&2 && exit 1 ;;
esac

install_debian() {
    local packages=(
        "linux-image-$architecture" "grub-cloud-$architecture" "grub-efi-$architecture-signed" shim-signed initramfs-tools zstd
        systemd-sysv systemd-resolved systemd-timesyncd libpam-systemd libnss-myhostname dbus udev login e2fsprogs
        netplan.io cloud-init cloud-guest-utils fdisk openssh-server sudo ca-certificates qemu-guest-agent open-vm-tools
        curl ethtool iproute2 iputils-ping less nano nftables procps tcpdump
    )
    mmdebstrap --mode=root --variant=apt --include="${packages[*]}" \
        --keyring=/usr/share/keyrings/debian-archive-keyring.gpg \
        --dpkgopt="$here/dpkg.cfg" \
        trixie "$root" "deb $mirror trixie main" "deb $mirror trixie-updates main" \
        "$(grep -- -security "$here/root/etc/apt/sources.list")"
}

install_ballast() {
    cp "$package" "$root/tmp/ballast.deb"
    chroot "$root" dpkg --install /tmp/ballast.deb
    cp --recursive --no-preserve=mode "$here/root/." "$root"
    install -D -m 0644 -t "$root/usr/lib/ballast-appliance" "$here"/setup/*.py
    ln -s /usr/share/ballast/sysctl.conf "$root/etc/sysctl.d/60-ballast.conf"
    mkdir -p "$root"/etc/{issue.d,systemd/system-generators}
    # It would offer SSH over vsock, and prints errors on VMs that have none.
    ln -s /dev/null "$root/etc/systemd/system-generators/systemd-ssh-generator"
    ln -s /run/ballast-appliance/ballast.issue "$root/etc/issue.d"
    chmod +x "$root/usr/sbin/ballast-appliance"
    cp -r "$root/etc/systemd/system/getty@tty1.service.d" "$root/etc/systemd/system/serial-getty@.service.d"
    chroot "$root" systemctl enable systemd-networkd.service ballast-screen.service
    chroot "$root" dpkg-query --show >"${image%.qcow2}.debian-packages.txt"
}

remove_identity() {
    rm -rf "$root"/etc/ssh/ssh_host_* "$root"/etc/ballast/node.toml "$root"/var/lib/dbus/machine-id \
        "$root"/var/lib/systemd/random-seed "$root"/etc/apt/apt.conf.d/*mmdebstrap* "$root"/tmp/*
    find "$root/var/log" -type f -delete
    # An empty file gets a new ID at boot. Without the file, systemd would also enable every unit.
    : >"$root/etc/machine-id"
    echo ballast >"$root/etc/hostname"
    ln -sf ../run/systemd/resolve/stub-resolv.conf "$root/etc/resolv.conf"
    if grep -v '^[^:]*:[!*]*:' "$root/etc/shadow" || grep -rl 'BEGIN .*PRIVATE KEY' "$root"/{etc,home,root,var/lib/ballast}; then
        echo "the image must not contain this password or key" >&2 && exit 1
    fi
}

# The first kernel or GRUB update replaces these files with the output of update-grub and grub-install.
install_grub() {
    local options="console=tty0 console=$serial,115200 quiet"
    mkdir -p "$root"/{boot/efi,boot/grub,etc/default/grub.d} "$work"/EFI/{BOOT,debian}
    printf 'GRUB_CMDLINE_LINUX="%s"\nGRUB_TIMEOUT=1\n' "$options" >"$root/etc/default/grub.d/ballast.cfg"
    touch "$root/etc/grub.d/enable_cloud"
    cat >"$root/boot/grub/grub.cfg" <<EOF
set timeout=1
insmod all_video
menuentry Ballast {
    linux /boot/$(basename "$root"/boot/vmlinuz-*) root=LABEL=ballast ro $options
    initrd /boot/$(basename "$root"/boot/initrd.img-*)
}
EOF
    cp "$root/usr/lib/shim/shim$efi.efi.signed" "$work/EFI/BOOT/BOOT${efi^^}.EFI"
    cp "$root"/usr/lib/grub/*-efi-signed/"grub$efi.efi.signed" "$work/EFI/BOOT/grub$efi.efi"
    printf 'search --label --set=root ballast\nconfigfile /boot/grub/grub.cfg\n' >"$work/EFI/debian/grub.cfg"
    if [ "$architecture" = amd64 ]; then
        cp -r "$root/usr/lib/grub/i386-pc" "$root/boot/grub"
        chroot "$root" grub-mkimage --format=i386-pc --prefix='(,gpt3)/boot/grub' biosdisk part_gpt ext2 >"$work/core.img"
    fi
}

write_at() { dd of="$disk" bs=1M seek="$1" oflag=seek_bytes conv=notrunc status=none; }

# GRUB for BIOS is at 1 MiB, the EFI system partition at 2 MiB, and the root file system at 128 MiB, where it can grow.
write_disk() {
    truncate --size=16G "$disk"
    sfdisk --quiet --label gpt "$disk" <<'EOF'
start=1MiB, size=1MiB, type=21686148-6449-6E6F-744E-656564454649
start=2MiB, size=126MiB, type=uefi
start=128MiB, size=16255MiB, type=linux
EOF
    mkfs.vfat -C -n BALLAST-EFI "$work/esp" $((126 * 1024))
    mcopy -s -i "$work/esp" "$work/EFI" ::
    write_at $((2 << 20)) <"$work/esp"
    mkfs.ext4 -q -L ballast -E offset=$((128 << 20)),nodiscard -d "$root" "$disk" 16255M
    if [ "$architecture" = amd64 ]; then
        head -c 440 "$root/boot/grub/i386-pc/boot.img" | write_at 0
        write_at $((1 << 20)) <"$work/core.img"
        # As grub-install does: the boot sector loads sector 2048, which loads the rest from sector 2049.
        printf '\x00\x08' | write_at $((0x5c))
        printf '\x01\x08' | write_at $(((1 << 20) + 0x1f4))
    fi
}

write_ova() {
    qemu-img convert -f raw -O vmdk -o subformat=streamOptimized,adapter_type=lsilogic "$disk" "$work/ballast.vmdk"
    sed -e "s/@VERSION@/$(dpkg-deb --field "$package" Version)/" -e "s/@BYTES@/$(stat --format=%s "$work/ballast.vmdk")/" \
        "$here/ballast.ovf" >"$work/ballast.ovf"
    (cd "$work" && sha256sum ballast.{ovf,vmdk} | sed -E 's/(.*)  (.*)/SHA256(\2)= \1/' >ballast.mf)
    tar --format=ustar -cf "${image%.qcow2}.ova" -C "$work" ballast.{ovf,mf,vmdk}
}

install_debian
install_ballast
install_grub
remove_identity
write_disk
[ "$architecture" != amd64 ] || write_ova
qemu-img convert -c -f raw -O qcow2 "$disk" "$work/image"
mv "$work/image" "$image"
