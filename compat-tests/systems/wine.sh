#!/usr/bin/env bash
# Runs a Windows program under the Wine that windows.sh has unpacked. In a mount namespace of its own, Wine's files and
# libraries take the place of /usr.
#
#   wine.sh PROGRAM ARGUMENT...
#   wine.sh --server ARGUMENT...     runs wineserver
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)/.cache/wine
# Wine needs no .NET, browser or menu entries.
export WINEPREFIX=$root/prefix WINEDEBUG=-all WINEDLLOVERRIDES='mscoree,mshtml,winemenubuilder.exe=' LC_ALL=C.UTF-8
export WINESERVER=/usr/lib/wine/wineserver64
unset DISPLAY WAYLAND_DISPLAY
program=/usr/lib/wine/wine64
if [ "$1" = --server ]; then
  program=$WINESERVER
  shift
fi
namespaces=(--mount)
[ "$(id -u)" = 0 ] || namespaces+=(--map-root-user)
# shellcheck disable=SC2016 # the inner shell expands these
exec unshare "${namespaces[@]}" sh -c 'mount --bind "$0/usr" /usr && exec "$@"' "$root" "$program" "$@"
