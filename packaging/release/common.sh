#!/usr/bin/env bash
# shellcheck disable=SC2034 # the scripts use these variables
# Sourced by the scripts that build and publish a release. RELEASE_TAG names the release, as in v1.2.3 or v1.2.3-rc.1.

fail() { echo "${0##*/}: $*" >&2; exit 1; }

tag=${RELEASE_TAG:-}
[[ $tag =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-(alpha|beta|rc)\.[0-9]+)?$ ]] ||
  fail "RELEASE_TAG is '$tag'. It must be a tag such as v1.2.3 or v1.2.3-rc.1, which pip, npm and Maven all accept"
version=${tag#v}
# RELEASE_IMAGE is the container image without a tag. Registries accept only lower case, which an owner's name needn't be.
image=$(tr '[:upper:]' '[:lower:]' <<<"${RELEASE_IMAGE:-kbroker}")
prerelease() { [[ $version = *-* ]]; }

# need PROGRAM...
need() {
  local program
  for program; do command -v "$program" >/dev/null || fail "$program is missing. Install it"; done
}

# check_version COMMAND...: the command must be kbroker in the version of the release
check_version() {
  local built
  built=$("$@" --version)
  [[ $built = "kbroker $tag "* ]] || fail "$* is '$built', not $tag"
}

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
