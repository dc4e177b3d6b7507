#!/usr/bin/env bash
# Prints the version of the checkout in the current directory, for the binaries or for a package
# format (deb, rpm or apk).
#
#   build/version.sh [FORMAT]
#
# The file VERSION names the next release, such as 1.2.3 or 1.2.3-rc.1. Only an unchanged checkout
# of that release's tag gets this version. Any other build is a prerelease with the commit's time,
# which sorts after the builds of earlier commits, and before the release and its candidates.
set -euo pipefail

format=${1:-binary}
version=$(cat VERSION)
if ! [[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-rc\.[0-9]+)?$ ]]; then
	echo "version: the file VERSION has '$version'; write a version such as 1.2.3 or 1.2.3-rc.1" >&2
	exit 1
fi

build=
if [ ! -e .git ]; then # a source archive
	version=${version%-*}-pre.0
else
	commit=$(git rev-parse HEAD)
	changes=$(git status --porcelain)
	tag=$(git tag --points-at HEAD --list "v$version")
	if [ -z "$tag" ] || [ -n "$changes" ]; then
		version=${version%-*}-pre.$(TZ=UTC git log -1 --no-show-signature --format=%cd --date=format-local:%Y%m%d%H%M%S)
		build=.g${commit:0:8}${changes:+.dirty}
	fi
fi

case $format in
binary) echo "v$version$build" ;;
deb | rpm) echo "$version" ;; # nfpm replaces the hyphen with a tilde, which sorts before the release
apk) sed -E 's/-([a-z]+)\./_\1/' <<<"$version" ;; # apk accepts only suffixes such as _rc1 and _pre1
*)
	echo "usage: build/version.sh [deb|rpm|apk]" >&2
	exit 2
	;;
esac
