#!/usr/bin/env bash
# Measures tiered storage against an S3 server that adds 100 ms to each request, and prints one line of JSON: the rate
# of a consumer of old records beside four parallel GETs, its first record, producers' p99 with and without it, PUTs per
# GiB, and the broker's memory with 1 GiB and with 10 GiB in the tier. It needs that much free disk space, and chrt.
# While the producers' latency is measured, the store and the consumer run at idle priority, because in production they
# are on other machines; bench/kperf/tiered_producers.go has the method. ack_p99_ratio_to_four_gets compares the
# producers' p99 beside the consumer with their p99 beside four plain GETs; the goal is at most 1.3.
#
# Further lines give what a store charges three brokers for. Those brokers run in virtual time on a store in memory.
#
#   KPERF_TIERED_MIB=256,1024 bench/tiered.sh      other sizes
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
go build -o "$work/kperf" ./bench/kperf
[ -x bin/kbroker ] || make build
"$work/kperf" tiered -brokers "127.0.0.1:${KPERF_PORT:-29596}" -dir "$work" -mib "${KPERF_TIERED_MIB:-1024,10240}" bin/kbroker
go test ./internal/sim/tiering -count=1 -v -run TestBill | sed -n 's/.* bill: //p'
