#!/usr/bin/env bash
# Creates a root file system of a Debian release with the given packages, or adds the missing
# packages to an existing one. It starts no services. build/release.sh, build/machine.sh,
# build/server.sh and build/guest.sh call it. Run it as root.
#
#   build/root.sh RELEASE DIRECTORY PACKAGE …
set -euo pipefail

release=${1:?usage: build/root.sh RELEASE DIRECTORY PACKAGE …}
root=${2:?a directory to make}
shift 2

# This file lists the requested packages. It is written last, so it also marks a finished run.
made=$root/var/lib/jaco-packages
[ "$(cat "$made" 2>/dev/null)" != "$*" ] || exit 0

add() { # root package …
  local into=$1 && shift
  install -m 755 /dev/stdin "$into/usr/sbin/policy-rc.d" <<<$'#!/bin/sh\nexit 101'
  # The packages' scripts need /proc. The mount ends with its private namespace.
  # shellcheck disable=SC2016 # the inner shell expands
  DEBIAN_FRONTEND=noninteractive LC_ALL=C unshare --mount --propagation private -- \
    sh -c 'mount -t proc proc "$0/proc" && exec chroot "$0" "$@"' "$into" \
    apt-get install -y -q --no-install-recommends "$@"
  chroot "$into" apt-get clean
  rm "$into/usr/sbin/policy-rc.d"
}

if [ ! -d "$root" ]; then
  # Naming the keyring makes debootstrap fail without it, instead of skipping the verification.
  keyring=/usr/share/keyrings/debian-archive-keyring.gpg
  if ! command -v debootstrap >/dev/null || [ ! -e "$keyring" ]; then
    apt-get install -y -q --no-install-recommends debootstrap debian-archive-keyring
  fi
  rm -rf --one-file-system "$root.new"
  mkdir -p "$(dirname "$root")"
  debootstrap --variant=minbase --keyring="$keyring" "$release" "$root.new" "$("$(dirname "$0")/mirror.sh")"
  add "$root.new" "$@"
  mv "$root.new" "$root" # atomic, so $root is never incomplete
else
  chroot "$root" apt-get update -q
  add "$root" "$@"
fi
printf '%s' "$*" >"$made"
