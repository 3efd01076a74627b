package reset

import (
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/txncoord"
)

func owners(prefix string, count int, producerID int64) (all []txncoord.Owner) {
	for i := range count {
		all = append(all,
			txncoord.Owner{TransactionalID: prefix + strconv.Itoa(i), Producer: txncoord.Producer{ID: producerID}})
	}
	return all
}

func TestHistory_carries_expired_producers_after_live_ones(t *testing.T) {
	var h History
	reset := func(live, expired []txncoord.Owner) map[string]*formerProducer {
		h.clearShards()
		h.producers.record(0, 0, live, nil)
		h.latest.Store(h.next(new(metadata.Image), expired))
		return h.Latest().producers
	}

	got := reset(owners("a", 1, 2), owners("a", control.MaxFormerProducers, 1))
	expect.Equal(t, "the producer of an ID that was used again", got["a0"].ID, 2)
	expect.Equal(t, "the producer of an expired ID", got["a1"].ID, 1)

	// A restored snapshot may have an outdated producer of an ID, and an advance may expire that one.
	got = reset(nil, owners("a", 2, 0))
	expect.Equal(t, "the producers after outdated ones have expired", []int64{got["a0"].ID, got["a1"].ID}, []int64{2, 1})

	got = reset(owners("b", control.MaxFormerProducers-1, 3), owners("c", 1, 4))
	expect.Equal(t, "the number of IDs at the limit", len(got), control.MaxFormerProducers)
	for id, p := range got {
		if p.expired {
			t.Fatalf("the expired ID %s has displaced a live one", id)
		}
	}
}
