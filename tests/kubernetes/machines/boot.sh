#!/bin/sh
# Boots a machine in new namespaces. Usage: boot.sh DIRECTORY CGROUP...
set -eu

if [ $$ != 1 ]; then
  cd "$1"
  shift
  for group; do echo $$ > "$group/cgroup.procs"; done
  exec unshare --net --mount --uts --ipc --cgroup --pid --mount-proc --kill-child sh "$0"
fi

hostname "${PWD##*/}"
mkdir -p lib log
mount --no-mtab --bind lib /var/lib
mount --no-mtab --bind log /var/log
mount --no-mtab -t tmpfs tmpfs /run
mount -t tmpfs tmpfs /dev/shm

# All namespaces share the sysctls outside net.*. Those that a kubelet insists on setting become ordinary files.
mount --bind /proc/sys/net /proc/sys/net
mount --rbind /proc/sys /proc/sys
mount -o remount,bind,ro /proc/sys
for key in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
  cat "/proc/sys/$key" > "/run/${key##*/}"
  mount --bind "/run/${key##*/}" "/proc/sys/$key"
done

hierarchies=$(cut -d: -f2 /proc/self/cgroup)
umount --lazy /sys
mount -t sysfs -o ro sysfs /sys
if [ -n "$hierarchies" ]; then
  mount -t tmpfs tmpfs /sys/fs/cgroup
  for hierarchy in $hierarchies; do
    mount --mkdir -t cgroup -o "$hierarchy" cgroup "/sys/fs/cgroup/${hierarchy#name=}"
  done
else
  mount -t cgroup2 cgroup2 /sys/fs/cgroup
fi
mount --make-rshared /

ip link set lo up
echo 1 > /proc/sys/net/ipv4/ip_forward
touch booted
exec catatonit -P
