#!/usr/bin/env bash
# A virtual machine may return free memory to its host, and the next write to such a page costs more than all of a
# server's work for it. Whether a server gets such pages is chance, so touch more of them than a produce load needs.
#
#   warm_memory.sh DIR MB
set -euo pipefail
dd if=/dev/zero of="$1/warm" bs=100K count=$(($2 * 10)) status=none
rm "$1/warm"
