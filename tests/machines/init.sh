#!/bin/sh
# The first process of a guest. It starts the shell that guest.py uses, and then becomes COMMAND.
#
#   init.sh COMMAND [ARGUMENT...]
set -eu
export PATH=/usr/sbin:/usr/bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
modprobe -a virtio_pci virtio_net virtio_blk
ip link set lo up
ip link set eth0 up
ip address add 10.0.2.15/24 dev eth0 # qemu forwards ports to this address

# These units and generators are slow under emulation, and no test needs them.
(cd /etc/systemd/system && mkdir -p ../system-generators &&
  for name in e2scrub_reap.service getty.target systemd-logind.service timers.target \
    ../system-generators/systemd-getty-generator; do ln -sf /dev/null "$name"; done)

# The pipes hide the terminal, so that no program prints prompts or colours.
# shellcheck disable=SC2094 # the file is a serial line
(stty raw -echo && echo '#exit 0' && cat | sh 2>&1 | cat) </dev/ttyS1 >/dev/ttyS1 2>&1 &
exec "$@"
