#!/usr/bin/env bash
# Produce and fetch over TLS: the built broker beside Apache Kafka and the floor, a plain Go program that copies the same bytes over TLS,
# all in one run. Prints a table with the medians, and the medians of the ratios to the floor's figures of the same round. Needs java and
# mvn, as compat-tests/kafka.sh does.
#
#   KPERF_ROUNDS=5     rounds, each with all three (3)
#   KPERF_NO_KAFKA=1   without Kafka
#   KPERF_ONLY=backlog only the loads whose names match. "hot fetch" needs "produce 10 KB" too
#   KPERF_OVER=kafka   the ratios to Kafka's figures, since the floor has no backlog (floor)
#   KPERF_PORT=29592   the first of six ports
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
out=${KPERF_OUT:-bench/tls.jsonl}
port=${KPERF_PORT:-29592}
: > "$out"
go build -o "$work/kperf" ./bench/kperf
[ -x bin/kbroker ] || make build
cleanup() {
  kill "${ours:-}" "${floor:-}" 2>/dev/null || true
  [ ! -d "$work/kafka" ] || compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  wait 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT
up() { for _ in $(seq 500); do (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null && return; sleep 0.02; done; echo "nothing listens on $1" >&2; exit 1; }

bin/kbroker --tls --listen "127.0.0.1:$port" --http off --data-dir "$work/data" --log-level warn & ours=$!
mkdir "$work/floor"
"$work/kperf" floor -tls -listen "127.0.0.1:$((port + 1))" -dir "$work/floor" 2>/dev/null & floor=$!
up "$port"
up $((port + 1))
if [ -z "${KPERF_NO_KAFKA:-}" ]; then
  mkdir "$work/kafka"
  cat "$work/data/tls-key.pem" "$work/data/tls-certificate.pem" > "$work/kafka/store.pem"
  cat > "$work/kafka/extra.properties" <<CONF
listeners=PLAINTEXT://127.0.0.1:$((port + 2)),SSL://127.0.0.1:$((port + 3)),CONTROLLER://127.0.0.1:$((port + 4))
advertised.listeners=PLAINTEXT://127.0.0.1:$((port + 2)),SSL://127.0.0.1:$((port + 3))
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT
controller.quorum.voters=1@127.0.0.1:$((port + 4))
ssl.keystore.type=PEM
ssl.keystore.location=$work/kafka/store.pem
CONF
  compat-tests/kafka.sh start "$work/kafka" 1 $((port + 2)) >&2
  kafka=$(cat "$work/kafka/node1.pid")
fi

measure() { local name=$1 what=$2 line; shift 2; line=$("$work/kperf" "$@"); echo "{\"broker\":\"$name\",\"what\":\"$what\",${line#\{}" >> "$out"; }
each() { # WHAT DIRECT COMMAND ARGS...: the same load on each in turn; DIRECT is the floor's flag, or "" to omit it
  local what=$1 direct=$2 cmd=$3 name target; shift 3
  [[ $what =~ ${KPERF_ONLY:-.} ]] || return 0
  for name in "${order[@]}" ${kafka:+kafka}; do
    [ "$name" != floor ] || [ -n "$direct" ] || continue
    case $name in
      floor) target=(-brokers "127.0.0.1:$((port + 1))" -pid "$floor" "$direct") ;;
      kbroker) target=(-brokers "127.0.0.1:$port" -pid "$ours") ;;
      kafka) target=(-brokers "127.0.0.1:$((port + 3))" -pid "$kafka") ;;
    esac
    # Only the first round warms up, so that the figures which a round compares are seconds apart.
    [ "$round" != 1 ] || bench/warm_up.sh "${target[3]}" "$work/kperf" "$cmd" -tls "${target[@]}" "$@"
    [ "$cmd" != produce ] || bench/warm_memory.sh "$work" 700
    measure "$name" "$what" "$cmd" -tls "${target[@]}" "$@"
  done
}
if [[ backlog =~ ${KPERF_ONLY:-.} ]]; then
  for p in "$port" ${kafka:+$((port + 3))}; do
    "$work/kperf" produce -tls -brokers "127.0.0.1:$p" -topic backlog -batch 1000 -records 5000000 >/dev/null
  done
fi
order=(floor kbroker)
for round in $(seq "${KPERF_ROUNDS:-3}"); do
  each "produce 10 KB" -direct produce -topic p10 -batch 100 -records 2000000
  each "produce 100 KB" -direct produce -topic p100 -batch 1000 -records 5000000
  each "hot fetch" -direct=4 fetch -topic p10 -requests 500
  each backlog "" fetch -topic backlog
  order=("${order[1]}" "${order[0]}")
done
go run ./bench/table "$out" "${KPERF_OVER:-floor}"
