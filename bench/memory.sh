#!/usr/bin/env bash
# Prints a JSON line with the resident and the anonymous memory of a fresh broker after light use: one produce, one consume
# and one metrics scrape. Peers must be fresh too, and are given as in run.sh.
#
#   KPERF_PEERS="kfake=127.0.0.1:29092=PID" bench/memory.sh
set -euo pipefail
cd "$(dirname "$0")/.."
kbroker=${KBROKER_BIN:-bin/kbroker}
port=${KPERF_PORT:-29592}
work=$(mktemp -d)
"$kbroker" --listen "127.0.0.1:$port" --http "127.0.0.1:$((port + 1))" --data-dir "$work" --log-level warn &
ours=$!
trap 'kill $ours; wait; rm -rf "$work"' EXIT
until "$kbroker" healthcheck "127.0.0.1:$((port + 1))" >/dev/null 2>&1; do kill -0 $ours; sleep 0.1; done
curl -fsS "127.0.0.1:$((port + 1))/metrics" >/dev/null

for peer in "kbroker=127.0.0.1:$port=$ours" ${KPERF_PEERS:-}; do
  IFS='=' read -r name address pid <<<"$peer"
  "$kbroker" topic create light-use -b "$address" >/dev/null
  "$kbroker" produce light-use hello -b "$address"
  [ "$("$kbroker" consume light-use -b "$address")" = hello ]
  sleep 2
  awk -v name="$name" '/^VmRSS/{rss=$2} /^RssAnon/{anon=$2}
    END{printf "{\"broker\":\"%s\",\"what\":\"light use\",\"rss_mb\":%.1f,\"anon_mb\":%.1f}\n", name, rss/1024, anon/1024}' "/proc/$pid/status"
done
