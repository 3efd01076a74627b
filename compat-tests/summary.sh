#!/usr/bin/env bash
# Reads the output of go test. Prints the failures, a line of progress every 15 seconds, and the totals.
set -u
interval=15 passed=0 failed=0 line=
due=$interval
while :; do
  IFS= read -r -t 1 part
  status=$? # above 128 after a timeout, which may leave half a line
  line+=$part
  if ((status == 0)); then
    case $line in
      'ok  '*) passed=$((passed + 1)) ;;
      '?'*) ;;
      *) printf '%s\n' "$line" ;;
    esac
    [[ $line != FAIL$'\t'* ]] || failed=$((failed + 1))
    line=
  elif ((status <= 128)); then
    break
  fi
  if ((SECONDS >= due)); then
    echo "compiling and testing for $SECONDS s: $passed packages passed, $failed failed"
    due=$((SECONDS + interval))
  fi
done
[ -z "$line" ] || printf '%s\n' "$line"
echo "packages: $passed passed, $failed failed"
