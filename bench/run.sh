#!/usr/bin/env bash
# Measures the built broker with kperf, beside the floor (a server that stores and does nothing else) and beside peers that are running
# already, all in one run: figures of different runs on a busy machine can't be compared. Prints a line of JSON per measurement to
# bench/results.jsonl and a table at the end.
#
#   bench/run.sh                                       kbroker and the floor
#   KPERF_PEERS="kfake=127.0.0.1:29092=PID" bench/run.sh   and peers, name=address=process id, separated by spaces
#   KPERF_ROUNDS=5                                     rounds; the table shows medians
#   KPERF_TXNS=300                                     transactions of each kind and round
#   KPERF_ONLY="codecs txn"                            some of: memory start produce fetch codecs latency admin txn group conns scale
#   KPERF_PERCENT=10                                   smaller loads
#   KBROKER_BIN=path KPERF_BASELINE=path               another build, and an earlier one to measure beside it
#   KPERF_START="kfake -port {port} -data {dir}"       a peer's command, to measure its start
#   KPERF_OVER=baseline                                the table's ratios are to this broker instead of the floor
#
# The produce loads use four connections with five requests in flight on each. The codecs get batches of 1,000 keyed JSON events, 255 KB
# before compression. The hot fetch reads the same megabyte again and again. `scale` writes a record to each partition and restarts the
# broker; then it writes 1 GB to one more partition, and kills the broker.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
out=${KPERF_OUT:-bench/results.jsonl}
rounds=${KPERF_ROUNDS:-3}
: > "$out"
go build -o "$work/kperf" ./bench/kperf
declare -A builds=([kbroker]=${KBROKER_BIN:-bin/kbroker})
[ -x "${builds[kbroker]}" ] || make build
[ -z "${KPERF_BASELINE:-}" ] || builds[baseline]=$KPERF_BASELINE
# Resident memory depends on how a binary's pages entered the page cache, so each build runs from a new copy.
mkdir "$work/bin"
for build in "${!builds[@]}"; do cp "${builds[$build]}" "$work/bin/$build"; builds[$build]=$work/bin/$build; done
percent=${KPERF_PERCENT:-100}
wanted() { [[ " ${KPERF_ONLY:-$1} " == *" $1 "* ]]; }
port=${KPERF_PORT:-29592} floor_port=$((${KPERF_PORT:-29592} + 1))
read -ra peers <<< "${KPERF_PEERS:-}"
# alone PID: pauses the other peers, because an idle JVM takes CPU, too. A peer that resumes gets time to recover from the pause.
alone() {
  local p pid waits=
  for p in "${peers[@]}"; do
    pid=${p##*=}
    if [ "$1" != all ] && [ "$1" != "$pid" ]; then kill -STOP "$pid"; continue; fi
    if [[ $(ps -o state= -p "$pid") == T* ]]; then kill -CONT "$pid"; waits=1; fi
  done
  [ -z "$waits" ] || [ "$1" = all ] || sleep 3
}
pids=()
cleanup() { alone all; kill "${pids[@]}" 2>/dev/null || true; wait 2>/dev/null || true; rm -rf "$work"; }
trap cleanup EXIT

up() { for _ in $(seq 500); do (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null && return; sleep 0.02; done; echo "nothing listens on $1" >&2; exit 1; }
command_of() { command=("${builds[$1]}" --listen "127.0.0.1:$2" --http off --data-dir "$3" --log-level warn); } # BUILD PORT DIR
ours=()
start_ours() { command_of "$1" "$2" "$work/$1"; "${command[@]}" & pids+=($!); ours+=("$1=127.0.0.1:$2=$!"); up "$2"; }
start_floor() { mkdir -p "$work/floor"; TMPDIR=$work "$work/kperf" floor -listen "127.0.0.1:$floor_port" -dir "$work/floor" 2>/dev/null & floor=$!; pids+=("$floor"); up "$floor_port"; }
# measure NAME WHAT ARGS...: one JSON line with the name and what it is
measure() {
  local name=$1 what=$2 line; shift 2
  # The writeback of an earlier load must not compete with this one.
  [ "$1" = start ] || sync
  [ "$1" != produce ] || bench/warm_memory.sh "$work" $((15 * percent))
  # A virtual machine may drop cached pages after a minute without use, and a fetch would then measure the disk.
  [ "$1" != fetch ] || "$work/kperf" "$@" >/dev/null || true
  line=$("$work/kperf" "$@") || { echo "$name $what failed" >&2; return 0; }
  echo "{\"broker\":\"$name\",\"what\":\"$what\",${line#\{}" >> "$out"
}

real() { # WHAT CMD ARGS...: the same load on every broker, one after the other
  local what=$1 cmd=$2; shift 2
  for p in "${ours[@]}" "${peers[@]}"; do
    IFS='=' read -r name addr pid <<< "$p"
    if [ -n "$warming_up" ]; then
      bench/warm_up.sh "$pid" "$work/kperf" "$cmd" -brokers "$addr" "$@" ||
        echo "$name isn't warm for $what; don't use that result" >&2
      continue
    fi
    alone "$pid"
    measure "$name" "$what" "$cmd" -brokers "$addr" ${with_pid:+-pid "$pid"} "$@"
  done
}
each() { # WHAT CMD ARGS...: the same, and on the floor
  if [ -z "$warming_up" ]; then
    alone "$floor"
    measure floor "$1" "$2" -brokers "127.0.0.1:$floor_port" -pid "$floor" "${direct[@]}" "${@:3}"
  fi
  real "$@"
}
starts() {
  local at=$((port + 2)) peer=${KPERF_START:-}
  for build in "${!builds[@]}"; do
    command_of "$build" $at memory:
    measure "$build" "start memory:" start -brokers "127.0.0.1:$at" -settle 100ms -- "${command[@]}"
    command_of "$build" $at "$(mktemp -u -p "$work")"
    measure "$build" "start disk" start -brokers "127.0.0.1:$at" -settle 100ms -- "${command[@]}"
  done
  [ -n "$peer" ] || return 0
  peer=${peer//'{port}'/$at}
  read -ra command <<< "${peer//'{dir}'/$(mktemp -u -p "$work")}"
  measure "${command[0]##*/}" "start disk" start -brokers "127.0.0.1:$at" -settle 100ms -- "${command[@]}"
}
codecs=(none gzip snappy lz4 zstd)
json() { each "produce JSON, $1" produce -topic json -json "$1" -batch 1000 -records $((10000 * percent)); }

if wanted memory; then
  KBROKER_BIN=${builds[kbroker]} bench/memory.sh >> "$out"
  [ -z "${KPERF_BASELINE:-}" ] || KPERF_PEERS='' KBROKER_BIN=${builds[baseline]} bench/memory.sh | sed 's/"kbroker"/"baseline"/' >> "$out"
fi
alone none
if wanted start; then for _ in $(seq $((7 * rounds))); do starts; done; fi
start_ours kbroker "$port"
[ -z "${KPERF_BASELINE:-}" ] || start_ours baseline $((port + 4))
start_floor
sleep 1
with_pid=1 warming_up=
if wanted fetch; then
  # The hot fetch reads the first topic that a new broker receives, as a user's first try does.
  out=/dev/null real "first topic" produce -topic first -batch 100 -records $((10000 * percent))
  # The other topics grow during the warm-up, which takes longer for some brokers.
  out=/dev/null real "whole topic" produce -topic whole -batch 100 -records $((200000 * percent))
fi
round() {
  direct=(-direct)
  if wanted produce; then
    each "produce 1 KB" produce -topic p1 -batch 10 -records $((10000 * percent))
    each "produce 10 KB" produce -topic p10 -batch 100 -records $((50000 * percent))
    each "produce 100 KB" produce -topic p100 -batch 1000 -records $((100000 * percent))
  fi
  if wanted codecs; then for codec in "${codecs[@]}"; do json "$codec"; done; fi
  if wanted fetch; then
    direct=(-direct 4)
    each "hot fetch" fetch -topic first -requests $((10 * percent))
    real "fetch to the end" fetch -topic whole
  fi
  if wanted latency; then real latency latency -topic lat -rate 1000 -seconds 5; fi
  if wanted admin; then real "create topic" admin -topics 50; fi
  if wanted txn; then real transactions txn -n "${KPERF_TXNS:-1000}"; fi
  if wanted group; then with_pid='' real "group of 10" group -members 10; fi
}
# The first round doesn't count: Java compiles what runs often, and the dev profile examines the first records.
alone all
warming_up=1 round
for _ in $(seq "$rounds"); do
  ours=("${ours[@]:1}" "${ours[0]}") # the builds take turns to go first
  round
done
if wanted conns; then real "idle connections" conns -n $((80 * percent)); fi
for build in "${!builds[@]}"; do
  for n in $((50 * percent)) $((100 * percent)); do
    wanted scale || break
    command_of "$build" $((port + 3)) "$work/scale"
    measure "$build" "$n partitions" scale -partitions $n -kill-mb $((n == 50 * percent ? 1024 * percent / 100 : 0)) \
      -brokers "127.0.0.1:$((port + 3))" -- "${command[@]}"
    rm -rf "$work/scale"
  done
  wc -c < "${builds[$build]}" | awk -v name="$build" '{printf "{\"broker\":\"%s\",\"what\":\"binary\",\"binary_mb\":%.1f}\n", name, $1/1048576}' >> "$out"
done
go run ./bench/table "$out" "${KPERF_OVER:-floor}"
