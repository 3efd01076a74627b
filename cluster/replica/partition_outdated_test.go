package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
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
		want(t, "cleaned below", at.CleanedBelow, c.own)
	}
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

func TestDeletionsAreKeptOnlyForAReplicaThatIsExpectedBack(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	keepsAfter := func(b metadata.BrokerInfo, millis int64) bool {
		n.host.ObserveBrokers([]*metadata.BrokerInfo{&b})
		n.now += millis
		return n.p.KeepsDeletions()
	}
	const limit = 10 * lagMillis
	want(t, "in sync", n.p.KeepsDeletions(), false)
	n.setISR(1)
	for _, away := range []metadata.BrokerInfo{{ID: 2, Fenced: true}, {ID: 2, Full: true}} {
		want(t, "away for a while", keepsAfter(away, limit-1), true)
		want(t, "away for long", keepsAfter(away, 1), false)
		want(t, "catching up", keepsAfter(metadata.BrokerInfo{ID: 2}, limit), true)
	}
	delete(n.brokers, 2)
	want(t, "unregistered", n.p.KeepsDeletions(), false)
}

func TestAnOutdatedLogIsKeptIfOnlyTheLeaderIsInSync(t *testing.T) {
	for keeps, isr := range map[bool][]int32{true: {2}, false: {2, 3}} {
		n, kept := newFollower(t), false
		n.host.KeepOutdated = func(*storage.Log) { kept = true }
		n.setISR(isr...)
		testkit.Check(t, n.p.DiscardOutdated(1, 0))
		n.wantOffsets(0, 0, 0)
		want(t, "a copy is kept", kept, keeps)
	}
}

func TestACopyThatHasMissedAMarkerStartsAgainAfterARestart(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	open := batch.NewBuilder().SetProducer(7, 0, 0).SetTransactional().Append(1, []byte("k"), nil).Build()
	testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: append(storedBatch(open, 0, 0), stored(4, 0)...),
		HighWatermark: 6, LastStable: 6, Compaction: replica.Compaction{DeletionsRemovedBelow: 3}}))
	n.create(2, 1, 2)
	testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{Records: stored(5, 0), HighWatermark: 6, LastStable: 6}))
	n.wantOffsets(0, 0, 0)
}
