#!/usr/bin/env bash
# Runs tests on a build whose nodes apply metadata up to 200 ms late, at random, as they may on a busy machine. That
# finds tests which expect every broker to know of a change as soon as one has responded.
#
#   compat-tests/late_metadata.sh [FLAGS OF go test] PACKAGE...
set -euo pipefail
cd "$(dirname "$0")/.."
go=${GO:-go}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

loop='for i, item := range items {'
if [ "$(grep -cF "$loop" cluster/apply_queue.go)" != 1 ]; then
  echo "cluster/apply_queue.go doesn't have exactly one line '$loop'. Adapt $0 to it." >&2
  exit 1
fi
sed "s/$loop/delayChanges(stop, items); &/" cluster/apply_queue.go >"$work/apply_queue.go"

cat >"$work/delay.go" <<'EOF'
package cluster

import (
	"math/rand/v2"
	"time"

	"github.com/kbroker/kbroker/cluster/quorum"
)

// delayChanges delays all queued changes together, so that the lag doesn't grow with their number.
func delayChanges(stop <-chan struct{}, items []quorum.Committed) {
	if len(items) == 0 || items[0].Image.NumBrokers() < 2 {
		return
	}
	select {
	case <-time.After([]time.Duration{0, 0, 80, 200}[rand.IntN(4)] * time.Millisecond):
	case <-stop:
	}
}
EOF
cat >"$work/overlay.json" <<EOF
{"Replace": {"cluster/apply_queue.go": "$work/apply_queue.go", "cluster/delay_changes.go": "$work/delay.go"}}
EOF

"$go" build -overlay "$work/overlay.json" -ldflags '-s -w' -o "$work/kbroker" ./cmd/kbroker
KBROKER_BIN="$work/kbroker" "$go" test -overlay "$work/overlay.json" -count=1 "$@"
