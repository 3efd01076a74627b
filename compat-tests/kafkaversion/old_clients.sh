#!/usr/bin/env bash
# Runs clients from 2017 to 2019 against bin/kbroker under --kafka-version (default: 2.8 and 3.9, or the arguments).
# Each produces with every codec, consumes in a group, commits, and resumes from the committed offset.
# Needs go, java, mvn and micromamba. The clients are installed once, into ~/.cache/kbroker-old-clients.
set -euo pipefail
cd "$(dirname "$0")"
sources=$PWD/testdata/clients
cache=${KBROKER_OLD_CLIENTS:-$HOME/.cache/kbroker-old-clients}
[ $# != 0 ] || set -- 2.8 3.9

java_versions=(0.10.2.1 1.1.1 2.3.1)
python_packages=(kafka-python==1.3.5 kafka-python==1.4.7 confluent-kafka==0.11.4 confluent-kafka==1.2.0)
sarama_version=v1.19.0

install_clients() {
  local version package
  mkdir -p "$cache"
  for version in "${java_versions[@]}"; do
    mkdir -p "$cache/java-$version"
    # The codecs' native libraries of that time don't exist for every platform, so snappy-java is a later one.
    cat > "$cache/java-$version/pom.xml" <<POM
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion><groupId>old</groupId><artifactId>client</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>$version</version></dependency>
    <dependency><groupId>org.xerial.snappy</groupId><artifactId>snappy-java</artifactId><version>1.1.10.5</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-nop</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
POM
    (cd "$cache/java-$version" && mvn -q -B dependency:copy-dependencies -DoutputDirectory=libs)
  done
  [ -d "$cache/python" ] || micromamba create -q -y -p "$cache/python" --override-channels -c conda-forge python=3.6 pip
  for package in "${python_packages[@]}"; do
    "$cache/python/bin/python" -m pip install -q --only-binary :all: --upgrade --target "$cache/$package" "$package" \
      python-snappy lz4 xxhash
  done
  mkdir -p "$cache/sarama"
  cp "$sources/sarama.go" "$cache/sarama/"
  (cd "$cache/sarama" && { [ -f go.mod ] || go mod init oldclient; } && go get "github.com/Shopify/sarama@$sarama_version" &&
    go mod tidy && go build -o client .)
  touch "$cache/ok"
}
[ "$cache/ok" -nt "$sources/sarama.go" ] && [ "$cache/ok" -nt old_clients.sh ] || install_clients

work=$(mktemp -d)
trap '[ -z "${pid:-}" ] || kill "$pid"; rm -rf "$work"' EXIT
failed=0 runs=0

# check NAME COMMAND...: runs a client with the broker's address and a new topic.
check() {
  local name=$1; shift
  runs=$((runs + 1))
  if timeout 120 "$@" "$address" "topic-$runs" > "$work/output" 2>&1; then
    echo "ok      $release  $name"
  else
    echo "FAILED  $release  $name"; tail -15 "$work/output"; failed=1
  fi
}

for release; do
  "${KBROKER_BIN:-../../bin/kbroker}" --kafka-version "$release" --listen 127.0.0.1:0 --http off --data-dir "$work/$release" \
    --set num.partitions=2 2> "$work/log" &
  pid=$!
  until address=$(grep -oE 'msg=ready listen=[0-9.:]+' "$work/log" | cut -d= -f3) && [ "$address" ]; do
    kill -0 "$pid" || { cat "$work/log" >&2; exit 1; }
    sleep 0.05
  done
  for version in "${java_versions[@]}"; do
    check "Java $version" java -XX:TieredStopAtLevel=1 -cp "$cache/java-$version/libs/*" "$sources/OldClient.java"
  done
  for package in "${python_packages[@]}"; do
    for protocol in auto 0.9.0 0.10.0; do
      # This librdkafka fails an assertion of its own with lz4 and that protocol, before it sends anything.
      [ "$package $protocol" != "confluent-kafka==1.2.0 0.9.0" ] || continue
      check "$package, protocol $protocol" env PYTHONPATH="$cache/$package" "$cache/python/bin/python" -B \
        "$sources/old_client.py" "${package%==*}" $protocol
    done
  done
  for protocol in 0.10.2.0 1.0.0; do
    check "sarama $sarama_version, protocol $protocol" "$cache/sarama/client" $protocol
  done
  kill "$pid"; wait "$pid" || true; pid=
  grep 'level=\(WARN\|ERROR\)' "$work/log" || true
done
exit $failed
