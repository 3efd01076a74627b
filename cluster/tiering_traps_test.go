package cluster

import (
	"fmt"
	"math"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/objectstore/storetest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// KAFKA-17995: with a very large retention.ms, remote segments were no longer cleaned up.
func TestTiering_a_huge_retention_time_does_not_stop_deletions(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", fmt.Sprint(int64(math.MaxInt64))}, func(n *tieredNode) {
		n.write(5)
		rounds(2)
		n.want(0, 0, 8)
		n.set("retention.bytes", fmt.Sprint(n.p().Size()*3/5))
		rounds(3)
		n.want(4, 4, 8)
		n.wantNoGarbage()
	})
}

// SlateDB issue 766: a write succeeded, its response was lost, and the writer took its own object for another writer's.
func TestTiering_a_broker_recognizes_its_own_writes_whose_response_was_lost(t *testing.T) {
	store, written := &testStore{}, sync.Map{}
	store.fault.Store(new(func(c storetest.Call) storetest.Fault { // for the marker, the claim and the segments
		if _, repeated := written.LoadOrStore(c, true); c.Method == "put" && !repeated {
			return storetest.LoseResponse
		}
		return storetest.None
	}))
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.store = store
		n.write(3)
		rounds(5)
		testkit.Must(n.p().DeleteRecords(2))
		rounds(10)
		n.want(2, 4, 4)
		n.wantNoGarbage()
		n.wantStatus(nil)
	}, withStore(t, store.faulty()))
}

// SlateDB RFC 26: a paused writer woke up after its object had been deleted, and created it again.
func TestTiering_a_deleted_object_that_reappears_is_deleted_again(t *testing.T) {
	withTieredNode(t, evictAtOnce, func(n *tieredNode) {
		n.write(3)
		rounds(2)
		name := n.store.segments(n.Image())[0]
		data := testkit.Must(n.store.Get(n.t.Context(), name, 1<<20))
		testkit.Must(n.p().DeleteRecords(2))
		rounds(3)
		n.wantNoGarbage()
		testkit.Check(n.t, n.store.Put(n.t.Context(), name, data))
		rounds(130) // until the next listing
		n.want(2, 4, 4)
		n.wantNoGarbage()
	})
}

func TestTiering_a_steady_trickle_is_uploaded_within_the_local_retention(t *testing.T) {
	withTieredNode(t, []string{"retention.ms", "-1", "local.retention.ms", "10000"}, func(n *tieredNode) {
		var oldest int64
		for range 60 {
			mustAppend(n.t, n.p(), "a")
			rounds(1)
			oldest = max(oldest, n.status().Partitions[0].UncopiedMillis)
		}

		r := n.remote()
		if r.End < 48 {
			n.t.Errorf("end of the remote log: got %d, want at least 48", r.End)
		}
		if len(r.Segments) > 6 {
			n.t.Errorf("remote segments: got %d, want at most 6", len(r.Segments))
		}
		if oldest < 9000 || oldest > 12000 {
			n.t.Errorf("longest wait for an upload: got %d ms, want 9,000 to 12,000", oldest)
		}
	})
}
