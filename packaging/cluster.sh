#!/usr/bin/env bash
# Runs three brokers as local processes on loopback. `make cluster` and `make cluster-down` call this script.
#   packaging/cluster.sh up     starts the brokers that aren't running, and prints the bootstrap servers
#   packaging/cluster.sh down   stops them
# Data, logs and PID files are in ./kbroker-cluster (KBROKER_CLUSTER_DIR). Existing data is reused.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${KBROKER_BIN:-$PWD/bin/kbroker}
dir=${KBROKER_CLUSTER_DIR:-./kbroker-cluster}
nodes=(1 2 3)
limit=60 # timeout for startup and shutdown, in seconds

# Ports of brokers 1 to 3: Kafka 9092, 9192, 9292; internal 9093, 9193, 9293; gossip 7946, 8046, 8146; HTTP 9644, 9744, 9844.
port() { echo $(($1 + ($2 - 1) * 100)); }
http() { echo "127.0.0.1:$(port 9644 "$1")"; }

each() { # each FUNCTION: prints the function's output for every node, separated by commas
	local all=() n
	for n in "${nodes[@]}"; do all+=("$("$1" "$n")"); done
	local IFS=,
	echo "${all[*]}"
}
kafka_address() { echo "localhost:$(port 9092 "$1")"; }
gossip_address() { echo "127.0.0.1:$(port 7946 "$1")"; }

# running N: prints the PID of broker N if it is running and was started by this script.
running() {
	local pid
	pid=$(cat "$dir/$1.pid" 2>/dev/null) || return 1
	[[ $(ps -o args= -p "$pid" 2>/dev/null) == *"--data-dir $dir/$1 "* ]] || return 1
	echo "$pid"
}

# all_run exits the script if a broker has exited. It runs before each health check, because a broker may have failed to
# bind its port, and an unrelated broker on that port would pass the check.
all_run() {
	local n
	for n in "${nodes[@]}"; do kill -0 "$(cat "$dir/$n.pid")" 2>/dev/null || give_up "$n" "has exited"; done
}
give_up() { # N WHY
	echo "broker $1 $2; last lines of $dir/$1.log:" >&2
	tail -n 5 "$dir/$1.log" >&2
	echo "Run make cluster-down to stop the other brokers" >&2
	exit 1
}

up() {
	[[ -x $bin ]] || { echo "$bin does not exist. Run make build first" >&2; exit 1; }
	mkdir -p "$dir"
	local n pid
	for n in "${nodes[@]}"; do
		if pid=$(running "$n"); then
			echo "broker $n is already running (PID $pid)"
			continue
		fi
		nohup "$bin" --node-id "$n" --data-dir "$dir/$n" --listen "$(kafka_address "$n")" --http "$(http "$n")" \
			--internal "127.0.0.1:$(port 9093 "$n")" --gossip "$(gossip_address "$n")" --join "$(each gossip_address)" --bootstrap-expect "${#nodes[@]}" \
			>>"$dir/$n.log" 2>&1 </dev/null &
		echo $! >"$dir/$n.pid"
	done
	local end=$((SECONDS + limit))
	for n in "${nodes[@]}"; do
		until all_run && "$bin" healthcheck --http "$(http "$n")" 2>/dev/null; do
			((SECONDS <= end)) || give_up "$n" "isn't ready after $limit s"
			sleep 0.1
		done
	done
	all_run
	echo "bootstrap.servers=$(each kafka_address)"
	echo "status: $bin cluster status --http $(http 1); logs: $dir/N.log; to stop: make cluster-down"
}

# down stops all brokers at the same time, so that none waits to transfer leadership.
down() {
	local n pid end
	for n in "${nodes[@]}"; do
		if pid=$(running "$n"); then kill -TERM "$pid"; fi
	done
	end=$((SECONDS + limit))
	for n in "${nodes[@]}"; do
		[[ -e $dir/$n.pid ]] || continue
		while running "$n" >/dev/null; do
			((SECONDS <= end)) || { echo "broker $n (PID $(cat "$dir/$n.pid")) did not stop; see $dir/$n.log" >&2; exit 1; }
			sleep 0.05
		done
		rm -f "$dir/$n.pid"
		echo "broker $n has stopped"
	done
}

case ${1:-} in
up) up ;;
down) down ;;
*) echo "usage: $0 up|down" >&2; exit 2 ;;
esac
