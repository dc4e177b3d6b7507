#!/usr/bin/env bash
# Prints the URL of a Debian mirror for debootstrap. This is the machine's own apt source if that
# source serves Debian over HTTP, and otherwise Debian's default mirror.
set -euo pipefail

# shellcheck disable=SC2016 # apt expands the field
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | grep -m 1 -E '^https?://' || true)
echo "${mirror:-http://deb.debian.org/debian/}"
