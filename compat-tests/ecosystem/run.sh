#!/usr/bin/env bash
# Runs Kafka Connect, Debezium, MirrorMaker 2, Flink and Spark against the built broker, as docs/running/ecosystem.md
# describes. It needs Java, Maven, curl and, for Debezium, a PostgreSQL server's binaries.
#
#   compat-tests/ecosystem/run.sh [connect] [flink] [spark]      by default all
set -euo pipefail
cd "$(dirname "$0")"
kbroker=${KBROKER_BIN:-$PWD/../../bin/kbroker}
cache=$PWD/../../.cache/ecosystem
port=${ECOSYSTEM_PORT:-29892}
target=127.0.0.1:$port source=127.0.0.1:$((port + 1)) rest=127.0.0.1:$((port + 2)) postgres_port=$((port + 3))
work=$(mktemp -d)
chmod 755 "$work"
jvm=(java -Xmx1g -XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
as_postgres=()
[ "$(id -u)" != 0 ] || as_postgres=(runuser -u nobody --) # PostgreSQL doesn't run as root
cleanup() {
  [ ! -f "$work/pg/data/postmaster.pid" ] || kill -QUIT "$(head -1 "$work/pg/data/postmaster.pid")"
  jobs -p | xargs -r kill -9 2>/dev/null || true
  wait 2>/dev/null || true
  rm -rf "$work"
}
trap cleanup EXIT

# classpath NAME GROUP:ARTIFACT:VERSION...
classpath() {
  local dir=$cache/$1 group artifact version
  shift
  if [ "$(cat "$dir/resolved" 2>/dev/null)" != "$*" ]; then
    rm -rf "$dir" && mkdir -p "$dir"
    {
      echo '<project><modelVersion>4.0.0</modelVersion><groupId>x</groupId><artifactId>x</artifactId><version>1</version><dependencies>'
      for coordinates; do
        IFS=: read -r group artifact version <<<"$coordinates"
        echo "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version></dependency>"
      done
      echo '</dependencies></project>'
    } >"$dir/pom.xml"
    MAVEN_OPTS=${jvm[*]:1} mvn -q -B -f "$dir" dependency:copy-dependencies -DoutputDirectory=libs -DincludeScope=runtime >&2 || return
    echo "$*" >"$dir/resolved"
  fi
  echo "$dir/libs/*"
}

# await COMMAND...: retries it for up to five minutes.
await() {
  for _ in $(seq 300); do
    "$@" >/dev/null 2>&1 && return
    sleep 1
  done
  echo "timed out: $*" >&2
  tail -n 30 "$work"/*.log >&2
  return 1
}

has() { "$kbroker" consume "$1" -b "$target" | grep "$2"; }

# expect TOPIC VALUES: the topic's committed records, sorted, must be exactly these.
expect() {
  local got
  got=$("$kbroker" consume "$1" --isolation-level read_committed -b "$target" | sort | paste -sd ' ' -)
  [ "$got" = "$2" ] || { echo "$1 has '$got', want '$2'" >&2; return 1; }
}

connector() { curl -fsS -X PUT -H 'Content-Type: application/json' -d "$2" "http://$rest/connectors/$1/config"; }

connect() {
  local libraries pg
  libraries=$(classpath connect org.apache.kafka:connect-{runtime,json,mirror,file}:4.3.1 org.slf4j:slf4j-simple:1.7.36 \
    io.debezium:debezium-connector-postgres:3.7.1.Final)
  cat >"$work/worker.properties" <<CONF
bootstrap.servers=$target
listeners=http://$rest
group.id=connect
config.storage.topic=connect-configs
offset.storage.topic=connect-offsets
status.storage.topic=connect-status
key.converter=org.apache.kafka.connect.json.JsonConverter
value.converter=org.apache.kafka.connect.json.JsonConverter
exactly.once.source.support=enabled
plugin.discovery=service_load
CONF
  "${jvm[@]}" -cp "$libraries" org.apache.kafka.connect.cli.ConnectDistributed "$work/worker.properties" >"$work/connect.log" 2>&1 &
  await connector sink '{"connector.class": "org.apache.kafka.connect.file.FileStreamSinkConnector", "topics": "orders",
    "file": "'"$work/orders.txt"'", "value.converter": "org.apache.kafka.connect.storage.StringConverter"}'
  await grep -x three "$work/orders.txt"
  echo "Kafka Connect passed"

  "$kbroker" --data-dir memory: --listen "$source" --http off --log-level warn &
  await "$kbroker" topic create payments -b "$source"
  "$kbroker" produce payments a b c -b "$source"
  await connector mirror '{"connector.class": "org.apache.kafka.connect.mirror.MirrorSourceConnector", "topics": "payments",
    "source.cluster.alias": "source", "source.cluster.bootstrap.servers": "'"$source"'",
    "target.cluster.bootstrap.servers": "'"$target"'",
    "key.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
    "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter"}'
  await expect source.payments "a b c"
  echo "MirrorMaker 2 passed"

  pg=$(dirname "$(readlink -f "$(command -v initdb || find /usr/lib/postgresql -name initdb | head -1)")")
  install -d -m 777 "$work/pg"
  (cd "$work" && "${as_postgres[@]}" "$pg/initdb" -U postgres -A trust -D pg/data >initdb.log &&
    "${as_postgres[@]}" "$pg/pg_ctl" -D pg/data -l pg/log -w start \
      -o "-p $postgres_port -k $work/pg -c listen_addresses=127.0.0.1 -c wal_level=logical" >/dev/null)
  sql() { "$pg/psql" -q -h 127.0.0.1 -p "$postgres_port" -U postgres -c "$1"; }
  sql "create table customers (name text primary key); insert into customers values ('snapshotted')"
  await connector debezium '{"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "topic.prefix": "shop",
    "plugin.name": "pgoutput", "database.hostname": "127.0.0.1", "database.port": "'"$postgres_port"'",
    "database.user": "postgres", "database.password": "unused", "database.dbname": "postgres"}'
  await has shop.public.customers snapshotted
  sql "insert into customers values ('streamed')"
  await has shop.public.customers streamed
  echo "Debezium passed"
}

# job NAME CLASSPATH: runs NAME.java, which copies orders to a topic of its name in upper case.
job() {
  javac -proc:none -cp "$2" -d "$work" "$1.java"
  "${jvm[@]}" --add-opens=java.base/{sun.nio.ch,java.nio,java.util}=ALL-UNNAMED -cp "$2:$work" "$1" "$target" "$work/$1" >"$work/$1.log" 2>&1 ||
    { tail -n 30 "$work/$1.log" >&2; return 1; }
  expect "$1" "ONE THREE TWO"
  echo "$1 passed"
}

flink() {
  job Flink "$(classpath flink org.apache.flink:flink-{clients,connector-base}:2.2.1 org.apache.flink:flink-connector-kafka:5.0.0-2.2)"
}

spark() {
  SPARK_LOCAL_IP=127.0.0.1 job Spark "$(classpath spark org.apache.spark:spark-sql{,-kafka-0-10}_2.13:4.3.0)"
}

"$kbroker" --data-dir memory: --listen "$target" --http off --log-level warn &
await "$kbroker" topic create orders -b "$target"
"$kbroker" produce orders one two three -b "$target"
[ $# -gt 0 ] || set -- connect flink spark
for name; do "$name"; done
