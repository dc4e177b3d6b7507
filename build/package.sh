#!/usr/bin/env bash
# Builds the release files in dist/. For each architecture there is a deb, an rpm, an apk, a
# tarball, a bare jaco binary, and a bare jacod binary for upgrades through a commit. install.sh,
# the JSON Schemas, the licence, the third-party notices and SHA256SUMS are added once.
#
#   build/package.sh [ARCHITECTURE …]
#
# Without an ARCHITECTURE, it builds a whole release: amd64, arm64, and jaco for macOS and Windows.
set -euo pipefail
cd "$(dirname "$0")/.."

# "make release" refuses another toolchain. Other builds may use the installed Go.
build/toolchain.sh || echo "package: warning: continuing with $(go env GOVERSION)" >&2

version=$(build/version.sh)
clients=
if [ $# -eq 0 ]; then
	set -- amd64 arm64
	clients="darwin/amd64 darwin/arm64 windows/amd64"
fi

# Make the build reproducible, so that the same commit always gives the same bytes.
SOURCE_DATE_EPOCH=$(git log -1 --no-show-signature --format=%ct)
export SOURCE_DATE_EPOCH CGO_ENABLED=0
umask 022

nfpm=$(go tool -n -modfile=build/tools/nfpm/go.mod nfpm)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf dist
mkdir -p dist "$work"/{host,completions,scripts,units}

# Build for this machine to get the log format and the shell completions, which are the same for
# all architectures.
go build -trimpath -buildvcs=false -o "$work/host/" ./cmd/jaco ./cmd/jacod
format=$("$work/host/jacod" version --format)
"$work/host/jaco" completion bash >"$work/completions/jaco.bash"
"$work/host/jaco" completion fish >"$work/completions/jaco.fish"
"$work/host/jaco" completion zsh >"$work/completions/_jaco"
for script in build/package/scripts/*.sh; do
	sed "s/@FORMAT@/$format/" "$script" >"$work/scripts/${script##*/}"
done
sed 's,/usr/local/bin/,/usr/bin/,' build/jacod.service >"$work/units/jacod.service"
sed 's,/usr/local/bin/,/usr/bin/,' build/jacod-edge.service >"$work/units/jacod-edge.service"
cp build/package/openrc/*.openrc "$work/units/"
cp build/package/jacod.yaml LICENSE "$work/"
# shellcheck disable=SC2086 # platforms have no spaces
build/notices.sh "${@/#/linux/}" $clients >"$work/THIRD_PARTY_NOTICES.txt"
touch -d "@$SOURCE_DATE_EPOCH" "$work"/scripts/* # an apk records the modification times of its scripts

for arch in "$@"; do
	rm -rf "${work:?}/bin"
	GOARCH=$arch GOOS=linux go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$version" -o "$work/bin/" ./cmd/jaco ./cmd/jacod
	for format in deb rpm apk; do
		package_version=$(build/version.sh "$format")
		(cd "$work" && ARCH=$arch PACKAGE_VERSION=$package_version "$nfpm" package --packager "$format" \
			--config "$OLDPWD/build/package/nfpm.yaml" --target "$OLDPWD/dist/jaco_$arch.$format" >/dev/null)
	done
	cp "$work/bin/jacod" "dist/jacod-$arch"
	cp "$work/bin/jaco" "dist/jaco-linux-$arch"
	tree=$work/tar/jaco
	rm -rf "$work/tar"
	mkdir -p "$tree"
	cp -r "$work"/{bin,completions,jacod.yaml,LICENSE,THIRD_PARTY_NOTICES.txt} "$tree/"
	cp build/jacod.service build/jacod-edge.service "$work/scripts/before.sh" "$tree/"
	tar -C "$work/tar" --owner=0 --group=0 --mode=go=rX --sort=name --mtime="@$SOURCE_DATE_EPOCH" -cf - jaco | gzip -n >"dist/jaco_$arch.tar.gz"
done
for client in $clients; do
	os=${client%/*} arch=${client#*/}
	GOARCH=$arch GOOS=$os go build -trimpath -buildvcs=false -ldflags "-s -w -X main.version=$version" \
		-o "dist/jaco-$os-$arch$(GOOS=$os go env GOEXE)" ./cmd/jaco
done
cp build/install.sh LICENSE "$work/THIRD_PARTY_NOTICES.txt" docs/schemas/*.schema.json dist/
(cd dist && sha256sum -- *) | LC_ALL=C sort -k 2 >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" dist/
echo "dist/: jaco $version for $*, as packages of version $(build/version.sh deb)"
