#!/usr/bin/env bash
# record.sh [VERSION]...: starts each release of Apache Kafka and records what it reports in testdata/VERSION.txt.
# Without arguments, it records the releases that are there again. Needs java and mvn.
set -euo pipefail
cd "$(dirname "$0")"
[ $# != 0 ] || { recordings=(testdata/*.txt); recordings=("${recordings[@]#*/}"); set -- "${recordings[@]%.txt}"; }
port=${KDIFF_KAFKA_PORT:-21192}
work=$(mktemp -d)
trap '../kafka.sh stop "$work/kafka" KILL 2>/dev/null; rm -rf "$work"' EXIT
for version; do
  address=$(KAFKA_ORACLE_BROKER=$version ../kafka.sh start "$work/kafka" 1 "$port")
  go run ./record "$address" > "$work/recording"
  mv "$work/recording" "testdata/$version.txt"
  ../kafka.sh stop "$work/kafka" KILL
  rm -rf "$work/kafka"
done
