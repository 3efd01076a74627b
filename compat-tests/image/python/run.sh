#!/usr/bin/env bash
# Testcontainers for Python starts kbroker's image under the names of Confluent's and Redpanda's.
set -euo pipefail
cd "$(dirname "$0")"
. ../../prerequisites.sh
need_programs python3
. ../names.sh
[ -d .venv ] || python3 -m venv .venv
.venv/bin/pip install --quiet --requirement requirements.txt
exec .venv/bin/python -m unittest
