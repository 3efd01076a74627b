#!/usr/bin/env bash
# Checks a built binary on any system: it starts a broker on disk, produces, consumes in a group, kills the broker, and
# checks that records and committed offsets survive the restart.
#
#   packaging/smoke.sh COMMAND...    for example bin/kbroker, or wine kbroker.exe
#
# Wine must have bcryptprimitives.dll, which Go's runtime loads. Wine 10 (Debian 13) has it, Wine 8 (Debian 12) doesn't.
set -euo pipefail
kbroker=("$@")
port=${SMOKE_PORT:-29792}
data=kbroker-smoke-$$ # relative, so that it means the same to the shell and to a Windows binary
broker=127.0.0.1:$port http=127.0.0.1:$((port + 1)) pid=
kill_broker() { [ -z "$pid" ] || { kill -9 "$pid" && wait "$pid"; } 2>/dev/null || true; }
trap 'kill_broker; rm -rf "$data"' EXIT

start() {
  "${kbroker[@]}" --listen "$broker" --http "$http" --data-dir "$data" --durability fsync --log-level warn &
  pid=$!
  for _ in $(seq 100); do
    "${kbroker[@]}" healthcheck "$http" >/dev/null 2>&1 && return
    sleep 0.2
  done
  echo "the broker didn't become ready" >&2
  exit 1
}

# expect TEXT ARGUMENTS...: the command's output must be TEXT.
expect() {
  local want=$1 got
  shift
  got=$("${kbroker[@]}" "$@" -b "$broker" | tr -d '\r' | paste -sd ' ' -)
  [ "$got" = "$want" ] || { echo "kbroker $*: got '$got', want '$want'" >&2; exit 1; }
}

start
"${kbroker[@]}" topic create smoke -b "$broker" >/dev/null
"${kbroker[@]}" produce smoke one two three -b "$broker"
expect "one two" consume smoke --group smoke -n 2
kill_broker
start
expect "three" consume smoke --group smoke -n 1
expect "one two three" consume smoke
echo "smoke test passed"
