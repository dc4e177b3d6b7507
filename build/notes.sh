#!/usr/bin/env bash
# Prints the notes of a release, which are its section of CHANGELOG.md. It fails if the tag differs
# from the file VERSION, or if the section is missing. Run it in the checkout.
#
#   build/notes.sh v1.2.3
set -euo pipefail

die() { printf 'notes: %s\n' "$*" >&2; exit 1; }

tag=${1:?usage: build/notes.sh TAG}
version=$(cat VERSION)
[ "$tag" = "v$version" ] || die "the tag is $tag, but the file VERSION has $version; delete the tag, and tag a commit whose VERSION matches"

release=${version%-*} # a release candidate uses the section of its release
notes=$(awk -v release="$release" '/^## / { inside = ($2 == release || $2 == "v" release); next } inside' CHANGELOG.md)
[ -n "$notes" ] || die "CHANGELOG.md has no section '## $release'; add it"

# Relative links do not work on a release's page.
files=https://github.com/${GITHUB_REPOSITORY:-jaco-sh/jaco}/blob/$tag
sed -E "s,\]\(#,](CHANGELOG.md#,g; s,\]\(([^):]+)\),]($files/\1),g" <<<"$notes"
