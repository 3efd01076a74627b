package replica_test

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestReadAsReplica_a_follower_truncates_unconfirmed_records_whose_epoch_the_leader_has_deleted(t *testing.T) {
	for name, c := range map[string]struct {
		unconfirmed                 int64
		epoch                       int32
		inISR, eligible, hasFetched bool
		want                        *storage.EpochEnd
	}{
		"its tail may have diverged":        {unconfirmed: 3, want: &storage.EpochEnd{EndOffset: 2}},
		"all its records are committed":     {},
		"its epoch continues on the leader": {unconfirmed: 3, epoch: 1},
		"it is in sync":                     {unconfirmed: 3, inISR: true},
		"it is eligible":                    {unconfirmed: 3, eligible: true},
		"the leader has accepted its log":   {unconfirmed: 3, hasFetched: true},
	} {
		n := newNode(t).create(2, 1, 2, 3)
		n.elect(2)
		testkit.Check(t, n.p.Replicated(1, stored(0, 0, 0, 1, 1, 1, 1, 1), 7, 5))
		if c.eligible {
			n.info.ELR = []int32{3}
		}
		if !c.inISR {
			n.setISR(1, 2)
		}
		n.elect(1)
		if c.hasFetched {
			n.fetch(3, 5)
		}

		r := n.replicaRead(3, 5)
		r.LastFetchedEpoch, r.Unconfirmed = c.epoch, c.unconfirmed
		expect.Equal(t, "the diverging epoch if "+name, testkit.Must(released(n.p.ReadAsReplica(r))).Diverging, c.want)
	}
}

func TestSkipDeleted_is_no_damage_if_the_next_leader_starts_earlier(t *testing.T) {
	n := newNode(t).create(2, 1, 2, 3)
	testkit.Check(t, n.p.SkipDeleted(0, 5))
	n.elect(3)
	testkit.Check(t, n.p.Replicated(1, stored(5, 0), 6, 2))
	expect.Equal(t, "whether the log needs a repair", n.p.OpenedLog().Integrity().NeedsRepair(), false)
	n.wantOffsets(5, 6, 6)
}

func TestApplyDiverging_below_the_log_start_counts_as_a_deletion_only_at_the_leaders_start(t *testing.T) {
	for leaderStart, wantRepair := range map[int64]bool{5: false, 2: true} {
		n := newNode(t).create(2, 1, 2, 3)
		testkit.Check(t, n.p.SkipDeleted(0, 9))
		n.setISR(2, 3)
		end := storage.EpochEnd{Epoch: -1, EndOffset: 5}
		testkit.Check(t, n.p.ApplyDiverging(0, end, replica.Fetched{LogStart: leaderStart}))
		n.elect(3)
		testkit.Check(t, n.p.Replicated(1, stored(5, 0), 6, 2))
		expect.Equal(t, fmt.Sprint("whether the log needs a repair if its leader started at ", leaderStart),
			n.p.OpenedLog().Integrity().NeedsRepair(), wantRepair)
	}
}

func TestSkipDeleted_within_a_batch_is_no_damage_either(t *testing.T) {
	n := newNode(t).create(2, 1, 2, 3)
	testkit.Check(t, n.p.SkipDeleted(0, 5))
	n.elect(3)
	testkit.Check(t, n.p.Replicated(1, storedBatch(records(1, 1), 4, 0), 6, 2))
	expect.Equal(t, "whether the log needs a repair", n.p.OpenedLog().Integrity().NeedsRepair(), false)
	n.wantOffsets(4, 6, 6)
}

func TestSkipDeleted_does_not_trust_the_local_start_of_a_tiered_leader(t *testing.T) {
	n := newTieredNode(t, 2)
	testkit.Check(t, n.p.SkipDeleted(n.info.LeaderEpoch, 5))
	expect.Equal(t, "doubtful offsets", n.p.DoubtfulOffsets(), storage.OffsetRange{End: 5})
}

func TestDiverged_keeps_no_copy_of_a_crashed_tail_that_a_deletion_has_reached(t *testing.T) {
	for leaderEnd, want := range map[int64]bool{3: false, 2: true} {
		n, kept := newFollower(t), false
		testkit.Check(t, n.p.OpenedLog().AdvanceLogStart(3))
		n.host.KeepTruncated = func(*storage.Log, int64) { kept = true }
		n.host.Recover(1)
		n.create(2, 1, 2).elect(2)
		n.setISR(2)
		testkit.Check(t, n.p.ApplyDiverging(1, storage.EpochEnd{Epoch: -1, EndOffset: leaderEnd}, unknownStart))
		if kept != want {
			t.Errorf("a copy is kept if the logs diverge at %d and the log starts at 3: got %v, want %v", leaderEnd, kept, want)
		}
	}
}

func TestReadAsReplica_an_eligible_follower_keeps_its_end_although_it_has_deleted_more_than_its_leader(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.view.Unclean = new(int32(0))
	n.info.ELR = []int32{2}
	n.setISR(1)
	n.append(1, 5)
	for follower, want := range map[int32]*storage.EpochEnd{2: nil, 3: {Epoch: -1}} {
		r := n.replicaRead(follower, 5)
		r.LogStart = 5
		result := testkit.Must(released(n.p.ReadAsReplica(r)))
		expect.Equal(t, fmt.Sprint("the diverging epoch for broker ", follower), result.Diverging, want)
	}
}

func TestSkipDeleted_does_not_take_a_loss_for_a_deletion(t *testing.T) {
	n := newNode(t).create(2, 1, 2, 3)
	l := testkit.Must(n.p.Log())
	l.Integrity().SetLosses([]storage.Loss{{OffsetRange: storage.OffsetRange{Start: 2, End: 5}}})
	testkit.Check(t, n.p.SkipDeleted(0, 5))
	testkit.Check(t, n.p.Replicated(0, stored(5, 0), 6, 2))
	expect.Equal(t, "log start offset", l.LogStartOffset(), 2)
}
