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
cat <<'END'
jaco: this node no longer serves routes or service names. Unless you have removed them, its containers,
jaco: networks and firewall rules remain. To remove them, keep /var/lib/jaco, install the package again,
jaco: and follow "Uninstall" in docs/start/install.md.
END
