package cluster

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/objectstore/storetest"
)

// Local retention rolls the active segment after each upload, and every upload finds a new record.
func TestTiering_a_steady_producer_does_not_cause_a_loop_of_tiny_uploads(t *testing.T) {
	withTieredNode(t, []string{"local.retention.bytes", "0", "retention.ms", "-1"}, func(n *tieredNode) {
		n.store.fault.Store(new(func(storetest.Call) storetest.Fault {
			time.Sleep(tierRound / 50)
			return storetest.None
		}))
		const roundCount, perRound = 5, 100
		for range roundCount * perRound {
			mustAppend(t, n.p(), "v")
			time.Sleep(tierRound / perRound)
		}
		if objects := len(n.remote().Segments); objects > 3*roundCount {
			t.Errorf("%d objects after %d rounds", objects, roundCount)
		}
		rounds(3)
		if end := n.remote().End; end != roundCount*perRound {
			t.Errorf("copied up to %d", end)
		}
	})
}
