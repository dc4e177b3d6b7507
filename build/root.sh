#!/usr/bin/env bash
# Creates a root file system of a Debian release with the given packages, or adds the missing
# packages to an existing one. It starts no services. build/release.sh and build/machine.sh call
# it. Run it as root.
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
  DEBIAN_FRONTEND=noninteractive LC_ALL=C chroot "$into" apt-get install -y -q --no-install-recommends "$@"
  chroot "$into" apt-get clean
  rm "$into/usr/sbin/policy-rc.d"
}

if [ ! -d "$root" ]; then
  mirror=$(awk '$1 == "URIs:" { print $2; exit } $1 == "deb" { print $2; exit }' \
    /etc/apt/sources.list.d/*.sources /etc/apt/sources.list 2>/dev/null || true)
  command -v debootstrap >/dev/null || apt-get install -y -q --no-install-recommends debootstrap
  rm -rf --one-file-system "$root.new"
  mkdir -p "$(dirname "$root")"
  debootstrap --variant=minbase "$release" "$root.new" "${mirror:-http://deb.debian.org/debian}"
  add "$root.new" "$@"
  mv "$root.new" "$root" # atomic, so $root is never incomplete
else
  chroot "$root" apt-get update -q
  add "$root" "$@"
fi
printf '%s' "$*" >"$made"
