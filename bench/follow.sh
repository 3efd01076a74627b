#!/usr/bin/env bash
# The cost of mirroring: the CPU time of a broker that mirrors another cluster, beside that of a replica which fetches the same
# records from its leader. GB (default 10) is how much is copied, ROUNDS (3) how often. It needs three times GB of disk. Linux only.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${KBROKER_BIN:-bin/kbroker} gb=${GB:-10} port=${PORT:-29400}
work=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT
at() { echo "127.0.0.1:$((port + $1))"; }
ticks() { awk '{print $14 + $15}' "/proc/$1/stat"; }
ready() { until "$bin" healthcheck "$(at "$1")" >/dev/null 2>&1; do sleep 0.1; done; }
has() { until curl -s "$(at "$1")/metrics" | grep -q "^kbroker_log_end_offset{.*\"load\".*} $end$"; do sleep 0.5; done; }
node() { # ID: one of a cluster of two, with ports from 10 * ID on
  "$bin" --node-id "$1" --listen "$(at "${1}0")" --http "$(at "${1}1")" --internal "$(at "${1}2")" --gossip "$(at "${1}3")" \
    --join "$(at 13),$(at 23)" --bootstrap-expect 2 --data-dir "$work/$1" --log-level error &
}
replicas() {
  echo "{\"version\":1,\"partitions\":[{\"topic\":\"load\",\"partition\":0,\"replicas\":[$1]}]}" >"$work/plan.json"
  "$bin" kafka-reassign-partitions --bootstrap-server "$(at 10)" --reassignment-json-file "$work/plan.json" --execute >/dev/null
}

node 1
node 2
replica=$!
ready 11 && ready 21
"$bin" kafka-topics --bootstrap-server "$(at 10)" --create --topic load --replica-assignment 1 >/dev/null
"$bin" kafka-producer-perf-test --topic load --num-records $((gb * 100000)) --record-size 10000 --throughput -1 \
  --producer-props "bootstrap.servers=$(at 10)" batch.size=100000 >/dev/null
end=$(curl -s "$(at 11)/metrics" | awk '/^kbroker_log_end_offset{.*"load"/ {print $2}')

# Both copy at the same time: the kernel's cost for new pages of its cache varies more than their own.
for _ in $(seq "${ROUNDS:-3}"); do
  before=$(ticks $replica)
  replicas 1,2
  "$bin" --listen "$(at 30)" --http "$(at 31)" --data-dir "$work/copy" --follow "$(at 10)" --log-level error &
  has 31 && has 21
  link=$(ticks $!) fetch=$(($(ticks $replica) - before))
  kill $! && wait $! && rm -rf "$work/copy"
  replicas 1
  awk -v l="$link" -v f="$fetch" -v gb="$gb" 'BEGIN {printf "%d GB: link %.2f s, replica %.2f s, ratio %.2f\n", gb, l / 100, f / 100, l / f}'
  while [ -d "$work/2/load-0" ]; do sleep 0.2; done
done
