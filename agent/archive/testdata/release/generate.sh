#!/usr/bin/env bash
# Writes the repository in this directory with the code of an earlier release. Run it as root.
# The stored repository was written by commit 5095a4cb.
#
# Usage: generate.sh CHECKOUT
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
checkout=$(cd "$1" && pwd)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The overlay adds the generator to the checkout without changing it.
printf '{"Replace": {"%s": "%s"}}' "$checkout/cmd/fixture/main.go" "$here/main.go" >"$work/overlay.json"
(cd "$checkout" && go build -buildvcs=false -overlay "$work/overlay.json" -o "$work/fixture" ./cmd/fixture)

"$here/files.sh" "$work/volume"
rm -rf "$here/repository"
"$work/fixture" "$here/repository" "$work/cache" "$work/volume"
