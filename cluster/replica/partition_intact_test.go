package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

func TestAFollowerOffersUncommittedRecordsOnlyIfItsLeaderCannotCommitThem(t *testing.T) {
	n := newNode(t)
	n.minISR = 2
	n.create(2, 1, 2, 3)
	uncommitted := storage.OffsetRange{Start: 0, End: 1}
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, stored(0, 0), 0, 0))
	expect.ErrorIs(t, "while the ISR can commit", errOf(n.p.ReadIntact(uncommitted, 1<<20)), replica.ErrNotCommittedYet)

	n.elect(3)
	n.setISR(3)
	expect.ErrorIs(t, "before the new leader has responded", errOf(n.p.ReadIntact(uncommitted, 1<<20)),
		replica.ErrNotCommittedYet)

	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, nil, 0, 0))
	offered, err := n.p.ReadIntact(uncommitted, 1<<20)
	expect.RequireNoError(t, "after its response", err)
	expect.Equal(t, "offered offsets", offered.Covers, uncommitted)
}
