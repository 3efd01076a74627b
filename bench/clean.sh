#!/usr/bin/env bash
# Measures what compacting a topic of 10 million records of 100 bytes costs, of which a tenth is live: CPU seconds and peak memory of the built
# broker, beside those of peers that are running already. Prints a line of JSON each.
#
#   bench/clean.sh                                                  kbroker only
#   KPERF_PEERS="kafka=127.0.0.1:19092=PID" bench/clean.sh          and peers, name=address=process id, separated by spaces; start them
#                                                                   with log.cleaner.backoff.ms=500, as kbroker is here
#   KPERF_RECORDS=3000000 KPERF_CODECS="none zstd" bench/clean.sh   fewer, and with several codecs
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
go build -o "$work/kperf" ./bench/kperf
[ -x bin/kbroker ] || make build
port=${KPERF_PORT:-29594}
bin/kbroker --listen "127.0.0.1:$port" --http off --data-dir "$work/data" --log-level warn --set log.cleaner.backoff.ms=500 &
ours=$!
trap 'kill $ours 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$work"' EXIT
for _ in $(seq 500); do (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null && break; sleep 0.02; done
for codec in ${KPERF_CODECS:-none}; do
  for p in "kbroker=127.0.0.1:$port=$ours" ${KPERF_PEERS:-}; do
    IFS='=' read -r name addr pid <<< "$p"
    # shellcheck disable=SC2016 # each repetition needs a new topic
    bench/warm_up.sh "$pid" bash -c 'exec "$@" -topic "kperf-warm-$$"' - \
      "$work/kperf" clean -brokers "$addr" -pid "$pid" -codec "$codec" -records 1000000 -segment 1048576
    line=$("$work/kperf" clean -brokers "$addr" -pid "$pid" -codec "$codec" -topic "kperf-clean-$codec" -records "${KPERF_RECORDS:-10000000}")
    echo "{\"broker\":\"$name\",${line#\{}"
  done
done
