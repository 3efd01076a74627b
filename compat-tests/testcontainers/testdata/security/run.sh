#!/usr/bin/env bash
# Runs the SASL and TLS tests of one language, with the packages of compat-tests/image. KEYS is the directory of the keys.
set -euo pipefail
cd "$(dirname "$0")"
image=../../../image
case $1 in
  java) exec mvn --quiet --batch-mode --file java test ;;
  node)
    [ -d $image/node/node_modules ] || npm ci --prefix $image/node --no-audit --no-fund --loglevel=error
    PATH=$image/node/node_modules/.bin:$PATH exec node --test --test-force-exit kafka.test.mjs
    ;;
  python)
    [ -d $image/python/.venv ] || python3 -m venv $image/python/.venv
    $image/python/.venv/bin/pip install --quiet --requirement $image/python/requirements.txt
    exec $image/python/.venv/bin/python -B -m unittest test_security
    ;;
  *) exit 2 ;;
esac
