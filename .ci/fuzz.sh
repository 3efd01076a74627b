#!/usr/bin/env bash
# Runs every fuzz target below the current directory, and names those that have failed.
#
#   .ci/fuzz.sh TIME    how long each target runs, in the form of go test's -fuzztime
set -uo pipefail
output=$(mktemp)
trap 'rm -f "$output"' EXIT

# Before Go 1.27, a race in the fuzzer sometimes reports the end of -fuzztime as a failure. Any other error takes that
# one's place, and a target's own messages start with a file name.
only_time_has_ended() {
  grep -qx '    context deadline exceeded' "$output" && ! grep -q 'Failing input written' "$output"
}

targets=0
failed=
for file in $(grep -rl --include='*_test.go' '^func Fuzz' . | sort); do
  package=$(dirname "$file")
  for target in $(grep -oE '^func Fuzz[A-Za-z0-9_]+' "$file" | cut -c6-); do
    echo "== $package $target"
    targets=$((targets + 1))
    if "${GO:-go}" test "$package" -run '^$' -fuzz "^$target\$" -fuzztime "$1" -fuzzminimizetime 1x | tee "$output"; then
      continue
    elif only_time_has_ended; then
      echo "$target has passed: that deadline was the end of its time"
    else
      failed+="  $package $target"$'\n'
    fi
  done
done

if [ $targets = 0 ]; then
  echo "There is no fuzz target below $PWD. Run this script in the repository's root" >&2
  exit 1
fi
if [ -n "$failed" ]; then
  printf 'These targets have failed:\n%s' "$failed"
  exit 1
fi
