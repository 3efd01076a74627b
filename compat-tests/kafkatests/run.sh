#!/usr/bin/env bash
# Runs Apache Kafka's own integration tests on kbroker. README.md describes the arguments.
set -euo pipefail
KBROKER_BIN=$(realpath -m "${KBROKER_BIN:-$(dirname "$0")/../../bin/kbroker}")
export KBROKER_BIN
cd "$(dirname "$0")"

# The tests mostly wait, so the optimizing compiler and a parallel collector would only cost CPU time.
cheap_jvm=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)

if [ ! -f target/built ] || [ -n "$(find pom.xml src -newer target/built)" ]; then
  rm -rf target/lib target/classes # they may be of another Kafka release
  MAVEN_OPTS="${cheap_jvm[*]}" mvn --batch-mode --quiet dependency:copy-dependencies compile
  touch target/built
fi

# Whichever KafkaClusterTestKit comes first on the class path decides what the tests start.
classpath='target/classes:target/lib/*'
if [[ " $* " == *" --on-kafka "* ]]; then
  classpath=$(echo target/lib/kafka-test-common-runtime-*.jar):$classpath
fi

# Kafka's tests and Mockito use reflection on these packages.
opens=()
for package in io lang nio nio.file time util util.concurrent; do
  opens+=("--add-opens=java.base/java.$package=ALL-UNNAMED")
done

rm -rf target/logs
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
java "${cheap_jvm[@]}" -XX:ReservedCodeCacheSize=256m -XX:-PrintWarnings -Xms1g -Xmx4g "${opens[@]}" \
  -Djava.io.tmpdir="$scratch" -cp "$classpath" io.github.kbroker.kafkatests.Main "$@"
