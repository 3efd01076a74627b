#!/usr/bin/env bash
# As kdiff.sh, but with tiered storage in a directory on both sides. Kafka uses the LocalTieredStorage plug-in of its
# tests, and both brokers get the same properties. Needs java and mvn.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=compat-tests/prerequisites.sh
. compat-tests/prerequisites.sh
need_programs java mvn
plugins=${KAFKA_ORACLE_HOME:-$HOME/.cache/kbroker-kafka}/plugins
plugin=$plugins/kafka-storage-4.4.0-test-fixtures.jar
[ -f "$plugin" ] ||
  mvn -q -B dependency:copy -Dartifact=org.apache.kafka:kafka-storage:4.4.0:jar:test-fixtures -DoutputDirectory="$plugins"

work=$(mktemp -d)
cleanup() {
  [ -z "${pid:-}" ] || { kill "$pid" && wait "$pid"; } 2>/dev/null || true
  compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT

# properties DIR: the settings of a broker whose object store is DIR.
properties() {
  mkdir -p "$1"
  cat <<CONF
remote.log.storage.system.enable=true
remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage
remote.log.storage.manager.class.path=$plugin
rsm.config.dir=$1
remote.log.metadata.manager.listener.name=PLAINTEXT
rlmm.config.remote.log.metadata.topic.replication.factor=1
rlmm.config.remote.log.metadata.topic.min.isr=1
rlmm.config.remote.log.metadata.topic.num.partitions=1
remote.log.manager.task.interval.ms=200
log.retention.check.interval.ms=200
log.initial.task.delay.ms=200
remote.fetch.max.wait.ms=5000
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
CONF
}
free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
port=${KDIFF_TIERED_PORT:-21500} # Kafka's controller takes the port a thousand above it, and kbroker the next one
until free "$port" && free $((port + 1)) && free $((port + 1000)); do port=$((port + 2)); done

mkdir "$work/kafka"
properties "$work/kafka-tier" > "$work/kafka/extra.properties"
properties "$work/tier" > "$work/server.properties"
# kbroker deletes objects after log.segment.delete.delay.ms, while Kafka deletes them immediately.
bin/kbroker --config "$work/server.properties" --listen "127.0.0.1:$((port + 1))" --data-dir "$work/data" --http off \
  --set log.segment.delete.delay.ms=0 2> "$work/kbroker.log" &
pid=$!
KAFKA_ORACLE_BROKER=4.4.0 compat-tests/kafka.sh start "$work/kafka" 1 "$port" > /dev/null
kill -0 "$pid" 2>/dev/null || { cat "$work/kbroker.log" >&2; exit 1; }
go run ./compat-tests/kdiff -j 16 -a "127.0.0.1:$port" -b "127.0.0.1:$((port + 1))" \
  -a-store "$work/kafka-tier" -b-store "$work/tier" -known compat-tests/kdiff/known.tsv -seed fixed "$@"
