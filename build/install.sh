#!/bin/sh
# Installs JACO, or changes its version, from the release files in this script's directory. It uses
# the machine's package manager, or installs below /usr/local if there is no supported one. Run it
# as root. It needs only the tools of BusyBox.
set -eu

say() { printf 'install: %s\n' "$*"; }
die() { printf 'install: %s\n' "$*" >&2; exit 1; }
have() { command -v "$1" >/dev/null 2>&1; }
# have_manager skips BusyBox's dpkg and rpm, which cannot install JACO's packages and have no --version.
have_manager() { "$1" --version >/dev/null 2>&1; }

# put MODE FILE DIRECTORY copies a file. It renames the copy into place, because the old file may be
# a running program.
put() {
	mkdir -p "$3"
	cp "$2" "$3/.jaco-new"
	chmod "$1" "$3/.jaco-new"
	mv -f "$3/.jaco-new" "$3/${2##*/}"
}

add_group() {
	if grep -qs '^jaco:' /etc/group || getent group jaco >/dev/null 2>&1; then
		return
	elif have groupadd; then
		groupadd --system jaco
	elif have addgroup; then
		addgroup -S jaco
	else
		say "this machine has neither groupadd nor addgroup; only root can use jaco until you create the group jaco"
	fi
}

# by_hand installs the tarball, on a machine with systemd but no supported package manager.
by_hand() {
	have systemctl || die "this machine has neither a supported package manager nor systemd; unpack $file, and start 'jacod edge' and 'jacod' manually"
	work=$(mktemp -d)
	trap 'rm -rf "$work"' EXIT
	tar -xzf "$file" -C "$work"
	cd "$work/jaco"
	sh ./before.sh
	for program in jaco jacod; do put 755 "bin/$program" /usr/local/bin; done
	for unit in jacod jacod-edge; do put 644 "$unit.service" /etc/systemd/system; done
	[ -e /etc/jaco/jacod.yaml ] || put 644 jacod.yaml /etc/jaco
	add_group
	systemctl daemon-reload
	systemctl enable --quiet jacod-edge jacod
	systemctl restart jacod-edge
	systemctl restart jacod
}

cd "$(dirname "$0")"
[ "$(id -u)" -eq 0 ] || die "run this as root: sudo sh $0"
case $(uname -m) in
x86_64) arch=amd64 ;;
aarch64 | arm64) arch=arm64 ;;
*) die "JACO has no package for the architecture $(uname -m)" ;;
esac
if have_manager dpkg; then
	file=jaco_$arch.deb
elif have apk; then
	file=jaco_$arch.apk
elif have_manager rpm; then
	file=jaco_$arch.rpm
else
	file=jaco_$arch.tar.gz
fi
[ -f "$file" ] || die "$file was not found in this script's directory"
grep -qxF "$(sha256sum "$file")" SHA256SUMS || die "$file does not match its checksum in SHA256SUMS; download it again"

say "installing $file"
case $file in
*.deb) if have apt-get; then apt-get install -y --allow-downgrades "./$file"; else dpkg -i "$file"; fi ;;
*.apk) apk add --allow-untrusted "./$file" ;;
*.rpm)
	if have dnf; then
		dnf install -y "./$file"
	elif have zypper; then
		zypper --non-interactive install --allow-unsigned-rpm "./$file"
	else
		rpm -U --oldpackage "$file"
	fi
	;;
*) by_hand ;;
esac
say "JACO is installed; run 'jaco bootstrap check' to check this machine"
