#!/usr/bin/env bash
# Creates the volume that the stored repository holds. Run it as root.
#
# Usage: files.sh DIRECTORY
set -euo pipefail
umask 022
mkdir -p "$1/conf/empty"
cd "$1"
head -c 5000000 < <(yes 'a row of a table that spans several chunks') >app.db
echo 'port = 5432' >conf/app.conf
echo 'not UTF-8' >$'caf\xe9'
: >zero
ln -s conf/app.conf link
chown -h 70:71 conf/app.conf link
chmod 2750 conf
find . -exec touch -h -d 2026-01-02T03:04:05Z {} +
