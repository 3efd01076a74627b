#!/usr/bin/env bash
# Three brokers as processes on this machine's loopback: `packaging/cluster.sh up` starts those that don't run and says where clients connect, `down` stops
# them. Data, logs and process ids are in ./kbroker-cluster (KBROKER_CLUSTER_DIR); what is there goes on where it was. `make cluster` and `make cluster-down` call this.
set -euo pipefail
cd "$(dirname "$0")/.."
bin=${KBROKER_BIN:-$PWD/bin/kbroker}
dir=${KBROKER_CLUSTER_DIR:-./kbroker-cluster}
nodes=(1 2 3)
limit=60 # seconds that a start or a stop may take

# Broker n has kafka 9092, 9192, 9292; internal 9093, 9193, 9293; gossip 7946, 8046, 8146; HTTP 9644, 9744, 9844.
port() { echo $(($1 + ($2 - 1) * 100)); }
http() { echo "127.0.0.1:$(port 9644 "$1")"; }

each() { # each FORMAT-FUNCTION: its words for all nodes, with commas
	local all=() n
	for n in "${nodes[@]}"; do all+=("$("$1" "$n")"); done
	local IFS=,
	echo "${all[*]}"
}
kafka_address() { echo "localhost:$(port 9092 "$1")"; }
gossip_address() { echo "127.0.0.1:$(port 7946 "$1")"; }

# running N: its process id, if its process is there and is ours.
running() {
	local pid
	pid=$(cat "$dir/$1.pid" 2>/dev/null) || return 1
	[[ $(ps -o args= -p "$pid" 2>/dev/null) == *"--data-dir $dir/$1 "* ]] || return 1
	echo "$pid"
}

# all_run ends the script if one of them has ended. It comes before each look at their health: at a port that one couldn't have another broker may answer.
all_run() {
	local n
	for n in "${nodes[@]}"; do kill -0 "$(cat "$dir/$n.pid")" 2>/dev/null || give_up "$n" "has ended"; done
}
give_up() { # N WHY
	echo "broker $1 $2; the end of $dir/$1.log:" >&2
	tail -n 5 "$dir/$1.log" >&2
	echo "make cluster-down stops the others" >&2
	exit 1
}

up() {
	[[ -x $bin ]] || { echo "there is no $bin: make build makes it" >&2; exit 1; }
	mkdir -p "$dir"
	local n pid
	for n in "${nodes[@]}"; do
		if pid=$(running "$n"); then
			echo "broker $n runs already, as process $pid"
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
	echo "see how it is: $bin cluster status --http $(http 1); logs: $dir/N.log; stop it: make cluster-down"
}

# down stops all at once: a cluster that ends as a whole hands nothing over.
down() {
	local n pid end
	for n in "${nodes[@]}"; do
		if pid=$(running "$n"); then kill -TERM "$pid"; fi
	done
	end=$((SECONDS + limit))
	for n in "${nodes[@]}"; do
		[[ -e $dir/$n.pid ]] || continue
		while running "$n" >/dev/null; do
			((SECONDS <= end)) || { echo "broker $n (process $(cat "$dir/$n.pid")) doesn't stop; see $dir/$n.log" >&2; exit 1; }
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
