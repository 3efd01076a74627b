#!/usr/bin/env bash
# Tests the Linux arm64 build under qemu-user, which it unpacks into .cache: first the unit tests, then the program with
# real clients. It needs Debian or Ubuntu.
#
#   arm64.sh [PACKAGES AND FLAGS OF go test]
set -euo pipefail
cd "$(dirname "$0")/../.."
here=$PWD/compat-tests/systems root=$PWD/.cache/qemu
"$here/unpack.sh" "$root" qemu-user

# shellcheck source=compat-tests/systems/run.sh
. "$here/run.sh"
test_system linux/arm64 "$root/usr/bin/qemu-aarch64" "$root/kbroker" "$@"
