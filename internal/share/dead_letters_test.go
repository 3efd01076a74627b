package share

import (
	"slices"
	"testing"
	"time"
)

// SHARE-25: records that are in the dead-letter topic are archived, even if the first attempt to store that fails.
// Otherwise the start offset would never advance past them.
func TestPartition_archives_dead_lettered_records(t *testing.T) {
	rules := &Rules{LockDuration: time.Minute, DeliveryLimit: 5, MaxInFlight: 100, DeadLetters: true}
	p, err := New(0, nil)
	if err != nil {
		t.Fatal(err)
	}
	p.acquire(Acquisition{Member: "m", Rules: rules, MaxRecords: 3, BatchSize: 3, Batches: []Batch{{First: 0, Last: 2}}})
	if _, err := p.acknowledge("m", []Acknowledgement{{First: 0, Last: 2, Types: []int8{Reject}}}, 0, rules); err != nil {
		t.Fatal(err)
	}
	p.takeWrite()
	p.onWriteDone(true)
	for _, d := range p.takeDeadLetters(rules) {
		p.onDeadLettered(d.First, d.Last)
	}
	for _, stored := range []bool{false, true} {
		w, _ := p.takeWrite()
		if want := []StateBatch{{0, 2, Archived, 1}}; !slices.Equal(w.Ranges, want) {
			t.Fatalf("the write has %v, not %v", w.Ranges, want)
		}
		p.onWriteDone(stored)
	}
	if p.Start() != 3 {
		t.Errorf("the start offset is %d", p.Start())
	}
}
