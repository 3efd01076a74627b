package replica_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestAFollowerTruncatesUnconfirmedRecordsInAGapBetweenEpochs(t *testing.T) {
	// The leader has copied offsets 0 and 3 of epoch 0, and offset 9 of epoch 1.
	n := newNode(t).create(2, 1, 2, 3)
	n.elect(2)
	testkit.Check(t, n.p.Replicated(1, slices.Concat(stored(0, 0), stored(3, 0), stored(9, 1)), 10, 0))
	n.setISR(1, 2)
	n.elect(1)

	for name, c := range map[string]struct {
		offset, unconfirmed int64
		want                *storage.EpochEnd
	}{
		"the follower ends in the gap":     {7, 7, &storage.EpochEnd{EndOffset: 4}},
		"it ends where the gap ends":       {9, 7, &storage.EpochEnd{EndOffset: 4}},
		"its high watermark is in the gap": {7, 1, &storage.EpochEnd{EndOffset: 6}},
		"all its records are committed":    {7, 0, nil},
		"it ends in front of the gap":      {4, 4, nil},
		"it ends in a gap within an epoch": {2, 2, nil},
	} {
		r := n.replicaRead(3, c.offset)
		r.LastFetchedEpoch = 0
		r.Unconfirmed = c.unconfirmed
		result := testkit.Must(released(n.p.ReadAsReplica(r)))
		expect.Equal(t, "the diverging epoch if "+name, result.Diverging, c.want)
	}

	n.fs.SetFault(vfs.FailWhere(func(vfs.Op) bool { return true }, errors.New("I/O error")))
	r := n.replicaRead(2, 7)
	r.LastFetchedEpoch = 0
	r.Unconfirmed = 7
	_, err := n.p.ReadAsReplica(r)
	expect.ErrorIs(t, "a fetch while the gap can't be read", err, storage.ErrStorage)
}

func TestRecordsAboveTheHighWatermarkAreUnconfirmedUntilTheNewLeaderAgrees(t *testing.T) {
	n := newFollower(t)
	wantUnconfirmed := func(when string, want int64) {
		t.Helper()
		at, _ := n.p.Following()
		expect.Equal(t, "unconfirmed offsets "+when, at.Unconfirmed, want)
	}
	wantUnconfirmed("after a fetch", 0)
	n.elect(2)
	wantUnconfirmed("after an election", 1)
	n.view.Unclean = new(n.info.LeaderEpoch)
	wantUnconfirmed("after an unclean election", 4)
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, nil, 3, 0))
	wantUnconfirmed("once the new leader has responded", 0)
}

func TestCompactedRecordsAreConfirmedEvenAboveTheHighWatermark(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: stored(3, 0, 0, 0),
		Compaction: replica.Compaction{CleanedBelow: 5}}))
	n.elect(2)
	at, _ := n.p.Following()
	expect.Equal(t, "unconfirmed offsets", at.Unconfirmed, 1)
}

func TestATruncationIntoAGapLeavesNoHighWatermarkAboveTheLogEnd(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, slices.Concat(stored(0, 0), stored(5, 0)), 3, 0))
	n.elect(2)
	testkit.Check(t, n.p.ApplyDiverging(1, storage.EpochEnd{EndOffset: 3}, unknownStart))
	n.wantOffsets(0, 1, 1)
}

func TestAFollowerKeepsItsRecordsInAGapInFrontOfTheCurrentEpoch(t *testing.T) {
	n := newNode(t)
	n.cfg.Compact = true
	n.create(2, 1, 2, 3)
	testkit.Check(t, n.p.Replicated(0, stored(0, 0, 0, 0), 3, 0))
	n.setISR(1)
	n.elect(1)
	n.append(1, 1)
	l := n.p.OpenedLog()
	testkit.Must(l.RollActive(n.now, 0))
	testkit.Must(l.Clean(storage.CleanRequest{NowMillis: n.now, Keys: storage.NewOffsetMap(1<<16, 0.9)}))
	expect.RequireEqual(t, "compaction has removed epoch 0", testkit.Must(l.IsGap(storage.OffsetRange{End: 3})), true)

	r := n.replicaRead(3, 2)
	r.LastFetchedEpoch = 0
	r.Unconfirmed = 2
	expect.Equal(t, "the diverging epoch", testkit.Must(released(n.p.ReadAsReplica(r))).Diverging, nil)
}

func TestAnEpochThatALeadersGapHidesIsNoConflictAfterCompactionIsDisabled(t *testing.T) {
	for name, c := range map[string]struct {
		firstEpoch []byte // the leader's records in front of offset 3
		want       error
		end        int64
	}{
		"a gap":         {stored(0, 0), nil, 1},
		"other records": {stored(0, 0, 0, 0), replica.ErrConflict, 3},
	} {
		leader := newNode(t).create(2, 1, 2, 3)
		leader.elect(2)
		leader.elect(2)
		testkit.Check(t, leader.p.Replicated(2, slices.Concat(c.firstEpoch, stored(3, 2)), 4, 0))
		leader.setISR(1, 2)
		leader.elect(1)
		r := leader.replicaRead(3, 3)
		r.LastFetchedEpoch = 1
		response := testkit.Must(released(leader.p.ReadAsReplica(r)))

		follower := newNode(t).create(2, 1, 2)
		follower.elect(2)
		testkit.Check(t, follower.p.Replicated(1, stored(0, 0, 1, 1), 3, 0))
		follower.elect(2)
		follower.setISR(2)
		err := follower.p.ApplyDiverging(2, *response.Diverging, replica.Fetched{Compaction: response.Compaction})
		expect.ErrorIs(t, "a truncation for a leader with "+name, err, c.want)
		expect.Equal(t, "log end offset for a leader with "+name, follower.p.LogEndOffset(), c.end)
	}
}
