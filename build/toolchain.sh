#!/usr/bin/env bash
# Fails unless the go command uses the toolchain that go.mod pins. Go ignores that line if
# GOTOOLCHAIN is "local" or names a version, and if the installed Go is newer. An older toolchain
# lacks security fixes, and any other toolchain builds different files. Run it in the checkout.
set -euo pipefail

die() { printf 'toolchain: %s\n' "$*" >&2; exit 1; }

pinned=$(awk '$1 == "toolchain" { print $2 }' go.mod)
[ -n "$pinned" ] || die "go.mod has no toolchain line; add it with: go get toolchain@patch"
used=$(go env GOVERSION)
[ "$used" = "$pinned" ] || die "the go command uses $used, but go.mod pins $pinned for releases; run: export GOTOOLCHAIN=$pinned"
