#!/usr/bin/env bash
# Sends the same requests to Apache Kafka and to the built broker and prints every difference.
# Needs java and mvn. Arguments go to kdiff (-run, -v, ...). The status is 0 if nothing differs but what compat-tests/kdiff/known.tsv explains.
# KAFKA_ORACLE_BROKER=3.9.1 compares that release with the broker under --kafka-version; known-MAJOR.MINOR.tsv and
# known-before-4.0.tsv or known-before-4.4.tsv then apply as well.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=compat-tests/prerequisites.sh
. compat-tests/prerequisites.sh
need_programs java mvn
release=${KAFKA_ORACLE_BROKER:-4.4.0}
release=${release%.*}
lists=compat-tests/kdiff/known
case $release in
  4.4) known=$lists.tsv older=false ;;
  4.*) known=$lists.tsv,$lists-before-4.4.tsv,$lists-$release.tsv older=true ;;
  *) known=$lists.tsv,$lists-before-4.0.tsv,$lists-$release.tsv older=true ;;
esac
work=$(mktemp -d)
free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
port=${KDIFF_KAFKA_PORT:-21192} # Kafka's controller takes the one a thousand above it
until free "$port" && free $((port + 1000)); do port=$((port + 1)); done
kafka=127.0.0.1:$port
cleanup() {
  [ -z "${pid:-}" ] || { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true
  compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT
mkdir "$work/kafka"
echo auto.create.topics.enable=true > "$work/kafka/extra.properties" # as ours below: the source of a setting is compared too
compat-tests/kafka.sh start "$work/kafka" 1 "${kafka#*:}"
bin/kbroker --listen 127.0.0.1:0 --http off --data-dir "$work/data" --profile production --log-level info --log-format text \
  --kafka-version "$release" \
  --set auto.create.topics.enable=true --set group.initial.rebalance.delay.ms=0 \
  --set offsets.topic.replication.factor=1 --set transaction.state.log.replication.factor=1 --set transaction.state.log.min.isr=1 \
  --set share.coordinator.state.topic.replication.factor=1 --set share.coordinator.state.topic.min.isr=1 2> "$work/kbroker.log" &
pid=$!
until ours=$(grep -oE 'msg=ready listen=[0-9.:]+' "$work/kbroker.log" | cut -d= -f3) && [ -n "$ours" ]; do
  kill -0 "$pid" || { cat "$work/kbroker.log" >&2; exit 1; }
  sleep 0.05
done
if [ "$release" = 4.1 ]; then # its share groups are a preview, which is off by default
  for broker in "$kafka" "$ours"; do
    bin/kbroker kafka-features --bootstrap-server "$broker" upgrade --feature share.version=1
  done
fi
go run ./compat-tests/kdiff -a "$kafka" -b "$ours" -known "$known" -older=$older -seed fixed "$@"
