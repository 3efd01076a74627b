#!/usr/bin/env bash
# Testcontainers for Node.js starts kbroker's image under the names of Confluent's and Redpanda's.
set -euo pipefail
cd "$(dirname "$0")"
. ../../prerequisites.sh
need_programs npm
. ../names.sh
[ -d node_modules ] || npm ci --no-audit --no-fund --loglevel=error
exec npm test --silent
