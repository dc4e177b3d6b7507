#!/usr/bin/env bash
# Builds the release files of the commit HEAD twice, and fails if they differ. The second build has
# another directory, time zone and umask, and an empty build cache unless SECOND_GOCACHE names one.
#
#   build/reproducible.sh [ARCHITECTURE …]
set -euo pipefail
cd "$(dirname "$0")/.."

commit=$(git rev-parse HEAD)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

build() { # directory architecture …
	local clone=$1 && shift
	git clone -q --shared --no-checkout . "$clone"
	git -C "$clone" checkout -q --detach "$commit"
	"$clone/build/package.sh" "$@"
}

build "$work/first" "$@"
(
	umask 077
	export TZ=Asia/Tokyo GOCACHE=${SECOND_GOCACHE:-$work/cache}
	build "$work/another/directory" "$@"
)

diff -rq "$work/first/dist" "$work/another/directory/dist"
echo "reproducible: both builds of $commit gave the same files"
