#!/usr/bin/env bash
# Prints the version of a package in the given format: deb, rpm or apk. Run it in the checkout.
#
#   build/package/version.sh v1.2.3 apk
set -euo pipefail

version=${1#v} format=$2

# Package managers compare versions. Give an untagged build a version that sorts after the previous
# tag and after builds of earlier commits.
if ! [[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-(alpha|beta|rc)[.0-9]*)?$ ]]; then
	tag=$(git describe --tags --abbrev=0 --match 'v[0-9]*' 2>/dev/null || echo v0.0.0)
	version=${tag#v}+git$(git log -1 --format=%cd --date=format:%Y%m%d%H%M%S)
fi

# apk accepts only suffixes such as _rc1 and _git20260101, which nfpm does not produce.
[ "$format" != apk ] || version=$(sed -E 's/[-+]([a-z]+)\.?/_\1/g' <<<"$version")
echo "$version"
