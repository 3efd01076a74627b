#!/bin/sh
# Stops the broker when the package is removed, not when it is upgraded. On removal, dpkg passes "remove" and rpm passes 0.
set -e
case "$1" in
remove | 0) [ ! -d /run/systemd/system ] || systemctl disable --now kbroker.service ;;
esac
