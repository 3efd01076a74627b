# shellcheck shell=bash
# Starts and stops the brokers of production.sh and slow_disk.sh. They set out, the file for the results, and source this file.
work=$(mktemp -d)
base=${KPERF_PORT:-27300} # a multiple of 10
seed=127.0.0.1:$((base + 1))
declare -A binaries=([kbroker]=${KBROKER_BIN:-bin/kbroker} [baseline]=${KPERF_BASELINE:-})
[ -x "${binaries[kbroker]}" ] || make build
go build -o "$work/kperf" ./bench/kperf
: >"${out:?}"

# These describe the running brokers. setting is empty, slow or distance.
broker='' nodes=1 setting='' pids=() proxy=()
# Further flags of kperf slow-syncs and of kbroker, and the data directories of the nodes that have several.
sync_flags=() kbroker_flags=() kbroker_dirs=()
stop() { # SIGNAL
  local pid
  for pid in "${pids[@]}" "${proxy[@]}"; do kill "-$1" "$pid" 2>/dev/null || true; done
  for pid in "${pids[@]}" "${proxy[@]}"; do
    while grep -qs '^State:\s*[^Z]\s' "/proc/$pid"/task/*/status; do sleep 0.1; done
  done
  pids=() proxy=()
}
trap 'stop KILL; rm -rf "$work"' EXIT
pid_list() { tr ' ' , <<<"${pids[*]}"; }

# launch COMMAND... replaces the shell with a command, whose syncs are delayed if the setting is slow.
launch() {
  [ "$setting" = slow ] || exec "$@"
  exec "$work/kperf" slow-syncs "${sync_flags[@]}" "$@"
}

start_kbroker() { # DURABILITY
  local n host=127.0.0.1 cluster=()
  [ "$setting" != distance ] || host=127.0.0.2
  for n in $(seq "$nodes"); do
    [ "$nodes" = 1 ] || cluster=(--node-id "$n" --bootstrap-expect 3 --cluster-key only-for-this-benchmark
      --internal "127.0.0.1:$((base + 10 + n))" --gossip "127.0.0.1:$((base + 20 + n))" --cluster-advertise "$host"
      --join "$host:$((base + 21)),$host:$((base + 22)),$host:$((base + 23))")
    launch "${binaries[$broker]}" --listen "127.0.0.1:$((base + n))" --advertise "127.0.0.1:$((base + n))" \
      --http "127.0.0.1:$((base + 30 + n))" --data-dir "${kbroker_dirs[n]:-$work/data/$n}" --durability "$1" --control off \
      --set log.retention.check.interval.ms=1000 "${cluster[@]}" "${kbroker_flags[@]}" >"$work/$n.log" 2>&1 &
    pids+=($!)
    disown
  done
  for n in $(seq "$nodes"); do
    for _ in $(seq 600); do
      "${binaries[$broker]}" healthcheck --http "127.0.0.1:$((base + 30 + n))" >/dev/null 2>&1 && continue 2
      sleep 0.1
    done
    echo "broker $n isn't ready after a minute: $(tail -n 5 "$work/$n.log")" >&2
    exit 1
  done
}

start_kafka() {
  local ports=$((base / 10))
  printf '%s\n' log.retention.check.interval.ms=1000 log.initial.task.delay.ms=0 >"$work/data/extra.properties"
  [ "$setting" != distance ] || cat >>"$work/data/extra.properties" <<PROPERTIES
listeners=PLAINTEXT://127.0.0.1:$ports@NODE@,PEERS://127.0.0.1:$((ports + 1))@NODE@,CONTROLLER://127.0.0.1:$((ports + 100))@NODE@
advertised.listeners=PLAINTEXT://127.0.0.1:$ports@NODE@,PEERS://127.0.0.2:$((ports + 1))@NODE@
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,PEERS:PLAINTEXT,CONTROLLER:PLAINTEXT
inter.broker.listener.name=PEERS
PROPERTIES
  # A compiler thread that exits would leave its CPU time in the process's total, where it counts as the broker's work.
  local -x JDK_JAVA_OPTIONS="${JDK_JAVA_OPTIONS:-} -XX:-UseDynamicNumberOfCompilerThreads"
  (launch compat-tests/kafka.sh start "$work/data" "$nodes" $((base + 1))) >"$work/kafka.log" 2>&1
  mapfile -t pids < <(cat "$work"/data/node*.pid)
}

configure_kafka() { # NAME=VALUE
  ORACLE_LOG=WARN compat-tests/kafka.sh tool kafka-configs --bootstrap-server "$seed" --alter --entity-type brokers --entity-default \
    --add-config "$1" >/dev/null
}

# use NODES DURABILITY [SETTING] provides new brokers. Kafka keeps running if only the durability changes, so that it stays warm.
use() {
  if [ "$broker" != kafka ] || [ "${#pids[@]} $setting" != "$1 ${3:-}" ]; then
    stop KILL
    rm -rf "$work/data" && mkdir "$work/data"
    nodes=$1 setting=${3:-}
    if [ "$setting" = distance ]; then
      local port fronts=()
      for port in {1,2}{1,2,3}; do fronts+=("127.0.0.2:$((base + port))=127.0.0.1:$((base + port))"); done
      "$work/kperf" delay "${fronts[@]}" &
      proxy=($!)
      disown
    fi
    if [ "$broker" = kafka ]; then start_kafka; else start_kbroker "$2"; fi
  fi
  local -A flush_messages=([fsync]=1 [os]=9223372036854775807)
  [ "$broker" != kafka ] || configure_kafka "log.flush.interval.messages=${flush_messages[$2]}"
}

kperf() { "$work/kperf" "$1" -brokers "$seed" -pid "$(pid_list)" "${@:2}"; }
warm_up() { bench/warm_up.sh "$(pid_list)" "$work/kperf" "$1" -brokers "$seed" "${@:2}"; } # LOAD FLAGS...
record() { jq -c --arg broker "$broker" --arg what "$1" '{$broker, $what} + .' | tee -a "$out"; }
rounds() { seq "${KPERF_ROUNDS:-3}"; }
