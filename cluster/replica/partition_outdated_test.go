package replica_test

import (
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

func TestACopyThatHasMissedAMarkerStartsAgainOnce(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	copyLog := func(lastStable int64) {
		b := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional()
		for _, records := range [][]byte{storedBatch(b.Append(1, []byte("k"), nil).Build(), 0, 0), stored(5, 0)} {
			testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: records, HighWatermark: 6, LastStable: lastStable,
				Compaction: replica.Compaction{DeletionsRemovedBelow: 3}}))
		}
	}
	copyLog(0) // the transaction is open on the leader too
	n.wantOffsets(0, 6, 6)
	n.view.Unclean = new(int32(1)) // only this permits the test to empty the log
	testkit.Check(t, n.p.StartAt(0, 0))
	n.view.Unclean = nil
	copyLog(6)
	n.wantOffsets(0, 0, 0)
	copyLog(6)
	n.wantOffsets(0, 6, 6)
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

func TestACopyThatHasMissedAMarkerStartsAgainAfterARestart(t *testing.T) {
	tests := map[string]struct {
		remembered      replica.Compaction
		lastStable, end int64
	}{
		"the removal is stored":                   {replica.Compaction{DeletionsRemovedBelow: 3}, 6, 0},
		"a crash has left only the compaction":    {replica.Compaction{CleanedBelow: 5}, 6, 0},
		"the leader has the transaction open too": {replica.Compaction{CleanedBelow: 5}, 0, 6},
		"the log isn't compacted":                 {replica.Compaction{}, 6, 6},
	}
	open := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(1, []byte("k"), nil).Build()
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			n := newNode(t).create(2, 1, 2)
			testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: append(storedBatch(open, 0, 0), stored(4, 0)...),
				HighWatermark: 6, LastStable: tt.lastStable, Compaction: tt.remembered}))
			n.create(2, 1, 2)
			testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: stored(5, 0), HighWatermark: 6,
				LastStable: tt.lastStable}))
			n.wantOffsets(0, tt.end, tt.end)
		})
	}
}
