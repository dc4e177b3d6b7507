#!/usr/bin/env bash
# Prints the third-party notices of the binaries for the given platforms. go-licenses finds the
# licence and NOTICE files, and fails if a package has an unknown or forbidden licence.
#
#   build/notices.sh linux/amd64 [SYSTEM/ARCHITECTURE …]
#
# The dashboard's web assets are JACO's own. If you embed a third party's file, add its licence here.
set -euo pipefail
cd "$(dirname "$0")/.."
: "${1:?usage: build/notices.sh SYSTEM/ARCHITECTURE …}"

GOROOT=$(go env GOROOT) # go-licenses needs it to recognize the standard library
export GOROOT CGO_ENABLED=0 LC_ALL=C
licenses=$(go tool -n -modfile=build/tools/licenses/go.mod go-licenses)
own=$(go list -m)
work=$(mktemp -d)
trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT
mkdir "$work/all"

for platform in "$@"; do
	programs=(./cmd/jaco)
	[ "${platform%/*}" != linux ] || programs+=(./cmd/jacod)
	target=(env "GOOS=${platform%/*}" "GOARCH=${platform#*/}")
	saved=$work/${platform/\//-}
	"${target[@]}" go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}}{{end}}{{end}}' "${programs[@]}" >>"$work/modules"
	# The log has a warning for every package with assembly files, so it is shown only after a failure.
	if ! "${target[@]}" "$licenses" save --ignore "$own" --save_path "$saved" "${programs[@]}" 2>"$work/log"; then
		cat "$work/log" >&2
		exit 1
	fi
	chmod -R u+w "$saved"
	cp -R "$saved/." "$work/all/"
done

# Each line of the index has a module, its version, and a file. go-licenses also saves the sources
# of MPL modules, which are left out. A file belongs to the module with the longest matching path.
(cd "$work/all" && find . -type f ! -name '*.go') | cut -c3- | grep -iE '/((un)?licen[sc]e|copying|notice)[^/]*$' |
	awk 'NR == FNR { version[$1] = $2; next }
		{ module = $0; while (!(module in version) && sub("/[^/]*$", "", module)); print module, version[module], $0 }' "$work/modules" - |
	sort >"$work/index"

missing=$(comm -23 <(sort -u "$work/modules") <(cut -d' ' -f1,2 "$work/index" | sort -u))
if [ -n "$missing" ]; then
	printf 'notices: go-licenses saved no licence file for:\n%s\n' "$missing" >&2
	exit 1
fi

cat <<TEXT
Third-party notices for JACO

jaco and jacod contain the Go standard library and the Go modules below, including the files that
those modules embed. The web assets of the dashboard are part of JACO, under JACO's licence.

These modules are under the Mozilla Public License. JACO does not change them. Their source code
is available at these addresses:

TEXT
while read -r module version file; do
	if grep -q 'Mozilla Public License' "$work/all/$file"; then
		# The module proxy writes an upper-case letter as "!" and its lower-case form.
		# shellcheck disable=SC2001 # bash cannot refer to the match
		echo "  https://proxy.golang.org/$(sed 's/[A-Z]/!&/g' <<<"$module" | tr '[:upper:]' '[:lower:]')/@v/$version.zip"
	fi
done <"$work/index" | uniq

# Some distributions move Go's licence out of GOROOT. The Go project's modules have the same text.
go_licence=$GOROOT/LICENSE
[ -e "$go_licence" ] || go_licence=$(go list -m -f '{{.Dir}}' golang.org/x/sys)/LICENSE
printf '\n\n==== Go %s: LICENSE\n\n' "$(go env GOVERSION)"
cat "$go_licence"

while read -r module version file; do
	printf '\n\n==== %s %s: %s\n\n' "$module" "$version" "${file#"$module"/}"
	cat "$work/all/$file"
done <"$work/index"
