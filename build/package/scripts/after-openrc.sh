#!/bin/sh
# Runs on Alpine after an install or upgrade. Restarts the services that are running, the edge
# first. Stopped services stay stopped.
set -eu
getent group jaco >/dev/null || addgroup -S jaco
for service in jacod-edge jacod; do
	rc-service --quiet --ifstarted $service restart || true
done
