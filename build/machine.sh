#!/usr/bin/env bash
# Creates a Debian root file system that boots systemd, for the host suite, and prints its path. It
# includes that release's Docker Engine, git and ufw. Run it as root.
#
#   build/machine.sh bookworm
#
# The result (600 MB) is cached below $JACO_RELEASES, by default /var/cache/jaco-test.
set -euo pipefail

release=${1:?the name of a Debian release, such as bookworm}
root=${JACO_RELEASES:-/var/cache/jaco-test}/machine-$release

"$(dirname "$0")/root.sh" "$release" "$root" systemd systemd-sysv dbus iproute2 iptables nftables ufw git openssh-client \
  busybox-static netcat-openbsd curl ca-certificates procps docker.io containerd runc >&2
echo "$root"
