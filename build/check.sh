#!/usr/bin/env bash
# Runs the checks that every commit must pass and that need no Docker Engine: formatting, vet,
# lint, the architecture rules, whether the generated code is up to date, and the CLI's
# types for macOS and Windows.
set -euo pipefail
cd "$(dirname "$0")/.."

unformatted=$(git ls-files '*.go' | xargs gofmt -l)
if [ -n "$unformatted" ]; then
	printf 'not formatted; run gofmt -w on:\n%s\n' "$unformatted" >&2
	exit 1
fi

# build/proto.sha256 records the sources from which the code was last generated.
if ! sha256sum --check --quiet build/proto.sha256; then
	echo "proto/ changed after its code was generated: run make generate" >&2
	exit 1
fi

scripts=$(git ls-files 'build/*.sh' 'agent/backup/*.sh')
for script in $scripts; do
	bash -n "$script"
done
if command -v shellcheck >/dev/null; then
	# shellcheck disable=SC2086 # none of these names has a space
	shellcheck $scripts
fi

go mod tidy -diff
# With the build tag of the short tests, these commands find most packages in the build cache.
go test -vet=off -tags=testing ./tests
# golangci-lint includes all checks of go vet.
GOGC=${GOGC:-200} go tool -modfile=build/tools/lint/go.mod golangci-lint run --allow-parallel-runners --build-tags=testing ./...
echo "check: passed"
