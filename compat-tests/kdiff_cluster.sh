#!/usr/bin/env bash
# As kdiff.sh, but with three nodes on each side: requests for other nodes' partitions, groups and transactions, and replica placement. Node 3 of
# both sides is stopped and started once. Needs java and mvn, and memory for three JVMs. Arguments go to kdiff.
set -euo pipefail
cd "$(dirname "$0")/.."

# ours DIR stop|start N: a node of ours. The ports lie beside Kafka's, of which DIR/port has the first.
ours() {
  local dir=$1 n=$3 port
  port=$(($(cat "$dir/port") + 10 + n)) # that for clients; those between nodes are 10 and 20 above
  if [ "$2" = stop ]; then
    kill "$(cat "$dir/ours$n.pid")"
    while kill -0 "$(cat "$dir/ours$n.pid")" 2>/dev/null; do sleep 0.05; done
    return
  fi
  local gossip=$((port - n + 20))
  bin/kbroker --node-id "$n" --listen "127.0.0.1:$port" --internal "127.0.0.1:$((port + 10))" --gossip "127.0.0.1:$((port + 20))" \
    --join "127.0.0.1:$((gossip + 1)),127.0.0.1:$((gossip + 2)),127.0.0.1:$((gossip + 3))" --bootstrap-expect 3 --http off \
    --data-dir "$dir/ours$n" --profile production --log-level info --log-format text \
    --set broker.rack="rack$n" --set replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector \
    --set auto.leader.rebalance.enable=false --set auto.create.topics.enable=true --set group.initial.rebalance.delay.ms=0 \
    --set default.replication.factor=1 --set min.insync.replicas=1 \
    --set share.coordinator.state.topic.min.isr=1 2>> "$dir/ours$n.log" &
  echo $! > "$dir/ours$n.pid"
  until (exec 3<>"/dev/tcp/127.0.0.1/$port") 2>/dev/null; do # it opens last
    kill -0 "$(cat "$dir/ours$n.pid")" || { tail -20 "$dir/ours$n.log" >&2; exit 1; }
    sleep 0.05
  done
}
if [ "${1:-}" = ours ]; then shift; ours "$@"; exit; fi # as kdiff calls it

# shellcheck source=compat-tests/prerequisites.sh
. compat-tests/prerequisites.sh
need_programs java mvn
work=$(mktemp -d)
free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
port=${KDIFF_CLUSTER_PORT:-21300} # and some above it; Kafka's controllers take those a thousand above its nodes'
for n in 0 1 2 11 12 13 21 22 23 31 32 33 1000 1001 1002; do
  free $((port + n)) || { echo "port $((port + n)) is taken; KDIFF_CLUSTER_PORT=... begins elsewhere" >&2; exit 1; }
done
cleanup() {
  for f in "$work"/ours*.pid; do kill -KILL "$(cat "$f")" 2>/dev/null || true; done
  compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT
echo "$port" > "$work/port"
mkdir "$work/kafka"
cat > "$work/kafka/extra.properties" <<'CONF'
auto.create.topics.enable=true
auto.leader.rebalance.enable=false
broker.rack=rack@NODE@
replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector
default.replication.factor=1
min.insync.replicas=1
CONF
export KAFKA_ORACLE_HEAP=${KAFKA_ORACLE_HEAP:--Xmx512m -Xms256m}
compat-tests/kafka.sh start "$work/kafka" 3 "$port"
starting=()
for n in 1 2 3; do ours "$work" start $n & starting+=($!); done # none is ready before there are enough
for pid in "${starting[@]}"; do wait "$pid"; done
nodes() { echo "127.0.0.1:$1,127.0.0.1:$(($1 + 1)),127.0.0.1:$(($1 + 2))"; }
go run ./compat-tests/kdiff -a "$(nodes "$port")" -b "$(nodes $((port + 11)))" -known compat-tests/kdiff/known.tsv \
  -a-node "compat-tests/kafka.sh node $work/kafka" -b-node "compat-tests/kdiff_cluster.sh ours $work" "$@"
