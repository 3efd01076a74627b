#!/usr/bin/env bash
# Measures ordinary workloads at a fixed offered rate (kperf steady), with production's defaults and with --durability os. Prints a
# line of JSON per measurement to bench/production.jsonl, and the medians at the end. It needs Linux, jq and kcat.
#
#   bench/production.sh                 the built broker
#   KPERF_BASELINE=path                 and another build
#   KPERF_KAFKA=1                       and a warm Apache Kafka (Java and Maven are needed). Its fsync is flush.messages=1
#   KPERF_ROUNDS=5 KPERF_SECONDS=30     rounds of each measurement (3), and their duration (10)
#   KPERF_ONLY="keyed kcat"             some of these:
#
#   keyed      one broker; 50 producers send 2,000 keyed records of 1 KB a second to 300 partitions, and a group of 10 follows
#   slow       the same, with syncs that block for 2 ms more, as on a cloud disk
#   backlog    the same at twice the rate, which shows whether syncs stall requests. Kafka is already behind in slow
#   kcat       two consumers without fetch sessions follow 100 records a second in 1,000 partitions
#   deletion   one producer sends 500 records a second to a partition whose 1 GiB segment expires
#   cluster    the keyed load at half the rate, on three brokers with a cluster key. Kafka doesn't encrypt
#   large      300 batches of 100 KB a second on those brokers
#   cloud      the keyed load at a quarter of the rate on those brokers, with slow syncs
#   distance   the load of cluster, with a round trip of 2 ms between the brokers. Kafka has one replica fetcher, and then four
#   reread     the CPU of fetches before and after a restart of those brokers
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
out=${KPERF_OUT:-bench/production.jsonl}
only=" ${KPERF_ONLY:-keyed slow backlog kcat deletion cluster large cloud distance reread} "
base=${KPERF_PORT:-27300} # a multiple of 10
seed=127.0.0.1:$((base + 1))
declare -A binaries=([kbroker]=${KBROKER_BIN:-bin/kbroker} [baseline]=${KPERF_BASELINE:-})
[ -x "${binaries[kbroker]}" ] || make build
go build -o "$work/kperf" ./bench/kperf
: >"$out"

# These describe the running brokers. setting is empty, slow or distance.
broker='' nodes=1 setting='' pids=() proxy=()
stop() { # SIGNAL
  local pid
  for pid in "${pids[@]}" "${proxy[@]}"; do kill "-$1" "$pid" 2>/dev/null || true; done
  for pid in "${pids[@]}" "${proxy[@]}"; do
    while grep -qs '^State:\s*[^Z]\s' "/proc/$pid"/task/*/status; do sleep 0.1; done
  done
  pids=() proxy=()
}
trap 'stop KILL; rm -rf "$work"' EXIT
wanted() { [[ $only == *" $1 "* ]]; }
pid_list() { tr ' ' , <<<"${pids[*]}"; }

# launch COMMAND... replaces the shell with a command, whose syncs are delayed if the setting is slow.
launch() {
  [ "$setting" = slow ] || exec "$@"
  exec "$work/kperf" slow-syncs "$@"
}

start_kbroker() { # DURABILITY
  local n host=127.0.0.1 cluster=()
  [ "$setting" != distance ] || host=127.0.0.2
  for n in $(seq "$nodes"); do
    [ "$nodes" = 1 ] || cluster=(--node-id "$n" --bootstrap-expect 3 --cluster-key only-for-this-benchmark
      --internal "127.0.0.1:$((base + 10 + n))" --gossip "127.0.0.1:$((base + 20 + n))" --cluster-advertise "$host"
      --join "$host:$((base + 21)),$host:$((base + 22)),$host:$((base + 23))")
    launch "${binaries[$broker]}" --listen "127.0.0.1:$((base + n))" --advertise "127.0.0.1:$((base + n))" \
      --http "127.0.0.1:$((base + 30 + n))" --data-dir "$work/data/$n" --durability "$1" --control off \
      --set log.retention.check.interval.ms=1000 "${cluster[@]}" >"$work/$n.log" 2>&1 &
    pids+=($!)
    disown
  done
  for n in $(seq "$nodes"); do
    for _ in $(seq 600); do
      "${binaries[$broker]}" healthcheck --http "127.0.0.1:$((base + 30 + n))" >/dev/null 2>&1 && continue 2
      sleep 0.1
    done
    echo "broker $n isn't ready after a minute: $(tail -n 5 "$work/$n.log")" >&2
    exit 1
  done
}

start_kafka() {
  local ports=$((base / 10))
  printf '%s\n' log.retention.check.interval.ms=1000 log.initial.task.delay.ms=0 >"$work/data/extra.properties"
  [ "$setting" != distance ] || cat >>"$work/data/extra.properties" <<PROPERTIES
listeners=PLAINTEXT://127.0.0.1:$ports@NODE@,PEERS://127.0.0.1:$((ports + 1))@NODE@,CONTROLLER://127.0.0.1:$((ports + 100))@NODE@
advertised.listeners=PLAINTEXT://127.0.0.1:$ports@NODE@,PEERS://127.0.0.2:$((ports + 1))@NODE@
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEERS:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=PEERS
PROPERTIES
  (launch compat-tests/kafka.sh start "$work/data" "$nodes" $((base + 1))) >"$work/kafka.log" 2>&1
  mapfile -t pids < <(cat "$work"/data/node*.pid)
}

configure_kafka() { # NAME=VALUE
  compat-tests/kafka.sh tool kafka-configs --bootstrap-server "$seed" --alter --entity-type brokers --entity-default \
    --add-config "$1" >/dev/null
}

# use NODES DURABILITY [SETTING] provides new brokers. Kafka keeps running if only the durability changes, so that it stays warm.
use() {
  if [ "$broker" != kafka ] || [ "${#pids[@]} $setting" != "$1 ${3:-}" ]; then
    stop KILL
    rm -rf "$work/data" && mkdir "$work/data"
    nodes=$1 setting=${3:-}
    if [ "$setting" = distance ]; then
      local port fronts=()
      for port in {1,2}{1,2,3}; do fronts+=("127.0.0.2:$((base + port))=127.0.0.1:$((base + port))"); done
      "$work/kperf" delay "${fronts[@]}" &
      proxy=($!)
      disown
    fi
    if [ "$broker" = kafka ]; then start_kafka; else start_kbroker "$2"; fi
  fi
  local -A flush_messages=([fsync]=1 [os]=9223372036854775807)
  [ "$broker" != kafka ] || configure_kafka "log.flush.interval.messages=${flush_messages[$2]}"
}

kperf() { "$work/kperf" "$1" -brokers "$seed" -pid "$(pid_list)" "${@:2}"; }
record() { jq -c --arg broker "$broker" --arg what "$1" '{$broker, $what} + .' | tee -a "$out"; }
rounds() { seq "${KPERF_ROUNDS:-3}"; }

# steady WHAT FLAGS... measures a load. Warming up also creates its topic and the partitions' files.
steady() {
  local flags=(-replicas "$nodes" -seconds "${KPERF_SECONDS:-10}" "${@:2}")
  bench/warm_up.sh "$(pid_list)" "$work/kperf" steady -brokers "$seed" "${flags[@]}"
  for _ in $(rounds); do
    sync
    kperf steady "${flags[@]}" | record "$1"
  done
}

one_broker() {
  local round
  if wanted keyed; then
    use 1 os
    steady "keyed, os"
    use 1 fsync
    steady "keyed, fsync"
  fi
  if wanted kcat; then
    use 1 os
    steady "kcat, os" -topic idle -partitions 1000 -producers 1 -rate 100 -members 0 -kcats 2
  fi
  if wanted deletion; then
    use 1 os
    for round in $(rounds); do
      kperf produce -topic "expiring$round" -partitions 1 -size 1000 -records 1100000 >/dev/null
      sync
      kperf steady -topic "expiring$round" -partitions 1 -producers 1 -rate 500 -members 0 -expire | record "deletion, os"
    done
  fi
  if wanted slow; then
    use 1 os slow
    steady "slow syncs, os"
    use 1 fsync slow
    steady "slow syncs, fsync"
    steady "slow syncs, fsync, acks=1" -acks 1
  fi
  if wanted backlog && [ "$broker" != kafka ]; then
    use 1 fsync slow
    steady "slow syncs, fsync, twice the rate" -rate 4000
  fi
}

three_brokers() {
  if wanted cluster; then
    use 3 os
    steady "cluster, os" -rate 1000
    use 3 fsync
    steady "cluster, fsync" -rate 1000
  fi
  if wanted large; then
    use 3 os
    steady "large, os" -topic large -partitions 6 -producers 4 -rate 300 -size 100000 -members 0
  fi
  if wanted cloud; then
    use 3 fsync slow
    steady "cluster, slow syncs, fsync" -rate 500
  fi
  if wanted distance; then
    use 3 os distance
    steady "distance, os" -rate 1000
    if [ "$broker" = kafka ]; then
      configure_kafka num.replica.fetchers=2 # one change can at most double them
      configure_kafka num.replica.fetchers=4
      steady "distance, os, four fetchers" -rate 1000
    fi
  fi
}

reread() {
  use 3 os
  kperf produce -replicas 3 -size 1000 -records 500000 >/dev/null
  sync
  for _ in $(rounds); do kperf fetch | record "reread, before a restart"; done
  stop TERM
  start_kbroker os
  sleep 10 # leadership returns to the preferred replicas
  kperf fetch | record "reread, first reader"
  for _ in $(rounds); do kperf fetch | record "reread, later readers"; done
}

for broker in kbroker ${KPERF_BASELINE:+baseline} ${KPERF_KAFKA:+kafka}; do
  one_broker
  three_brokers
  if wanted reread && [ "$broker" != kafka ]; then reread; fi
  stop KILL
done
echo
jq -rs -f bench/medians.jq "$out"
