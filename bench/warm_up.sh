#!/usr/bin/env bash
# Repeats a load until the brokers are warm. A JVM compiles the code that runs often, and that work would be charged to the first
# measurements. It counts as warm when its compiler threads take less than 5% of its CPU time during the load. Other brokers have no
# such threads, and get the load once. It prints the output of the last repetition, which is a measurement of warm brokers.
#
#   warm_up.sh PID,PID,... COMMAND...
#   KPERF_WARM_UP_SECONDS=300           after this time, it fails
#   KPERF_WARM_UP_PERCENT=100           accepts a cold JVM, to try a script quickly
set -euo pipefail
pids=${1//,/ }
shift
limit_seconds=${KPERF_WARM_UP_SECONDS:-300}
limit_percent=${KPERF_WARM_UP_PERCENT:-5}

# ticks prints the CPU time of the processes, and that of their compiler threads.
ticks() {
  for pid in $pids; do
    sed 's/.*) /process /' "/proc/$pid/stat"
    sed -sn 's/.*(C[12] CompilerThre) /compiler /p' "/proc/$pid"/task/*/stat 2>/dev/null || true # a thread may exit meanwhile
  done | awk '{ sum[$1] += $13 + $14 } END { print sum["process"], sum["compiler"] + 0 }'
}

while true; do
  read -r process_before compiler_before < <(ticks)
  output=$("$@")
  read -r process compiler < <(ticks)
  percent=$((100 * (compiler - compiler_before) / (process - process_before + 1)))
  if [ "$percent" -lt "$limit_percent" ]; then
    echo "$output"
    exit 0
  fi
  if [ "$SECONDS" -ge "$limit_seconds" ]; then
    echo "not warm after $SECONDS s: the compiler still takes $percent% of the CPU time of: ${*:2}" >&2
    echo "Raise KPERF_WARM_UP_SECONDS, or use a less busy machine." >&2
    exit 1
  fi
done
