#!/usr/bin/env bash
# Runs a command from this checkout inside another Debian release, with that release's Docker
# Engine. Run it as root.
#
#   build/release.sh trixie go run ./tests/harness/rig/cmd/suite push dns
#
# The first run builds the release's root file system (650 MB) from Debian packages, below
# $JACO_RELEASES, by default /var/cache/jaco-test. The command runs in a private mount namespace,
# so its mounts do not affect the machine.
set -euo pipefail
cd "$(dirname "$0")/.."

release=${1:?the name of a Debian release, such as trixie} && shift
[ $# -gt 0 ] || { echo "release.sh: no command to run" >&2; exit 2; }
[ "$(id -u)" -eq 0 ] || { echo "release.sh: must run as root, to create and mount a root file system" >&2; exit 1; }
store=${JACO_RELEASES:-/var/cache/jaco-test}
root=$store/$release

# The packages that the suites need; compare build/deps.sh.
packages=(docker.io docker-cli docker-compose containerd runc iptables nftables iproute2 git openssh-server openssh-client gnupg
  docker-registry curl ca-certificates procps util-linux bind9-dnsutils postgresql firewalld dbus-daemon busybox-static)

build/root.sh "$release" "$root" "${packages[@]}"

# Mount the checkout, Go and its caches at the same paths as outside, so that the build cache stays
# valid.
ROOT=$root
PATHS="$PWD
$(go env GOROOT GOCACHE GOMODCACHE)"
export ROOT PATHS
mkdir -p "$root/old"
while read -r path; do mkdir -p "$path" "$root$path"; done <<<"$PATHS"

# Use pivot_root, because containers need the root directory to be a mount point, which it is not
# in a chroot.
# shellcheck disable=SC2016 # the inner shell expands
exec unshare --mount --propagation private -- bash -euc '
  mount --bind "$ROOT" "$ROOT"
  for d in proc sys dev; do mount --rbind "/$d" "$ROOT/$d"; done
  mount -t tmpfs run "$ROOT/run"
  while read -r path; do mount --bind "$path" "$ROOT$path"; done <<<"$PATHS"
  here=$PWD
  cd "$ROOT"
  pivot_root . old
  cd "$here"
  umount -l /old
  exec env -i HOME=/root LANG=C.UTF-8 CI="${CI:-}" JACO_REQUIRE_RIG="${JACO_REQUIRE_RIG:-}" \
    GOFLAGS=-buildvcs=false GOTOOLCHAIN=local GOCACHE="$(sed -n 3p <<<"$PATHS")" GOMODCACHE="$(sed -n 4p <<<"$PATHS")" \
    PATH="$(sed -n 2p <<<"$PATHS")/bin":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"' release "$@"
