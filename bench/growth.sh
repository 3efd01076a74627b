#!/usr/bin/env bash
# Measures how the broker's CPU for one unit of work grows with the number of connections, partitions, consumers and so
# on, and draws docs/growth.svg. Each curve has a new broker. Prints a line of JSON for each point to
# bench/growth.jsonl.
#
#   bench/growth.sh                       every curve
#   KPERF_CURVES="partitions groups"      these
#   KPERF_ROUNDS=3                        rounds; the drawing shows medians
#   KPERF_KAFKA=1                         Apache Kafka 4.4.0 beside it, as long as it takes less than a minute for a point
set -euo pipefail
cd "$(dirname "$0")/.."
out=bench/growth.jsonl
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
[ -x bin/kbroker ] || make build
[ -n "${KPERF_CURVES:-}" ] || : > "$out"
ulimit -n 200000 2>/dev/null || ulimit -n "$(ulimit -Hn)" # as most systems allow

ours=(bin/kbroker --listen "127.0.0.1:$port" --http off --data-dir "$work/data" --log-level warn)
up() { for _ in $(seq 1000); do (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null && return; sleep 0.05; done; echo "nothing listens on $port" >&2; exit 1; }
# shellcheck disable=SC2120 # curve calls it by its name
start_kbroker() { "${ours[@]}" ${1:+"$1"} & pid=$!; up; }
start_kafka() { compat-tests/kafka.sh start "$work/data" 1 "$port" >/dev/null; pid=$(cat "$work/data/node1.pid"); }
row() { # BROKER CURVE N JSON
  echo "{\"broker\":\"$1\",\"curve\":\"$2\",\"n\":$3,${4#\{}" >> "$out"
}
curve() { # NAME OF FLAGS POINTS...
  local name=$1 of=$2 flags=$3 broker line; shift 3
  [[ " ${KPERF_CURVES:-$name} " == *" $name "* ]] || return 0
  for broker in kbroker ${KPERF_KAFKA:+kafka}; do
    local encrypted=; [ "$name" = "TLS connections" ] && encrypted=--tls
    [ "$broker$name" = "kafkaTLS connections" ] && continue
    "start_$broker" "$encrypted"
    # Java compiles what runs often, and processors wake up: a first run of the smallest point doesn't count
    # shellcheck disable=SC2086 # flags are words
    "$work/kperf" growth -of "$of" -n "$1" $flags -brokers "127.0.0.1:$port" -pid "$pid" >/dev/null || true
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
curve "TLS connections" connections -tls 10 100 1000
curve "consumers of a topic" consumers "" 1 10 100 1000
curve "groups" groups "" 10 100 1000 10000
curve "members of a group" members "" 10 100 1000
curve "topics" topics "" 100 1000 10000
curve "records in a lz4 batch" records-lz4 "" 10 100 1000 5000
curve "records in a zstd batch" records-zstd "" 10 100 1000 5000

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
"$work/growth" "$out" > docs/growth.svg
