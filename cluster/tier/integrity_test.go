package tier

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

func TestChooseChecks_spends_the_budget_by_priority(t *testing.T) {
	priorities := []checkPriority{priorityOther, priorityNever, priorityLocal, priorityKnownBad}
	var all []metadata.RemoteKey
	for n := range priorities {
		half := metadata.RemoteSegment{ObjectBytes: checkBudgetBytes / 2}
		all = append(all, metadata.RemoteKey{Partition: int32(n), Segment: half})
	}
	got := chooseChecks(slices.Values(all), func(k metadata.RemoteKey) checkPriority { return priorities[k.Partition] })
	if !slices.Equal(got, []metadata.RemoteKey{all[3], all[2]}) {
		t.Errorf("chose %+v", got)
	}
}

func TestLeavingOffsets(t *testing.T) {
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
		leaving, known := leavingOffsets([]int32{0}, []replica.FollowerStart{c.removed, {ID: 1, Offset: 15}},
			func(int32) bool { return c.running })
		if known == c.unknown || len(overlapping(remote, leaving)) != c.objects {
			t.Errorf("the removed replica %s: got %+v, %v", name, leaving, known)
		}
	}
}

func TestFitState_gives_a_valid_state_of_any_size(t *testing.T) {
	state := storage.ResumeState{Epochs: []storage.EpochStart{{Epoch: 1}, {Epoch: 2, StartOffset: 7}}}
	for spare, epochs := range map[int]int{-1: 1, 0: 2, 1: 2, 46: 2} {
		size := len(state.Encode()) + spare
		encoded, _ := fitState(state, size)
		got, err := decodeState(encoded)
		if err != nil || len(encoded) != size || !slices.Equal(got.Epochs, state.Epochs[2-epochs:]) {
			t.Errorf("with %d spare bytes: %+v, %v", spare, got, err)
		}
	}
}
