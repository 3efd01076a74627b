#!/usr/bin/env bash
# Sourced by the scripts that publish a release. RELEASE_TAG names the release, as in v1.2.3 or v1.2.3-rc.1.

fail() { echo "${0##*/}: $*" >&2; exit 1; }

tag=${RELEASE_TAG:-}
[[ $tag =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-(alpha|beta|rc)\.[0-9]+)?$ ]] ||
  fail "RELEASE_TAG is '$tag'. It must be a tag such as v1.2.3 or v1.2.3-rc.1, which pip, npm and Maven all accept"
version=${tag#v}
prerelease() { [[ $version = *-* ]]; }

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# await POLLS COMMAND...: repeats a command until it succeeds. Registries process an upload after they have accepted it.
await() {
  local left=$1
  until "${@:2}"; do
    ((--left > 0)) || return 1
    sleep "${RELEASE_POLL_SECONDS:-10}"
  done
}
