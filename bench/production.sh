#!/usr/bin/env bash
# Measures ordinary workloads at a fixed offered rate (kperf steady), with production's defaults and with --durability os. Prints a
# line of JSON per measurement to bench/production.jsonl, and the medians at the end. It needs Linux, jq and kcat.
#
#   bench/production.sh                 the built broker
#   KPERF_BASELINE=path                 and another build
#   KPERF_KAFKA=1                       and a warm Apache Kafka (Java and Maven are needed). Its fsync is flush.messages=1
#   KPERF_ROUNDS=5 KPERF_SECONDS=30     rounds of each measurement (3), and their duration (10)
#   KPERF_ONLY="keyed kcat"             some of these:
#
#   keyed      one broker; 50 producers send 2,000 keyed records of 1 KB a second to 300 partitions, and a group of 10 follows
#   slow       the same, with syncs that block for 2 ms more, as on a cloud disk
#   backlog    the same at twice the rate, which shows whether syncs stall requests. Kafka is already behind in slow
#   disk       the syncs, disk writes and latency of the keyed load with fsync, on the disk under TMPDIR: at 300 and 2,000 records a
#              second, and with records of 10 KB
#   saturated  the keyed load's latency on a disk that completes one sync every millisecond
#   kcat       two consumers without fetch sessions follow 100 records a second in 1,000 partitions
#   deletion   one producer sends 500 records a second to a partition whose 1 GiB segment expires
#   cluster    the keyed load at half the rate, on three brokers with a cluster key. Kafka doesn't encrypt
#   large      300 batches of 100 KB a second on those brokers
#   cloud      the keyed load at a quarter of the rate on those brokers, with slow syncs
#   distance   the load of cluster, with a round trip of 2 ms between the brokers. Kafka has one replica fetcher, and then four
#   reread     the CPU of fetches before and after a restart of those brokers
#   failover   one of those brokers is killed or stopped, with slow syncs. Each has its production default: only kbroker syncs
set -euo pipefail
cd "$(dirname "$0")/.."
out=${KPERF_OUT:-bench/production.jsonl}
only=" ${KPERF_ONLY:-keyed slow backlog disk saturated kcat deletion cluster large cloud distance reread failover} "
# shellcheck source=bench/brokers.sh
source bench/brokers.sh
wanted() { [[ $only == *" $1 "* ]]; }

# steady WHAT FLAGS... measures a load on warm brokers.
steady() {
  local load=(steady -replicas "$nodes" -seconds "${KPERF_SECONDS:-10}" "${@:2}")
  warm_up "${load[@]}"
  for _ in $(rounds); do
    sync
    kperf "${load[@]}" | record "$1"
  done
}

one_broker() {
  local round
  if wanted keyed; then
    use 1 os
    steady "keyed, os"
    use 1 fsync
    steady "keyed, fsync"
  fi
  if wanted kcat; then
    use 1 os
    steady "kcat, os" -topic idle -partitions 1000 -producers 1 -rate 100 -members 0 -kcats 2
  fi
  if wanted deletion; then
    local load=(steady -partitions 1 -producers 1 -rate 500 -members 0)
    use 1 os
    warm_up "${load[@]}" -topic unexpiring
    for round in $(rounds); do
      kperf produce -topic "expiring$round" -partitions 1 -size 1000 -records 1100000 >/dev/null
      sync
      kperf "${load[@]}" -topic "expiring$round" -expire | record "deletion, os"
    done
  fi
  if wanted slow; then
    use 1 os slow
    steady "slow syncs, os"
    use 1 fsync slow
    steady "slow syncs, fsync"
    steady "slow syncs, fsync, acks=1" -acks 1
  fi
  if wanted backlog && [ "$broker" != kafka ]; then
    use 1 fsync slow
    steady "slow syncs, fsync, twice the rate" -rate 4000
  fi
}

# disk_operations needs kbroker's count of its syncs.
disk_operations() {
  if wanted disk; then
    local counters=(-metrics "http://127.0.0.1:$((base + 31))/metrics" -disk-stat "/sys/dev/block/$(findmnt -nro MAJ:MIN -T "$work")/stat")
    use 1 fsync
    kperf steady -rate 300 -seconds 45 >/dev/null # a partition is padded after 32 syncs within a minute
    steady "disk operations, 300 a second" "${counters[@]}" -rate 300
    steady "disk operations, fsync" "${counters[@]}"
    steady "disk operations, 10 KB" "${counters[@]}" -size 10000
  fi
  if wanted saturated; then
    local sync_flags=(-serial -delay 1ms)
    use 1 fsync slow
    steady "saturated disk, fsync" -metrics "http://127.0.0.1:$((base + 31))/metrics"
  fi
}

three_brokers() {
  if wanted cluster; then
    use 3 os
    steady "cluster, os" -rate 1000
    use 3 fsync
    steady "cluster, fsync" -rate 1000
  fi
  if wanted large; then
    use 3 os
    steady "large, os" -topic large -partitions 6 -producers 4 -rate 300 -size 100000 -members 0
  fi
  if wanted cloud; then
    use 3 fsync slow
    steady "cluster, slow syncs, fsync" -rate 500
  fi
  if wanted distance; then
    use 3 os distance
    steady "distance, os" -rate 1000
    if [ "$broker" = kafka ]; then
      configure_kafka num.replica.fetchers=2 # one change can at most double them
      configure_kafka num.replica.fetchers=4
      steady "distance, os, four fetchers" -rate 1000
    fi
  fi
}

reread() {
  use 3 os
  kperf produce -replicas 3 -size 1000 -records 500000 >/dev/null
  sync
  for _ in $(rounds); do kperf fetch | record "reread, before a restart"; done
  stop TERM
  start_kbroker os
  sleep 10 # leadership returns to the preferred replicas
  kperf fetch | record "reread, first reader"
  for _ in $(rounds); do kperf fetch | record "reread, later readers"; done
}

failover() {
  local signal durability=fsync watch=6s
  [ "$broker" != kafka ] || durability=os watch=20s
  for signal in KILL TERM; do
    for _ in $(rounds); do
      stop KILL
      use 3 "$durability" slow
      warm_up produce -replicas 3 -batch 1 -inflight 1 -records 10000
      "$work/kperf" failover -brokers "$seed" -nodes "1=${pids[0]},2=${pids[1]},3=${pids[2]}" -signal "$signal" -watch "$watch" |
        record "failover, $signal"
    done
  done
}

for broker in kbroker ${KPERF_BASELINE:+baseline} ${KPERF_KAFKA:+kafka}; do
  one_broker
  [ "$broker" = kafka ] || disk_operations
  three_brokers
  if wanted reread && [ "$broker" != kafka ]; then reread; fi
  if wanted failover; then failover; fi
  stop KILL
done
echo
jq -rs -f bench/medians.jq "$out"
