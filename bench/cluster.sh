#!/usr/bin/env bash
# Measures a cluster of three built brokers with kperf, beside three nodes of Apache Kafka where KPERF_KAFKA=1 (Java and Maven are needed), in one run. Prints a
# line of JSON per measurement to bench/cluster.jsonl, and the medians at the end.
#
#   bench/cluster.sh                      kbroker only
#   KPERF_KAFKA=1 bench/cluster.sh        and Kafka
#   KPERF_TLS=1                           produce only, with TLS for clients and between the brokers
#   KPERF_ROUNDS=10                       rounds of each measurement (3)
#   KPERF_ONLY="produce latency failover" some of: idle produce replication latency failover pause restart catchup scrub retention many full-restart
#   KPERF_PARTITIONS=500                  how many partitions lose a segment to retention
#   KBROKER_BIN=path                      another build
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
out=${KPERF_OUT:-bench/cluster.jsonl}
rounds=${KPERF_ROUNDS:-3}
only=" ${KPERF_ONLY:-idle produce replication latency failover pause restart catchup scrub retention many full-restart} "
tls=() broker_tls=()
if [ "${KPERF_TLS:-}" = 1 ]; then
  only=" produce " tls=(-tls) broker_tls=(--tls --cluster-key only-for-this-benchmark)
fi
: > "$out"
go build -o "$work/kperf" ./bench/kperf
kbroker=${KBROKER_BIN:-bin/kbroker}
[ -x "$kbroker" ] || make build
base=${KPERF_PORT:-27100}
declare -A pid
cleanup() {
  for p in "${pid[@]}"; do kill -CONT "$p" 2>/dev/null || true; kill "$p" 2>/dev/null || true; done
  [ -z "${kafka:-}" ] || kill -CONT ${kafka_pids//,/ } 2>/dev/null || true
  [ -z "${kafka:-}" ] || compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  wait 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT

join=127.0.0.1:$((base + 21)),127.0.0.1:$((base + 22)),127.0.0.1:$((base + 23))
node() { # N [FLAGS...]: starts it, or starts it again
  local n=$1
  "$kbroker" --node-id "$n" --listen "127.0.0.1:$((base + n))" --internal "127.0.0.1:$((base + 10 + n))" --gossip "127.0.0.1:$((base + 20 + n))" \
    --http "127.0.0.1:$((base + 30 + n))" --bootstrap-expect 3 --join "$join" --data-dir "$work/n$n" --log-level warn "${broker_tls[@]}" "${@:2}" >> "$work/n$n.log" 2>&1 &
  pid[$n]=$!
}
healthy() { "$kbroker" cluster status --http "127.0.0.1:$((base + 31))" >/dev/null 2>&1; }
ready() { "$kbroker" healthcheck --http "127.0.0.1:$((base + 30 + $1))" >/dev/null 2>&1; }
await() { for _ in $(seq 1200); do "${@:-healthy}" && return; sleep 0.05; done; echo "the cluster isn't healthy after a minute" >&2; tail -n 5 "$work"/n*.log >&2; exit 1; }
ours=127.0.0.1:$((base + 1)),127.0.0.1:$((base + 2)),127.0.0.1:$((base + 3))
nodes() { echo "1=${pid[1]},2=${pid[2]},3=${pid[3]}"; }
pids() { echo "${pid[1]},${pid[2]},${pid[3]}"; }
measure() { local name=$1 what=$2 line; shift 2; line=$("$work/kperf" "$@") || { echo "$name $what failed" >&2; return 0; }; line="{\"broker\":\"$name\",\"what\":\"$what\",${line#\{}"; echo "$line" | tee -a "$out"; }
wanted() { [[ $only == *" $1 "* ]]; }
# again VICTIM: restarts the killed or stopped node, and waits until all replicas are in sync
again() { wait "${pid[$1]}" 2>/dev/null || true; node "$1"; await; sleep 1; }
restart_all() { # FLAGS...
  kill "${pid[@]}"
  wait "${pid[@]}" || true
  for n in 1 2 3; do node $n "$@"; done
  for n in 1 2 3; do await ready $n; done
  await
}
victim() { tail -n 1 "$out" | sed 's/.*"victim":\([0-9]*\).*/\1/'; }

for n in 1 2 3; do node $n; done
await
sleep 2
if wanted idle; then
  for n in 1 2 3; do awk -v n=$n '/VmRSS/{printf "{\"broker\":\"kbroker\",\"what\":\"idle\",\"node\":%d,\"rss_mb\":%.1f}\n", n, $2/1024}' "/proc/${pid[$n]}/status" | tee -a "$out"; done
fi
if [ "${KPERF_KAFKA:-}" = 1 ]; then
  kafka_port=$((base + 100))
  if [ "${KPERF_TLS:-}" = 1 ]; then
    mkdir "$work/kafka"
    keytool -genkeypair -keyalg EC -dname CN=localhost -ext san=ip:127.0.0.1 -keystore "$work/kafka/store.p12" -storepass secret 2>/dev/null
    printf '%s\n' listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL inter.broker.listener.name=PLAINTEXT \
      ssl.{key,trust}store.{type=PKCS12,password=secret,location="$work/kafka/store.p12"} > "$work/kafka/extra.properties"
  fi
  compat-tests/kafka.sh start "$work/kafka" 3 $kafka_port >/dev/null
  kafka=127.0.0.1:$kafka_port,127.0.0.1:$((kafka_port + 1)),127.0.0.1:$((kafka_port + 2))
  kafka_pids=$(cat "$work"/kafka/node*/pid 2>/dev/null | paste -sd, || true)
  [ -n "$kafka_pids" ] || kafka_pids=$(pgrep -f "$work/kafka" | paste -sd,)
fi
# settle flushes earlier writes to disk, so that no broker is measured during the writeback of another one's data. It also prepares
# the memory that the next load will write to.
settle() { sync; sleep 3; bench/warm_memory.sh "$work" 900; }
# without_kafka WHAT CMD ARGS...: Kafka's nodes are paused while kbroker is measured, because an idle JVM takes CPU, too.
without_kafka() {
  [ -z "${kafka:-}" ] || kill -STOP ${kafka_pids//,/ }
  settle
  measure kbroker "$@"
  [ -z "${kafka:-}" ] || kill -CONT ${kafka_pids//,/ }
}
# both WHAT CMD ARGS...: before Kafka is measured, it gets the same load until it has recovered from the pause and is warm.
both() {
  local what=$1 cmd=$2; shift 2
  without_kafka "$what" "$cmd" -brokers "$ours" -pid "$(pids)" "$@"
  [ -n "${kafka:-}" ] || return 0
  sleep 5
  bench/warm_up.sh "$kafka_pids" "$work/kperf" "$cmd" -brokers "$kafka" "$@"
  settle
  measure kafka "$what" "$cmd" -brokers "$kafka" -pid "$kafka_pids" "$@"
}
if wanted replication; then # adds a single broker to the produce load
  single=127.0.0.1:$((base + 4))
  "$kbroker" --listen "$single" --http off --control off --data-dir "$work/single" --log-level warn >> "$work/single.log" 2>&1 &
  pid[single]=$!
  await "$kbroker" topic list -b "$single" >/dev/null
fi
load=(produce "${tls[@]}" -topic r10 -batch 100 -records 2000000)
for _ in $(seq "$rounds"); do
  if wanted replication; then without_kafka "produce 10 KB, a single broker" "${load[@]}" -brokers "$single" -pid "${pid[single]}"; fi
  if wanted produce || wanted replication; then both "produce 10 KB" "${load[@]}" -replicas 3; fi
done
if wanted replication; then
  kill "${pid[single]}"
  unset 'pid[single]'
fi
for _ in $(seq "$rounds"); do
  if wanted latency; then both latency latency -replicas 3 -topic lat -rate 1000 -seconds 10; fi
done
if [ -n "${kafka:-}" ] && wanted failover; then
  bench/warm_up.sh "$kafka_pids" "$work/kperf" produce -brokers "$kafka" -replicas 3 -batch 1 -inflight 1 -records 10000
  list=""; n=1; for p in ${kafka_pids//,/ }; do list=$list${list:+,}$n=$p; n=$((n + 1)); done
  measure kafka "node killed" failover -brokers "$kafka" -nodes "$list" -watch 20s
  compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  kafka=
fi
for _ in $(seq "$rounds"); do
  if wanted failover; then measure kbroker "node killed" failover -brokers "$ours" -nodes "$(nodes)" -watch 4s; again "$(victim)"; fi
  if wanted restart; then measure kbroker "node restarted" failover -brokers "$ours" -nodes "$(nodes)" -signal TERM -watch 6s; again "$(victim)"; fi
  if wanted pause; then measure kbroker "node paused" failover -brokers "$ours" -nodes "$(nodes)" -signal STOP -watch 8s; await; sleep 1; fi
done
if wanted catchup; then
  # A node is down while the others receive 1 GB. Then it restarts, while a load of 1,000 records a second is measured.
  measure kbroker "latency, all there" latency -brokers "$ours" -replicas 3 -topic lat2 -rate 1000 -seconds 10
  kill -9 "${pid[3]}"; wait "${pid[3]}" 2>/dev/null || true
  two=127.0.0.1:$((base + 1)),127.0.0.1:$((base + 2))
  "$work/kperf" produce -brokers "$two" -replicas 3 -topic away -batch 100 -records 10000000 >/dev/null
  measure kbroker "latency, one away" latency -brokers "$two" -topic lat2 -rate 1000 -seconds 10
  began=$(date +%s.%N)
  node 3
  ( await; echo "{\"broker\":\"kbroker\",\"what\":\"caught up\",\"seconds\":$(echo "$(date +%s.%N) - $began" | bc)}" >> "$work/caught" ) &
  waiter=$!
  measure kbroker "latency, one catches up" latency -brokers "$two" -topic lat2 -rate 1000 -seconds 15
  wait $waiter
  tee -a "$out" < "$work/caught"
fi
if wanted scrub; then
  # At the command's default rate, 105 MB on each broker take about 6 s to verify, and 5 s to compare.
  "$work/kperf" produce -brokers "$ours" -replicas 3 -topic scrubbed -batch 100 -records 1000000 >/dev/null
  settle
  for _ in $(seq "$rounds"); do
    measure kbroker "latency, no scrub" latency -brokers "$ours" -replicas 3 -topic lat3 -rate 1000 -seconds 9
    "$kbroker" cluster scrub --http "127.0.0.1:$((base + 31))" >/dev/null &
    sleep 0.5 # in production, the command doesn't start on the brokers' cores
    measure kbroker "latency, during a scrub" latency -brokers "$ours" -replicas 3 -topic lat3 -rate 1000 -seconds 9
    kill -0 $! || { echo "the scrub ended before the measurement" >&2; exit 1; }
    wait $!
  done
fi
if wanted retention; then
  restart_all --set log.retention.check.interval.ms=1000
  for _ in $(seq "$rounds"); do measure kbroker retention retention -brokers "$ours" -partitions "${KPERF_PARTITIONS:-500}"; done
  restart_all
fi
if wanted many; then
  measure kbroker "1,000 partitions, node killed" failover -brokers "$ours" -nodes "$(nodes)" -partitions 1000 -every 200ms -settle 8s -watch 10s
  again "$(victim)"
fi
if wanted full-restart; then
  # From the start of all brokers until 10,000 partitions, each with a few records, are in sync again.
  for t in $(seq 10); do
    "$kbroker" topic create "wide$t" -p 1000 -b "$ours" >/dev/null
    seq 5000 | sed 's/$/:x/' | kcat -b "$ours" -P -t "wide$t" -K:
  done
  await
  for _ in $(seq "$rounds"); do
    kill "${pid[@]}"
    wait "${pid[@]}" || true
    settle
    began=$(date +%s%3N)
    for n in 1 2 3; do node $n; done
    # Until a broker has registered, older versions report the health from before the restart.
    for n in 1 2 3; do await ready $n; done
    await
    echo "{\"broker\":\"kbroker\",\"what\":\"full restart\",\"ms\":$(($(date +%s%3N) - began))}" | tee -a "$out"
  done
fi
echo
jq -rs -f bench/medians.jq "$out"
