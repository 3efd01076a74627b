#!/usr/bin/env bash
# As kdiff.sh, but with SASL authentication and ACLs: the response of each API without and with the permission to use it. Both start with
# the same server.properties, but for ports and directory. Needs java and mvn. Arguments go to kdiff.
# KDIFF_SECURE_KAFKA=HOST:PORT,HOST:PORT is a Kafka that runs already: its listeners without and with SASL.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
cleanup() {
  [ -z "${pid:-}" ] || { kill "$pid" && wait "$pid"; } 2>/dev/null || true
  [ -n "${KDIFF_SECURE_KAFKA:-}" ] || compat-tests/kafka.sh stop "$work/kafka" KILL >/dev/null 2>&1 || true
  rm -rf "$work"
}
trap cleanup EXIT

# properties PORT DIR: all ports lie side by side, but for that of Kafka's controller.
properties() {
  cat <<CONF
process.roles=broker,controller
node.id=1
controller.quorum.voters=1@127.0.0.1:$(($1 + 1000))
controller.listener.names=CONTROLLER
inter.broker.listener.name=PLAINTEXT
listeners=PLAINTEXT://127.0.0.1:$1,SASL_PLAINTEXT://127.0.0.1:$(($1 + 1)),CONTROLLER://127.0.0.1:$(($1 + 1000))
advertised.listeners=PLAINTEXT://127.0.0.1:$1,SASL_PLAINTEXT://127.0.0.1:$(($1 + 1))
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=$2
sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\
  user_admin="admin-secret" user_alice="alice-secret";
listener.name.sasl_plaintext.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.sasl_plaintext.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS;User:admin
delegation.token.secret.key=a-secret-key-for-tests
auto.create.topics.enable=true
group.initial.rebalance.delay.ms=0
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
CONF
}
free() { ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null; }
port=${KDIFF_SECURE_PORT:-21400} # Kafka takes it and the next one, ours the two after them
until free "$port" && free $((port + 1)) && free $((port + 2)) && free $((port + 3)) && free $((port + 1000)); do port=$((port + 4)); done

if [ -n "${KDIFF_SECURE_KAFKA:-}" ]; then
  kafka=${KDIFF_SECURE_KAFKA%,*} login=${KDIFF_SECURE_KAFKA#*,}
  seed= # a long-running Kafka needs new names
else
  # shellcheck source=compat-tests/prerequisites.sh
  . compat-tests/prerequisites.sh
  need_programs java mvn
  kafka=127.0.0.1:$port login=127.0.0.1:$((port + 1)) seed=fixed
  mkdir "$work/kafka"
  properties "$port" "$work/kafka/data1" > "$work/kafka/extra.properties"
  KAFKA_ORACLE_HEAP=${KAFKA_ORACLE_HEAP:--Xmx512m -Xms256m} compat-tests/kafka.sh start "$work/kafka" 1 "$port" > /dev/null &
  starting=$!
fi
properties $((port + 2)) "$work/data" > "$work/server.properties"
bin/kbroker --config "$work/server.properties" --profile production --http off 2> "$work/kbroker.log" &
pid=$!
until ! free $((port + 2)) && ! free $((port + 3)); do
  kill -0 "$pid" 2>/dev/null || { cat "$work/kbroker.log" >&2; exit 1; }
  sleep 0.05
done
[ -z "${starting:-}" ] || wait "$starting"
go run ./compat-tests/kdiff -a "$kafka" -a-login "$login" -b "127.0.0.1:$((port + 2))" -b-login "127.0.0.1:$((port + 3))" \
  -known compat-tests/kdiff/known.tsv -seed "$seed" "$@"
