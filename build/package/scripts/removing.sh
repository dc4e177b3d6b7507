#!/bin/sh
# Runs before the package is removed, and stops the services. It does nothing during an upgrade.
set -eu
case "${1:-}" in
remove) keep=yes ;; # Debian: keep the units enabled for a reinstall, until a purge
0) keep= ;;         # RPM
*) exit 0 ;;
esac
[ -d /run/systemd/system ] || exit 0
systemctl stop jacod jacod-edge || true
if [ -z "$keep" ]; then systemctl disable --quiet jacod jacod-edge || true; fi
echo "jaco: containers keep running with the same firewall rules; see docs/start/install.md to remove them"
