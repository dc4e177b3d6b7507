#!/usr/bin/env bash
# Runs a command as root, with sudo unless the user is root already.
#
#   build/sudo.sh make test-all
#
# Plain sudo resets PATH, which hides Go, and drops the variables that configure the tests. The
# command uses root's own Go caches, so it leaves no files of root in the user's caches.
set -euo pipefail

[ "$(uname -s)" = Linux ] || { echo "sudo.sh: \"$*\" needs Linux" >&2; exit 1; }

if [ "$(id -u)" -ne 0 ]; then
  command -v sudo >/dev/null || { echo "sudo.sh: sudo is not installed; run make as root" >&2; exit 1; }
  keep=$(compgen -e | grep -E '^(JACO_.*|DEMO_EXIT|CI|MAKEFLAGS|CGO_ENABLED|GOFLAGS|GOPROXY|GOTOOLCHAIN)$' | paste -s -d , || true)
  exec sudo --set-home ${keep:+"--preserve-env=$keep"} env "PATH=$PATH:/usr/sbin:/sbin" "$0" "$@"
fi

# With these variables, "jaco bootstrap" in a test would run git as the user, with the user's keys.
# Without them, git must be configured to trust the user's checkout.
if [ -n "${SUDO_UID:-}" ]; then
  unset SUDO_UID SUDO_GID SUDO_USER
  checkout=$(cd "$(dirname "$0")/.." && pwd -P)
  export GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=safe.directory GIT_CONFIG_VALUE_0=$checkout
fi
exec "$@"
