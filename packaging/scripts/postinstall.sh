#!/bin/sh
# Restarts a running broker with the new version. After a fresh installation the service isn't started, because a broker
# that will join a cluster must be configured first.
set -e
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
systemctl --no-block try-restart kbroker.service
systemctl --quiet is-enabled kbroker.service || echo "Start kbroker with: systemctl enable --now kbroker"
