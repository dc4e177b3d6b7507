#!/usr/bin/env bash
# Signs dist/SHA256SUMS for a release, and verifies the signature as a user would before
# installing.
#
#   build/sign.sh KEY      an SSH private key whose public key is in build/release_signers
set -euo pipefail
cd "$(dirname "$0")/.."

die() { printf 'sign: %s\n' "$*" >&2; exit 1; }

key=${1:?usage: build/sign.sh KEY}
signers=build/release_signers
[ -s "$signers" ] || die "$signers lists no key; see docs/develop/release.md to create one"
[ -s dist/SHA256SUMS ] || die "dist/SHA256SUMS is missing: run make packages"

rm -f dist/SHA256SUMS.sig
ssh-keygen -q -Y sign -f "$key" -n file dist/SHA256SUMS
if ! ssh-keygen -q -Y verify -f "$signers" -I releases -n file -s dist/SHA256SUMS.sig <dist/SHA256SUMS; then
	rm -f dist/SHA256SUMS.sig
	die "$key is not listed as a release key in $signers"
fi
echo "dist/SHA256SUMS.sig: signed with a key from $signers"
