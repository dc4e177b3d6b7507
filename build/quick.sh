#!/usr/bin/env bash
# Runs the short unit tests of the packages that differ from a base commit. If they pass, it runs
# the tests of the packages that import them. The base is the first argument, or else the upstream
# branch, or else HEAD.
set -euo pipefail
cd "$(dirname "$0")/.."

base=${1:-$(git merge-base HEAD '@{upstream}' 2>/dev/null || echo HEAD)}
module=$(go list -m)
# The command unit counts the skipped tests, such as those that need root.
runner=${JACO_UNIT:-go run ./tests/harness/rig/cmd/unit}

# A file belongs to the nearest folder with Go files. Package tests checks the other files, such as the docs.
changed=$({ git diff --name-only --no-renames "$base" -- && git ls-files --others --exclude-standard; } |
	while read -r file; do
		dir=$(dirname "$file")
		dir=${dir%%/testdata*}
		while [ "$dir" != . ] && ! compgen -G "$dir/*.go" >/dev/null; do dir=$(dirname "$dir"); done
		case $file in
		go.mod | go.sum) go list ./... ;;
		*) if [ "$dir" = . ]; then echo "$module/tests"; else echo "$module/$dir"; fi ;;
		esac
	done | sort -u)

# The suites and simulations below tests/ take too long, and most of them need root.
packages=$(go list -e -f '{{.ImportPath}} {{join .Deps " "}} {{join .TestImports " "}} {{join .XTestImports " "}}' ./... |
	grep -v "^$module/tests/" |
	awk -v changed="${changed//$'\n'/ }" 'BEGIN { n = split(changed, list); for (i = 1; i <= n; i++) wanted[list[i]] }
		{ for (i = 1; i <= NF; i++) if ($i in wanted) { print $1; break } }')

if [ -z "$packages" ]; then
	echo "quick: no unit test depends on the changes since $base"
	exit 0
fi

first=$(grep -xF "$changed" <<<"$packages" || true)
dependants=$(grep -vxF "$changed" <<<"$packages" || true)
for group in "$first" "$dependants"; do
	[ -n "$group" ] || continue
	# shellcheck disable=SC2086 # import paths have no spaces
	JACO_QUICK=1 CI='' $runner -short $group
done
