# Sourced by the run.sh of each language: kbroker:kafka under the names of the images that Testcontainers' modules start.
# With WITHOUT_ENGINE set, `kbroker exec --testcontainers` serves those images instead (compat-tests/testcontainers).
[ -z "${WITHOUT_ENGINE:-}" ] || return 0

# The modules look for them below localhost/, so the user's own images of these names are untouched, and none is pulled.
export TESTCONTAINERS_HUB_IMAGE_NAME_PREFIX=localhost/
# Published ports are on this machine. Where /.dockerenv exists, modules take the default gateway for the engine's host
# and send their requests to a machine that has nothing to do with it.
export TESTCONTAINERS_HOST_OVERRIDE=localhost TESTCONTAINERS_CONNECTION_MODE=docker_host
# Their helper images clean up and check the engine; tests here stop their containers themselves.
export TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true

for name in kbroker:kafka apache/kafka:4.1.1 apache/kafka-native:4.1.1 confluentinc/confluent-local:7.5.0 \
  confluentinc/cp-kafka:7.6.0 confluentinc/cp-kafka:8.1.0 redpandadata/redpanda:v24.1.2 \
  docker.redpanda.com/redpandadata/redpanda:v23.1.13; do
  docker tag "${KBROKER_IMAGE:-kbroker:kafka}" "localhost/$name" || exit 1
done
