#!/usr/bin/env bash
# The driver for kcat; see doc.go. It becomes one consumer, whose default is read_committed, and exits on an error.
set -euo pipefail
read -r id _ server topic offset fetch_bytes _
[ "$offset" -ge 0 ] || offset=beginning
settings=(-X "client.id=$id")
[ "$fetch_bytes" = 0 ] || settings+=(-X "max.partition.fetch.bytes=$fetch_bytes")
exec kcat -C -q -u -m 60 -b "$server" -t "$topic" -p 0 -o "$offset" "${settings[@]}" -f "$id record %o %k %s\n"
