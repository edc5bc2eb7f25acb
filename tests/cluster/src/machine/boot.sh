#!/bin/bash
# Boots a machine: a copy of this one, with processes of its own. With "services", something stands in for systemd.
# usage, as root in the machine's network namespace: boot.sh NAME FOLDER services|bare
set -euo pipefail

name=$1
folder=$2
kind=$3

if [ "${4:-}" != inside ]; then
    exec unshare --fork --kill-child --pid --mount --uts --ipc "$0" "$name" "$folder" "$kind" inside
fi

# How the others call this process: /proc is still theirs.
read -r process _ </proc/self/stat
hostname "$name"
mount --make-rprivate /
mkdir -p "$folder/changes" "$folder/root"
root=$folder/root
# All that is written goes when the machine does.
mount -t tmpfs -o mode=755 tmpfs "$folder/changes"
mkdir "$folder/changes/files" "$folder/changes/work"
mount -t overlay -o "lowerdir=/,upperdir=$folder/changes/files,workdir=$folder/changes/work" overlay "$root"
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=1777 tmpfs "$root/tmp"
# Otherwise each package that is installed has all manual pages indexed anew.
rm -f "$root/var/lib/man-db/auto-update"
if [ "$kind" = services ]; then
    mkdir -p "$root/run/systemd/system"
    install -m 0755 "$(dirname "$0")/systemctl.sh" "$root/usr/bin/systemctl"
fi
echo "$process" >"$folder/process.new"
mv "$folder/process.new" "$folder/process"
# The shell waits for whatever processes leave behind.
exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$root" bash -c 'cd /; sleep infinity & wait'
