#!/usr/bin/env bash
# Ten members of a share group read 100,000 records of one partition: the built broker beside Apache Kafka, in one run. Needs java
# and mvn, as compat-tests/kafka.sh does. Prints a line of JSON per measurement. Arguments go to `kperf share` (-each, -batch, ...).
#
#   KPERF_ROUNDS=5                             rounds, each with both brokers (3)
#   KPERF_KAFKA=127.0.0.1:9092=PID             a Kafka that runs already, instead of one of its own
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
port=${KPERF_PORT:-29592}
go build -o "$work/kperf" ./bench/kperf
[ -x bin/kbroker ] || make build
cleanup() {
  kill "${ours:-}" 2>/dev/null || true
  [ -n "${KPERF_KAFKA:-}" ] || compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  wait 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT
bin/kbroker --listen "127.0.0.1:$port" --http off --data-dir "$work/data" --log-level warn & ours=$!
until (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do kill -0 "$ours"; sleep 0.05; done
if [ -z "${KPERF_KAFKA:-}" ]; then
  mkdir "$work/kafka"
  compat-tests/kafka.sh start "$work/kafka" 1 $((port + 1)) >&2
  KPERF_KAFKA=127.0.0.1:$((port + 1))=$(cat "$work/kafka/node1.pid")
fi
IFS='=' read -r kafka pid <<< "$KPERF_KAFKA"
bench/warm_up.sh "$pid" "$work/kperf" share -brokers "$kafka" "$@"
for _ in $(seq "${KPERF_ROUNDS:-3}"); do
  printf 'kbroker '; "$work/kperf" share -brokers "127.0.0.1:$port" -pid "$ours" "$@"
  printf 'kafka   '; "$work/kperf" share -brokers "$kafka" -pid "$pid" "$@"
done
