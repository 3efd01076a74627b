package replica_test

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// wantRedirect checks whether a follower sends a read_committed consumer to the leader.
func (n *node) wantRedirect(what string, offset int64, redirects bool) {
	n.t.Helper()
	r := consumerRead(offset)
	r.FromFollower, r.Isolation = true, replica.ReadCommitted
	expect.Equal(n.t, "a consumer is redirected "+what, testkit.Must(n.read(r)).Redirect != nil, redirects)
}

func (n *node) wantServesFrom(offset int64) {
	n.t.Helper()
	at, _ := n.p.Following()
	expect.Equal(n.t, "ServesFrom of the follower's position", at.ServesFrom, offset)
}

func transactional(offset int64) []byte {
	b := batch.NewBuilder().SetProducer(7, 0, int32(offset)).SetTransactional()
	return storedBatch(b.Append(1, nil, nil).Build(), offset, 0)
}

func TestAFollowerThatHasCopiedAGapServesNobodyWhileItMayLackAMarker(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, append(transactional(0), stored(5, 0)...), 6, 0))
	n.wantServesFrom(0)
	n.wantRedirect("at an open transaction", 5, false)

	n.p.OpenedLog().Integrity().SetLosses([]storage.Loss{{OffsetRange: storage.OffsetRange{Start: 1, End: 5}}})
	n.wantServesFrom(math.MaxInt64)
	n.wantRedirect("behind the loss", 5, true)

	marker := storedBatch(batch.EndTxnMarker(1, 7, 0, batch.ControlAbort, 0), 6, 0)
	testkit.Check(t, n.p.Replicated(0, marker, 7, 0))
	n.wantServesFrom(5)
	n.wantRedirect("after the marker", 5, false)
}

func TestAFollowerServesNobodyWhileATransactionFromDeletedOffsetsIsOpen(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, append(transactional(0), stored(5, 0)...), 6, 5))
	n.wantServesFrom(math.MaxInt64)
	n.wantRedirect("at the log start", 5, true)

	testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{HighWatermark: 6, LastStable: 5, LogStart: 5}))
	n.wantRedirect("while it is open on the leader", 5, true)
	testkit.Check(t, n.p.ApplyFetched(0, replica.Fetched{HighWatermark: 6, LastStable: 6, LogStart: 5}))
	n.wantRedirect("after it has ended on the leader", 5, false)
	n.wantServesFrom(0)
}

func TestALeaderChoosesNoFollowerWithAGapAtOrAfterTheOffset(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.append(1, 9)
	fetch := n.replicaRead(2, 9)
	fetch.ServesFrom = 5
	testkit.Must(released(n.p.ReadAsReplica(fetch)))
	expect.Equal(t, "the followers for offset 4", n.p.SyncFollowers(4), nil)
	expect.Equal(t, "the followers for offset 5", n.p.SyncFollowers(5), []replica.SyncFollower{{ID: 2, End: 9}})
}
