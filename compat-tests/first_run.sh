#!/usr/bin/env bash
# Runs `make test` as a new user would, and as CI doesn't: without root, from an archive of HEAD, in a path with a space,
# with eight processors, and while the README's broker is running on port 9092.
#
# As root, it runs as the user nobody, whose Go caches start empty. FIRST_RUN_HOME names a home directory that is kept.
set -euo pipefail
cd "$(dirname "$0")/.."

work=$(mktemp -d)
broker=
clean_up() {
  if [ -n "$broker" ]; then kill "$broker" && wait "$broker" || true; fi
  chmod -R u+w "$work" # Go's module cache is read-only
  rm -rf "$work"
}
trap clean_up EXIT

project="$work/My Projects/kbroker"
mkdir -p "$project"
git archive HEAD | tar -x -C "$project"

as_user=(env -u GOFLAGS -u MAKEFLAGS -u CGO_ENABLED GOMAXPROCS=8)
if [ "$(id -u)" = 0 ]; then
  compat-tests/kcat/install.sh
  home=${FIRST_RUN_HOME:-$work/home}
  mkdir -p "$home"
  chown -R nobody "$work" "$home"
  as_user=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups "${as_user[0]}" -u GOPATH -u GOCACHE -u GOMODCACHE
    "${as_user[@]:1}" HOME="$home" GOPROXY="$(go env GOPROXY)" GOSUMDB="$(go env GOSUMDB)")
fi

cd "$project"
"${as_user[@]}" make --silent build
"${as_user[@]}" bin/kbroker >"$work/broker.log" 2>&1 &
broker=$!
until grep -q 'ready listen=' "$work/broker.log"; do
  kill -0 "$broker" 2>/dev/null || { cat "$work/broker.log" >&2; exit 1; }
  sleep 0.1
done

"${as_user[@]}" GOFLAGS=-count=1 make test
