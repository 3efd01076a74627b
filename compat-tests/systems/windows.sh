#!/usr/bin/env bash
# Tests the Windows build under Wine 10, which it unpacks into .cache: first the unit tests, then the program with real
# clients. It needs Debian or Ubuntu on amd64, and root or user namespaces.
#
#   windows.sh [PACKAGES AND FLAGS OF go test]
set -euo pipefail
cd "$(dirname "$0")/../.."
here=$PWD/compat-tests/systems root=$PWD/.cache/wine
# libc-bin has the locale C.UTF-8, without which Wine can create only files with ASCII names.
"$here/unpack.sh" "$root" wine wine64 libc-bin
# Unpacking runs no installation scripts. Wine's would provide zlib, with the mark by which Wine knows its own libraries.
zlib=$root/usr/lib/x86_64-linux-gnu/wine/x86_64-windows/zlib1.dll
cp "$root/usr/x86_64-w64-mingw32/lib/zlib1.dll" "$zlib"
printf 'Wine builtin DLL\0' | dd of="$zlib" bs=1 seek=64 conv=notrunc status=none

# One server stays up for all programs, because starting it takes seconds.
mkdir -p "$root/prefix"
"$here/wine.sh" --server --persistent </dev/null >/dev/null 2>&1
trap '"$here/wine.sh" --server --kill' EXIT
"$here/wine.sh" wineboot </dev/null >"$root/wineboot.log" 2>&1 || { cat "$root/wineboot.log" >&2; exit 1; }

# shellcheck source=compat-tests/systems/run.sh
. "$here/run.sh"
test_system windows/amd64 "$here/wine.sh" "$root/kbroker.exe" "$@"
