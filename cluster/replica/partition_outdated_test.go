package replica_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func TestACopyIsAsCompactedAsTheLeastCompactedOfItsLeaders(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	for offset, c := range []struct{ leaders, own int64 }{{50, 50}, {70, 50}, {40, 40}, {0, 3}} {
		n.elect(2)
		testkit.Check(t, n.p.ApplyFetched(n.info.LeaderEpoch, replica.Fetched{Records: stored(int64(offset), 0),
			HighWatermark: 99, Compaction: replica.Compaction{CleanedBelow: c.leaders}}))
		at, _ := n.p.Following()
		expect.Equal(t, fmt.Sprint("CleanedBelow after a leader with ", c.leaders), at.CleanedBelow, c.own)
	}
}

func TestApplyFetched_removed_deletions_excuse_a_copy_only_with_its_first_leader(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	first := replica.Compaction{DeletionsRemovedBelow: 40, CleanedBelow: 20}
	for offset, leader := range []replica.Compaction{first, {DeletionsRemovedBelow: 40, CleanedBelow: 50}} {
		testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: stored(int64(offset), 0), HighWatermark: 99,
			Compaction: leader}))
		at, _ := n.p.Following()
		expect.Equal(t, "CleanedBelow", at.CleanedBelow, 20)
		expect.Equal(t, "CopiedFrom in the first epoch", at.CopiedFrom, first)
	}

	n.elect(2)
	at, _ := n.p.Following()
	expect.Equal(t, "CopiedFrom in the next epoch", at.CopiedFrom, replica.Compaction{})
}

// openTxn returns the first batch of a transaction, at offset 0.
func openTxn() []byte {
	b := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional()
	return storedBatch(b.Append(1, []byte("k"), nil).Build(), 0, 0)
}

func TestACopyThatHasMissedAMarkerStartsAgainOnce(t *testing.T) {
	n := newNode(t).create(2, 1, 2, 3)
	n.setISR(2, 3)
	copyLog := func(lastStable int64) error {
		f := replica.Fetched{Records: openTxn(), HighWatermark: 6, LastStable: lastStable,
			Compaction: replica.Compaction{DeletionsRemovedBelow: 3}}
		testkit.Check(t, n.p.ApplyFetched(0, f))
		f.Records = stored(5, 0)
		return n.p.ApplyFetched(0, f)
	}
	expect.ErrorIs(t, "a copy whose transaction is open on the leader too", copyLog(0), nil)
	n.wantOffsets(0, 6, 6)
	testkit.Check(t, n.p.DiscardOutdated(0, 0))
	expect.ErrorIs(t, "a copy whose transaction has ended on the leader", copyLog(6), replica.ErrMissedMarker)
	testkit.Check(t, n.p.DiscardOutdated(0, 0))
	expect.ErrorIs(t, "another such copy in the same leader epoch", copyLog(6), nil)
	n.wantOffsets(0, 6, 6)
}

// After a crash, a leader's high watermark and last stable offset can lie within a transaction that has ended.
func TestApplyFetched_a_copy_from_one_leader_misses_a_marker_only_if_that_leader_has_removed_one(t *testing.T) {
	tests := map[string]struct {
		removedBelow int64
		newEpoch     bool
		want         error
	}{
		"the leader has removed nothing":                   {},
		"it has removed deletions before the transaction":  {removedBelow: 2},
		"it has removed deletions after its first record":  {removedBelow: 4, want: replica.ErrMissedMarker},
		"the copy has resumed in a different leader epoch": {newEpoch: true, want: replica.ErrMissedMarker},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			n := newNode(t).create(2, 1, 2)
			n.setISR(2)
			b := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional()
			f := replica.Fetched{Records: storedBatch(b.Append(1, []byte("k"), nil).Build(), 2, 0),
				HighWatermark: 3, LastStable: 3,
				Compaction: replica.Compaction{CleanedBelow: 6, DeletionsRemovedBelow: tt.removedBelow}}
			testkit.Check(t, n.p.ApplyFetched(0, f))
			if tt.newEpoch {
				n.elect(2)
				n.setISR(2)
			}

			f.Records, f.DeletionsRemovedBelow = stored(5, 0), 0
			expect.ErrorIs(t, "ApplyFetched", n.p.ApplyFetched(n.info.LeaderEpoch, f), tt.want)
		})
	}
}

func TestALeaderTellsOfRemovedDeletionsAboveItsHighWatermark(t *testing.T) {
	n := newNode(t).create(1, 1, 2, 3)
	n.append(1, 9)
	n.p.OpenedLog().InheritRemovedDeletions(5)
	result := testkit.Must(released(n.p.ReadAsReplica(n.replicaRead(2, 0))))
	expect.Equal(t, "the high watermark", result.HighWatermark, 0)
	expect.Equal(t, "DeletionsRemovedBelow in the response", result.Compaction.DeletionsRemovedBelow, 5)
}

func TestDeletionsAreKeptOnlyForAReplicaThatIsExpectedBack(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	keepsAfter := func(b metadata.BrokerInfo, millis int64) bool {
		n.host.ObserveBrokers([]*metadata.BrokerInfo{&b})
		n.now += millis
		return n.p.KeepsDeletions()
	}
	const limit = 10 * lagMillis
	expect.Equal(t, "KeepsDeletions while the follower is in sync", n.p.KeepsDeletions(), false)
	n.setISR(1)
	for _, away := range []metadata.BrokerInfo{{ID: 2, Fenced: true}, {ID: 2, Full: true}} {
		expect.Equal(t, fmt.Sprintf("KeepsDeletions just before the limit (fenced %v, full %v)", away.Fenced, away.Full),
			keepsAfter(away, limit-1), true)
		expect.Equal(t, fmt.Sprintf("KeepsDeletions at the limit (fenced %v, full %v)", away.Fenced, away.Full),
			keepsAfter(away, 1), false)
		expect.Equal(t, "KeepsDeletions while the follower catches up", keepsAfter(metadata.BrokerInfo{ID: 2}, limit), true)
	}
	delete(n.brokers, 2)
	expect.Equal(t, "KeepsDeletions once the follower is unregistered", n.p.KeepsDeletions(), false)
}

func TestAnOutdatedLogIsKeptIfOnlyTheLeaderIsInSync(t *testing.T) {
	for keeps, isr := range map[bool][]int32{true: {2}, false: {2, 3}} {
		n, kept := newFollower(t), false
		n.host.KeepOutdated = func(*storage.Log) { kept = true }
		n.setISR(isr...)
		testkit.Check(t, n.p.DiscardOutdated(1, 0))
		n.wantOffsets(0, 0, 0)
		expect.Equal(t, fmt.Sprint("a copy is kept with the ISR ", isr), kept, keeps)
	}
}

func TestApplyFetched_after_a_restart_only_a_copy_that_was_behind_can_miss_a_marker(t *testing.T) {
	// The follower has offsets 0 to 4 from before its restart, and then fetches offset 5.
	type state struct {
		log        []byte
		remembered replica.Compaction
		info       metadata.PartitionInfo
		response   replica.Fetched
	}
	missed, resigning := replica.ErrMissedMarker, replica.ErrResigning
	commit := storedBatch(batch.EndTxnMarker(1, 7, 0, batch.ControlCommit, 0), 4, 0)
	tests := map[string]struct {
		change func(*state)
		want   error
	}{
		"a crash has left only the compaction": {func(*state) {}, missed},
		"the removal is stored": {func(s *state) {
			s.remembered = replica.Compaction{DeletionsRemovedBelow: 3}
		}, missed},
		"only the leader's compaction shows that it was behind": {func(s *state) {
			s.response.HighWatermark, s.response.LastStable, s.response.CleanedBelow = 2, 2, 6
		}, missed},
		"only the leader's removed deletions show that it was behind": {func(s *state) {
			s.response.HighWatermark, s.response.LastStable, s.response.DeletionsRemovedBelow = 2, 2, 6
		}, missed},
		"the leader has the transaction open too": {func(s *state) { s.response.LastStable = 0 }, nil},
		"the log isn't compacted":                 {func(s *state) { s.remembered = replica.Compaction{} }, nil},
		"the marker lies above a stale high watermark": {func(s *state) {
			s.log = append(openTxn(), commit...)
			s.response.HighWatermark, s.response.LastStable, s.response.CleanedBelow = 2, 2, 6
		}, nil},
		"it had all committed records": {func(s *state) { s.response.HighWatermark, s.response.LastStable = 5, 5 }, nil},
		"it is in the ISR":             {func(s *state) { s.info.ISR = []int32{1, 2} }, resigning},
		"it is in the ELR":             {func(s *state) { s.info.ELR = []int32{1} }, resigning},
		"it is in the last known ELR":  {func(s *state) { s.info.LastKnownELR = []int32{1} }, resigning},
		"it is electable, and had all committed records": {func(s *state) {
			s.info.LastKnownELR = []int32{1}
			s.response.HighWatermark, s.response.LastStable = 5, 5
		}, nil},
		"it is electable, and the log isn't compacted": {func(s *state) {
			s.info.LastKnownELR, s.remembered = []int32{1}, replica.Compaction{}
		}, nil},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := state{
				log:        append(openTxn(), stored(4, 0)...),
				remembered: replica.Compaction{CleanedBelow: 5},
				info:       metadata.PartitionInfo{Leader: 2, Replicas: []int32{1, 2}, ISR: []int32{2}},
				response:   replica.Fetched{Records: stored(5, 0), HighWatermark: 6, LastStable: 6},
			}
			tt.change(&s)
			n := newNode(t).create(2, 1, 2)
			testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: s.log, Compaction: s.remembered}))

			n.create(2, 1, 2).p.Update(&s.info, 1)
			err := n.p.ApplyFetched(0, s.response)
			expect.ErrorIs(t, "ApplyFetched", err, tt.want)
			if errors.Is(err, resigning) {
				expect.Equal(t, "log end offset during the resignation", n.p.LogEndOffset(), 5)
				n.p.Update(&metadata.PartitionInfo{Leader: 2, PartitionEpoch: 1, Replicas: []int32{1, 2}, ISR: []int32{2}}, 1)
				expect.ErrorIs(t, "ApplyFetched after the resignation", n.p.ApplyFetched(0, s.response), missed)
			}
			expect.Equal(t, "log end offset", n.p.LogEndOffset(), 6)
		})
	}
}

func TestApplyFetched_a_follower_that_cannot_resign_keeps_a_copy_that_may_have_missed_a_marker(t *testing.T) {
	f := newResigner(t, "", fetches(replica.Fetched{Records: openTxn(), Compaction: replica.Compaction{CleanedBelow: 5}}))
	response := replica.Fetched{Records: stored(5, 0), HighWatermark: 6, LastStable: 6,
		Compaction: replica.Compaction{CleanedBelow: 5, DeletionsRemovedBelow: 3}}
	expect.ErrorIs(t, "the first attempt", f.p.ApplyFetched(2, response), replica.ErrResigning)

	op, _ := f.reporter.Next(replica.ReportSession{BrokerEpoch: 11, ControllerEpoch: 1}, f.partitions)
	expect.Equal(t, "ignored resignations", f.reporter.Sent(op, metadata.ReportedLogs{}), 1)
	testkit.Check(t, f.p.ApplyFetched(2, response))
	expect.Equal(t, "log end offset", f.p.LogEndOffset(), 6)
}
