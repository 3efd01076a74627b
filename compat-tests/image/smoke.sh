#!/usr/bin/env bash
# smoke.sh IMAGE BINARY: starts an image, stores and reads a record with the binary at that path in it, and checks that
# the image has our license and the third-party notices.
set -euo pipefail
cd "$(dirname "$0")/../.."
fail() { echo "$1: $2" >&2; exit 1; }

work=$(mktemp -d)
container=$(docker run --detach "$1")
trap 'docker rm --force --volumes "$container" >/dev/null; rm -rf "$work"' EXIT
kbroker=(docker exec "$container" "$2")

"${kbroker[@]}" healthcheck --wait 60s || fail "$1" "the broker isn't ready: $(docker logs "$container" 2>&1)"
"${kbroker[@]}" topic create greetings >/dev/null
"${kbroker[@]}" produce greetings hello
got=$("${kbroker[@]}" consume greetings)
[ "$got" = hello ] || fail "$1" "read '$got', not hello"

docker cp "$container:/usr/share/doc/kbroker" "$work/doc"
cmp LICENSE "$work/doc/LICENSE"
[ -s "$work/doc/THIRD-PARTY-LICENSES" ] || fail "$1" "there are no third-party notices"
echo "$1 stores and reads a record"
