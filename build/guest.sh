#!/usr/bin/env bash
# Creates the root file system of a Debian server for QEMU, for the suite "server", and prints its
# path. It has that release's kernel, systemd, Docker Engine, AppArmor, ufw and an SSH server. Run
# it as root, on amd64.
#
#   build/guest.sh trixie
#
# The result is cached below $JACO_RELEASES, by default /var/cache/jaco-test.
set -euo pipefail

release=${1:?the name of a Debian release, such as trixie}
root=${JACO_RELEASES:-/var/cache/jaco-test}/guest-$release

# The cloud kernel has the NVMe and ext4 drivers built in, so it needs no initrd.
INITRD=No "$(dirname "$0")/root.sh" "$release" "$root" linux-image-cloud-amd64 systemd systemd-sysv udev dbus kmod \
  iproute2 procps docker.io docker-cli apparmor nftables ufw git openssh-server busybox-static ca-certificates >&2
echo "$root"
