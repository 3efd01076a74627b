package tier

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

func TestPlanCheck_continues_until_it_has_covered_every_object(t *testing.T) {
	all := func(yield func(checkCursor, metadata.RemoteKey) bool) {
		for n := range int32(5) {
			half := metadata.RemoteSegment{ObjectBytes: checkBudgetBytes / 2}
			yield(checkCursor{Topic: "t", Partition: n}, metadata.RemoteKey{Partition: n, Segment: half})
		}
	}
	cursor := checkCursor{Topic: "vanished"}
	for _, want := range []struct {
		chosen   []int32
		coverage string
	}{{[]int32{0, 1, 3}, "(40%)"}, {[]int32{2, 3}, "(80%)"}, {[]int32{3, 4}, "(100%)"}, {[]int32{0, 1, 3}, "(40%)"}} {
		plan := planCheck(all, cursor, func(k metadata.RemoteKey) bool { return k.Partition == 3 })
		var chosen []int32
		for _, k := range plan.chosen {
			chosen = append(chosen, k.Partition)
		}
		expect.RequireEqual(t, fmt.Sprintf("partitions of the objects chosen from %+v", cursor), chosen, want.chosen)
		if got := plan.coverage(); !strings.Contains(got, want.coverage) {
			t.Fatalf("coverage of the plan from %+v: got %q, want %s", cursor, got, want.coverage)
		}
		cursor = plan.next
	}
}

func TestLeavingOffsets_are_those_that_only_a_removed_replica_has(t *testing.T) {
	remote := &metadata.RemoteLog{Segments: []metadata.RemoteSegment{{End: 10}, {Base: 10, End: 20}}}
	for name, c := range map[string]struct {
		removed replica.FollowerStart
		objects int
		running bool
		unknown bool
	}{
		"has older records":   {removed: replica.FollowerStart{Offset: 9}, objects: 2},
		"has the same":        {removed: replica.FollowerStart{Offset: 15}},
		"is dead":             {removed: replica.FollowerStart{Offset: -1}},
		"has just started":    {removed: replica.FollowerStart{Offset: -1}, running: true, unknown: true},
		"has not fetched yet": {removed: replica.FollowerStart{Offset: -1, InSync: true}, unknown: true},
	} {
		// Brokers 2 and 3 stay too, but aren't in sync.
		starts := []replica.FollowerStart{c.removed, {ID: 1, Offset: 15, InSync: true}, {ID: 2}, {ID: 3, Offset: -1}}
		leaving, known := leavingOffsets([]int32{0}, starts, func(int32) bool { return c.running })
		expect.Equal(t, "the removed replica "+name+": whether its offsets are known", known, !c.unknown)
		expect.Equal(t, "the removed replica "+name+": objects with leaving offsets", len(overlapping(remote, leaving)),
			c.objects)
	}
}

func TestFitState_gives_a_valid_state_of_any_size(t *testing.T) {
	state := storage.ResumeState{Epochs: []storage.EpochStart{{Epoch: 1}, {Epoch: 2, StartOffset: 7}}}
	for spare, epochs := range map[int]int{-1: 1, 0: 2, 1: 2, 46: 2} {
		size := len(state.Encode()) + spare
		encoded, _ := fitState(state, size)
		got, err := decodeState(encoded)
		with := fmt.Sprintf(" with %d spare bytes", spare)
		expect.ErrorIs(t, "decoding the state"+with, err, nil)
		expect.Equal(t, "size of the state"+with, len(encoded), size)
		expect.Equal(t, "leader epochs"+with, got.Epochs, state.Epochs[2-epochs:])
	}
}
