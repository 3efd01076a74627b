# shellcheck shell=bash
# Sourced by scripts that have prerequisites. Without one, a script is skipped on a person's machine, and fails in a job
# that sets REQUIRE_PREREQUISITES. internal/testutil/testkit/prerequisites.go does the same for Go tests.

# need_programs PROGRAM...
need_programs() {
  local program
  for program; do
    command -v "$program" >/dev/null || missing "${REQUIRE_PREREQUISITES:+required}" "there is no $program on this machine"
  done
}

# A Docker engine counts as a privilege.
need_docker() {
  local required=
  [ "${REQUIRE_PREREQUISITES:-}" != all ] || required=required
  docker version >/dev/null 2>&1 || missing "$required" "there is no Docker engine"
}

# missing REQUIRED REASON: ends the script
missing() {
  if [ "$1" ]; then
    echo "$0: $2. It would be skipped without REQUIRE_PREREQUISITES=$REQUIRE_PREREQUISITES" >&2
    exit 1
  fi
  echo "$0 is skipped: $2"
  exit 0
}
