#!/usr/bin/env bash
# Builds both images and stores a record in each. Then it starts kbroker:kafka as people and modules start Kafka's images.
# KBROKER_IMAGE names an existing image to start instead.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=compat-tests/prerequisites.sh
. compat-tests/prerequisites.sh
need_docker
if [ -z "${KBROKER_IMAGE:-}" ]; then
  for base in golang:1.26 alpine:3.22; do
    docker image inspect $base >/dev/null 2>&1 || docker pull -q $base || compat-tests/image/bases.sh $base
  done
  make docker
  compat-tests/image/smoke.sh kbroker:latest /kbroker
  compat-tests/image/smoke.sh kbroker:kafka /usr/bin/kbroker
fi
export KBROKER_IMAGE=${KBROKER_IMAGE:-kbroker:kafka}
go test -count=1 -timeout 20m "$@" ./compat-tests/image
for language in go java node python; do "compat-tests/image/$language/run.sh"; done
go test -count=1 -timeout 20m ./compat-tests/testcontainers -run beside_an_engine
