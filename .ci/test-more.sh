#!/usr/bin/env bash
# Runs the parts of `make test-more`, and names those that have failed. The parts that only compute run at the lowest
# priority, beside the tests that mostly wait for processes and timeouts.
#
#   .ci/test-more.sh PACKAGE...    the packages that make test leaves out; KBROKER_BIN names the built binary
set -uo pipefail
cd "$(dirname "$0")/.." || exit
go=${GO:-go} make=${MAKE:-make}
failures=$(mktemp)
trap 'rm -f "$failures"' EXIT

# part NAME COMMAND... runs a command, prints its wall and CPU time, and records its failure.
part() {
  local name=$1 TIMEFORMAT="== $1: %0R s, with %0U + %0S s of user and system time"
  shift
  if ! (time "$@"); then # the subshell keeps the time of other parts out of it
    echo "== $name: FAILED"
    echo "$name" >>"$failures"
  fi
}

# Prints the packages whose own code starts goroutines.
concurrent_packages() {
  grep -rlE --include='*.go' --exclude='*_test.go' '^\s+go [a-z]|\.Go\W|AfterFunc\W' \
    cluster groupcoord handlers internal storage wire |
    grep -vE '^internal/(sim|testutil)/' | sed 's|^|./|; s|/[^/]*$||' | sort -u
}

# Runs the tests that call testkit.Slow, one package at a time.
slow_tests() {
  local package names status=0
  for package in $(grep -rlF --include='*_test.go' 'testkit.Slow(t)' . | sed 's|/[^/]*$||' | sort -u); do
    names=$(awk -F '[ (]' '/^func /{name = $2} /testkit\.Slow\(t\)/{print name}' "$package"/*_test.go | paste -sd '|' -)
    "$go" test -short -count=1 -timeout 30m "$package" -run "^($names)\$" || status=1
  done
  return $status
}

# Tests with real processes mostly wait, so more of them run at a time than there are processors.
# slow_tests has their slow ones.
process_tests() { KBROKER_SKIP_SLOW_TESTS=1 "$go" test -short -count=1 -p 2 -parallel 3 -timeout 30m "$@"; }

# These packages take most of the race detector's time, so it checks them only in the nightly run. Whole brokers still
# meet it in internal/localcluster and internal/clusterlink.
raced_nightly='./(cluster|handlers|storage|internal/(broker|cli/native|console|testcontainers/shell))'
# The registry is tested through its REST API.
raced="$(concurrent_packages | grep -vxE "$raced_nightly" | paste -sd ' ' -) ./internal/registry/rest"

{
  # This compiles what the race detector's tests link, so that they can start at once.
  # shellcheck disable=SC2086 # a list of packages
  CGO_ENABLED=1 nice -n 19 "$go" list -race -export -deps -test $raced >/dev/null
  part "simulations and analyses" nice -n 19 "$go" test -short -p 1 -timeout 30m "$@"
} &
part "other systems and the public API" nice -n 19 "$make" --keep-going cross api APIFLAGS=-short VET_SYSTEMS= &
part "linters" nice -n 19 "$make" lint LINT_SHORT=1 &

part "real processes" process_tests ./compat-tests/{chaos,cluster,crash,scrub,program,testcontainers}
part "slow tests" slow_tests
part "race detector" "$make" race RACEFLAGS=-short RACED="$raced"
wait

# The linters have installed what these packages need. Two installations at a time would collide.
part "packages in sdk/" process_tests ./compat-tests/sdk

if [ -s "$failures" ]; then
  echo "These parts have failed:"
  sed 's/^/  /' "$failures"
  exit 1
fi
