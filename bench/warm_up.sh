#!/usr/bin/env bash
# Repeats a load until the brokers' CPU time for it has stopped falling. A JVM compiles a method only after thousands of calls, so its
# compiler can be idle long before it is warm. Other brokers get the load once.
#
# The repetitions are grouped into windows of 30 s, or of 20,000 requests if kperf reports that many sooner. The brokers are warm after a
# window that is less than 5% cheaper than the one halfway through the warm-up, if their compilers took less than 5% of its CPU time.
#
#   warm_up.sh PID,PID,... COMMAND...
#   KPERF_WARM_UP_SECONDS=1800          after this time, it fails. With 0, it accepts a cold JVM, to try a script quickly
set -euo pipefail
pids=${1//,/ }
shift
limit_seconds=${KPERF_WARM_UP_SECONDS:-1800}
window_seconds=30 window_requests=20000 percent=5

# ticks prints the CPU time of the processes, and that of their compiler threads.
ticks() {
  for pid in $pids; do
    sed 's/.*) /process /' "/proc/$pid/stat"
    sed -sn 's/.*(C[12] CompilerThre) /compiler /p' "/proc/$pid"/task/*/stat 2>/dev/null || true # a thread may exit meanwhile
  done | awk '{ sum[$1] += $13 + $14 } END { print sum["process"], sum["compiler"] + 0 }'
}

# window COMMAND... sets cost to the milliseconds of CPU time for one repetition, without the compilers, and sets compiler_percent.
window() {
  local end=$((SECONDS + window_seconds)) repetitions=0 requests=0 output process_before compiler_before process compiler
  read -r process_before compiler_before < <(ticks)
  while ((SECONDS < end && requests < window_requests)); do
    output=$("$@")
    repetitions=$((repetitions + 1))
    if [[ $output =~ \"requests\":([0-9]+) ]]; then requests=$((requests + BASH_REMATCH[1])); fi
  done

  read -r process compiler < <(ticks)
  process=$((process - process_before)) compiler=$((compiler - compiler_before))
  cost=$((10 * (process - compiler) / repetitions))
  compiler_percent=$((100 * compiler / (process + 1)))
}

"$@" >/dev/null # the first run creates the topics
read -r _ compiler < <(ticks)
((compiler > 0 && limit_seconds > 0)) || exit 0

window "$@"
costs=("$cost")
while true; do
  window "$@"
  costs+=("$cost")
  halfway=${costs[${#costs[@]} / 2 - 1]}
  if ((100 * cost > (100 - percent) * halfway && compiler_percent < percent)); then
    echo "warm after $SECONDS s; the milliseconds of CPU time were ${costs[*]} for: ${*:2}" >&2
    exit 0
  fi
  if ((SECONDS >= limit_seconds)); then
    echo "not warm after $SECONDS s; the milliseconds of CPU time were ${costs[*]}, and the compiler still takes" \
      "$compiler_percent%, for: ${*:2}" >&2
    echo "Raise KPERF_WARM_UP_SECONDS, or use a less busy machine." >&2
    exit 1
  fi
done
