#!/bin/busybox sh
# The first process of the virtual machine. It runs /job in the host's files, and writes how that ended to the second
# serial port. What the job changes stays in memory.
/bin/busybox --install -s /bin
mkdir -p /host /changes /root
for module in /modules/*; do insmod "$module"; done
mount -t 9p -o trans=virtio,ro,msize=512000,cache=loose host /host
mount -t tmpfs changes /changes
mkdir /changes/upper /changes/work
mount -t overlay -o lowerdir=/host,upperdir=/changes/upper,workdir=/changes/work root /root
mount -t proc proc /root/proc
mount -t sysfs sys /root/sys
mount -t devtmpfs dev /root/dev
mkdir -p /root/dev/shm /root/lib/modules
mount -t tmpfs shm /root/dev/shm
mount -t tmpfs run /root/run
mount --bind "/root$(cat /module-folder)" /root/lib/modules
ln -s /proc/self/fd /root/dev/fd
ip link set lo up
cp /job /bin/busybox /root/run/
exec switch_root /root /bin/sh -c 'uname -sr; /bin/sh /run/job; echo $? >/dev/ttyS1; /run/busybox poweroff -f'
