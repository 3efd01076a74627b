#!/bin/sh
# Data is kept until dpkg --purge. The user account is kept because it may own data in other directories.
set -e
[ "$1" != purge ] || rm -rf /var/lib/kbroker
[ ! -d /run/systemd/system ] || systemctl daemon-reload
