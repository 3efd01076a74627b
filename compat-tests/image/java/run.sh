#!/usr/bin/env bash
# Testcontainers for Java, and frameworks that use it, start kbroker's image under the names of Apache's, Confluent's and
# Redpanda's. To run only some, pass the names of their directories beside this file.
set -euo pipefail
cd "$(dirname "$0")"
. ../../prerequisites.sh
need_programs mvn
. ../names.sh
# Quarkus chooses the image of its provider unless it is given one.
[ "${WITHOUT_ENGINE:-}" ] || export QUARKUS_KAFKA_DEVSERVICES_IMAGE_NAME=kbroker:kafka
[ $# != 0 ] || set -- */
for project; do
  echo "$project"
  mvn --quiet --batch-mode --file "$project/pom.xml" test
done
