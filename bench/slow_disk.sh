#!/usr/bin/env bash
# Measures how long clients wait for a slow disk (kperf waits), with --durability fsync. A wait is counted in syncs: its duration
# divided by the delay that each sync gets, which is 50 ms unless a case has its own. Each round has new brokers. Prints a line of
# JSON per measurement to bench/slow_disk.jsonl, and the medians at the end. It needs Linux and jq.
#
#   bench/slow_disk.sh              the built broker
#   KPERF_BASELINE=path             and another build
#   KPERF_KAFKA=1                   and Apache Kafka with flush.messages=1, in replay (Java and Maven are needed)
#   KPERF_ROUNDS=5                  rounds of each measurement (3)
#   KPERF_ONLY="offsets commit"     some of these:
#
#   threads      one broker's threads, after one record to each of 3,000 partitions
#   offsets      ListOffsets and a fetch that doesn't wait, for 100 partitions, beside a producer with acks=1
#   recovery     from the start after kill -9 until 300 partitions have their offsets
#   saturated    an offset commit beside a producer to 300 partitions, on a disk that completes one sync every 5 ms
#   commit       an offset commit beside a burst over 1,000 partitions, on three brokers
#   failover     from the kill of one of three brokers until each of 1,000 partitions has acknowledged a record
#   directories  a write whose follower is in a healthy directory, while syncs take 1 s in that broker's other directory
#   roll         one producer, when its 300 partitions reach segment.ms together, with syncs of 10 ms
#   rolls        the same on three brokers, whose followers roll too
#   election     a preferred election at 500 records a second, with an active segment of 1 GB that isn't cached
#   replay       the same without a recent producer snapshot
#   busy         the same election, on a partition that has had unsynced records at every checkpoint
#   restart      the start of one broker with such a partition, after kill -9
#
# The last four read at the speed of the disk under TMPDIR. To imitate a slower one, run the script in a cgroup that limits reads.
set -euo pipefail
cd "$(dirname "$0")/.."
out=${KPERF_OUT:-bench/slow_disk.jsonl}
only=${KPERF_ONLY:-threads offsets recovery saturated commit failover directories roll rolls election replay busy restart}
# shellcheck source=bench/brokers.sh
source bench/brokers.sh

# fresh NODES DELAY [FLAGS...] starts new brokers. Their syncs are quick until kperf has prepared its case.
fresh() {
  stop KILL
  delay=(-delay "$2" -while "$work/data/slow")
  sync_flags=("${delay[@]}" "${@:3}")
  use "$1" "${durability:-fsync}" slow
}

waits() { kperf waits "${delay[@]}" -case "$@"; }

recovery() {
  fresh 1 50ms
  waits burst -partitions 300 >/dev/null
  stop KILL
  local began
  began=$(date +%s%3N)
  start_kbroker fsync
  waits recovery -since "$began"
}

directories() {
  local kbroker_dirs=([3]="$work/data/3,$work/data/second")
  fresh 3 1s -under "$work/data/second"
  waits directories -partitions 300 -under "$work/data/second"
}

uncache() { find "$work/data" -path '*/kperf-waits-0/*' -type f -exec dd if={} iflag=nocache count=0 status=none ';' 2>/dev/null || true; }

# fill REPLICAS ACKS writes 1 GB in small batches.
fill() {
  kperf produce -topic kperf-waits -partitions 1 -replicas "$1" -size 1000 -batch 7 -records 1000000 -inflight 50 -acks "$2" >/dev/null
}

# elect [FLAGS...] repeats the election until it causes a truncation. The old leader must have a record that the new one lacks.
elect() {
  local result
  for _ in $(seq 8); do
    sync
    uncache
    result=$(waits election "$@")
    if grep -rqE --exclude-dir='*-[0-9]*' 'truncating follower log|Truncating to offset' "$work"/*.log "$work/data"; then
      jq --argjson stalls "$(cat "$work"/*.log | grep -c 'disk is stalled;')" '. + {$stalls}' <<<"$result"
      return
    fi
  done
  echo "no election has caused a truncation" >&2
  exit 1
}

# election INTERVAL BEFORE AFTER takes the seconds between kbroker's checkpoints, which write the producer snapshots, and how long
# to wait for a checkpoint before and after the segment is filled. The first one comes within 30 s, whatever the interval.
election() {
  local kbroker_flags=(--set=log.flush.{,start.}offset.checkpoint.interval.ms="${1}000") acks=-1
  if [ "$broker" = kafka ]; then # filling the segment would take minutes if each batch waited for a sync or the followers
    acks=1
    durability=os ORACLE_LOG=INFO fresh 3 50ms
    warm_up produce -replicas 3 -batch 1 -inflight 1 -records 10000
  else
    fresh 3 50ms
    sleep "$2"
  fi
  fill 3 "$acks"
  [ "$broker" != kafka ] || use 3 fsync slow
  sleep "$3"
  elect
}

# The load of the busy cases writes 5 MB between two checkpoints, and runs for more than two of them.
busy_load=(-lead 25s -size 1000)

# fill_busy NODES fills the segment while syncs are slow, so that no checkpoint finds the log without unsynced records.
fill_busy() {
  fresh "$1" 50ms
  touch "$work/data/slow"
  fill "$1" 1
}

busy_election() {
  local kbroker_flags=(--set=log.flush.{,start.}offset.checkpoint.interval.ms=10000) script=$$
  fill_busy 3
  (while sleep 1 && kill -0 "$script" && [ -e "$work/data/slow" ]; do uncache; done) 2>/dev/null &
  elect "${busy_load[@]}"
  rm "$work/data/slow"
  wait $!
}

busy_restart() {
  local kbroker_flags=(--set=log.flush.{,start.}offset.checkpoint.interval.ms=10000) began
  fill_busy 1
  waits crash "${busy_load[@]}" >/dev/null
  stop KILL
  sync
  uncache
  began=$(date +%s%3N)
  start_kbroker fsync
  waits recovery -since "$began"
}

measure() {
  case $1 in
    threads) fresh 1 50ms; waits burst -partitions 3000 ;;
    offsets) fresh 1 50ms; waits offsets -partitions 100 ;;
    saturated) fresh 1 5ms -serial; waits saturated -partitions 300 ;;
    commit | failover) fresh 3 50ms; waits "$1" -partitions 1000 ;;
    recovery) recovery ;;
    directories) directories ;;
    roll) fresh 1 10ms; waits roll -partitions 300 ;;
    rolls) fresh 3 10ms; waits roll -partitions 300 ;;
    election) election 10 0 11 ;;
    replay) election 3600 31 0 ;;
    busy) busy_election ;;
    restart) busy_restart ;;
    *) echo "unknown case $1" >&2; exit 2 ;;
  esac
}

for what in $only; do
  for _ in $(rounds); do
    for broker in kbroker ${KPERF_BASELINE:+baseline} ${KPERF_KAFKA:+kafka}; do
      [ "$broker" != kafka ] || [ "$what" = replay ] || continue
      rm -f "$work"/*.log
      measure "$what" >"$work/result" # a pipe's subshell would lose the brokers' process IDs
      record "$what" <"$work/result"
    done
  done
done
echo
jq -rs -f bench/medians.jq "$out"
