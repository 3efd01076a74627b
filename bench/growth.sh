#!/usr/bin/env bash
# Measures how the broker's CPU for one unit of work grows with the number of connections, partitions, consumers and so
# on, and draws docs/growth.svg. Each curve has a new broker. Prints a line of JSON for each point to
# bench/growth.jsonl.
#
#   bench/growth.sh                       every curve
#   KPERF_CURVES="partitions groups"      these, by their titles or by kperf's names for them
#   KPERF_POINTS="10 100"                 these sizes instead of each curve's own
#   KPERF_OUT=path.jsonl                  another file, with the drawing beside it
#   KBROKER_BIN=path                      another build
#   KPERF_ROUNDS=3                        rounds; the drawing shows medians
#   KPERF_KAFKA=1                         a warm Kafka 4.4.0 beside it, as long as it takes less than a minute for a point
set -euo pipefail
cd "$(dirname "$0")/.."
out=${KPERF_OUT:-bench/growth.jsonl}
drawing=${KPERF_OUT:+$KPERF_OUT.svg}
kbroker=${KBROKER_BIN:-bin/kbroker}
work=$(mktemp -d)
port=${KPERF_PORT:-29692}
pid=
stop() {
  if [ -n "$pid" ]; then kill "$pid" 2>/dev/null || true; while kill -0 "$pid" 2>/dev/null; do sleep 0.05; done; pid=; fi
  rm -rf "$work/data"
}
trap 'stop; rm -rf "$work"' EXIT
go build -o "$work/kperf" ./bench/kperf
go build -o "$work/growth" ./bench/growth
[ -x "$kbroker" ] || make build
[ -n "${KPERF_CURVES:-}" ] || : > "$out"
ulimit -n 200000 2>/dev/null || ulimit -n "$(ulimit -Hn)" # as most systems allow

ours=("$kbroker" --listen "127.0.0.1:$port" --http off --data-dir "$work/data" --log-level warn)
up() { for _ in $(seq 1000); do (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null && return; sleep 0.05; done; echo "nothing listens on $port" >&2; exit 1; }
# shellcheck disable=SC2120 # curve calls it by its name
start_kbroker() { "${ours[@]}" ${1:+"$1"} & pid=$!; up; }
start_kafka() { compat-tests/kafka.sh start "$work/data" 1 "$port" >/dev/null; pid=$(cat "$work/data/node1.pid"); }
row() { # BROKER CURVE N JSON
  echo "{\"broker\":\"$1\",\"curve\":\"$2\",\"n\":$3,${4#\{}" >> "$out"
}
curve() { # NAME OF FLAGS POINTS...; $option is an argument for kbroker
  local name=$1 of=$2 flags=$3 broker line; shift 3
  [[ " ${KPERF_CURVES:-$name} " == *" $name "* || " $KPERF_CURVES " == *" $of "* ]] || return 0
  # shellcheck disable=SC2086 # points are words
  [ -z "${KPERF_POINTS:-}" ] || set -- $KPERF_POINTS
  for broker in kbroker ${KPERF_KAFKA:+kafka}; do
    [[ $broker == kafka && -n $flags ]] && continue # such a curve needs kbroker's TLS or HTTP
    "start_$broker" "${option:-}"
    # shellcheck disable=SC2086 # flags are words
    bench/warm_up.sh "$pid" "$work/kperf" growth -of "$of" -n "$1" $flags -brokers "127.0.0.1:$port" -pid "$pid" ||
      { echo "$broker: $name failed to warm up" >&2; stop; continue; }
    local limit=; [ "$broker" = kafka ] && limit="timeout 60"
    for n in "$@"; do
      for _ in $(seq "${KPERF_ROUNDS:-3}"); do
        # shellcheck disable=SC2086 # flags are words
        line=$($limit "$work/kperf" growth -of "$of" -n "$n" $flags -brokers "127.0.0.1:$port" -pid "$pid") || { echo "$broker: $name $n failed" >&2; break 2; }
        row "$broker" "$name" "$n" "$line"
      done
    done
    stop
  done
}

curve "connections" connections "" 10 100 1000 10000
option=--tls curve "TLS connections" connections -tls 10 100 1000
curve "consumers of a topic" consumers "" 1 10 100 1000
curve "groups" groups "" 10 100 1000 10000
curve "members of a group" members "" 10 100 1000
curve "topics" topics "" 100 1000 10000
curve "records in a lz4 batch" records-lz4 "" 10 100 1000 5000
curve "records in a zstd batch" records-zstd "" 10 100 1000 5000
curve "segments, read_committed" segments-committed "" 300 3000
curve "segments, read_uncommitted" segments-uncommitted "" 300 3000
curve "aborted transactions" aborts "" 1000 10000
curve "rolled segments" rolls "" 200 2000
curve "partitions of a fetch session" session "" 100 1000
curve "partitions of DeleteRecords" delete-records "" 100 1000
curve "partitions, new topic" creation "" 100 1000
option=--set=log.flush.offset.checkpoint.interval.ms=5000 curve "partitions, re-created topic" recreation "" 100 1000
curve "topics with a config" configured-topics "" 1000 10000
curve "groups, deleted topic" deleted-topics "" 1000 10000
option=--http=127.0.0.1:$((port + 1)) curve "groups in /metrics" scrape "-http 127.0.0.1:$((port + 1))" 1000 10000

name="GB in a log, at the start"
if [[ " ${KPERF_CURVES:-$name} " == *" $name "* ]]; then
  size=0
  for gb in 1 2 5 10; do
    start_kbroker
    at=$(date +%s%3N)
    "$work/kperf" produce -brokers "127.0.0.1:$port" -topic kperf -partitions 1 -conns 1 -batch 1000 -size 1000 -records $(((gb - size) * 1000000)) >/dev/null
    kill "$pid"; wait "$pid" || true
    pid='' size=$gb
    for _ in $(seq "${KPERF_ROUNDS:-3}"); do
      row kbroker "$name" "$gb" "$("$work/kperf" reopen -brokers "127.0.0.1:$port" -at "$at" -- "${ours[@]}")"
    done
  done
  stop
fi
curve "partitions" partitions "" 10 100 1000 4000 10000 100000 # last: removing so many directories takes a while
"$work/growth" "$out" > "${drawing:-docs/growth.svg}"
