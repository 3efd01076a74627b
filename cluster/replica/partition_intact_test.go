package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestAFollowerOffersUncommittedRecordsOnlyIfItsLeaderCannotCommitThem(t *testing.T) {
	n := newNode(t)
	n.minISR = 2
	n.create(2, 1, 2, 3)
	uncommitted := storage.OffsetRange{Start: 0, End: 1}
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, stored(0, 0), 0, 0))
	offer := func() (storage.IntactRecords, error) { return n.p.ReadIntact(n.info.LeaderEpoch, uncommitted, 1<<20) }
	expect.ErrorIs(t, "while the ISR can commit", errOf(offer()), replica.ErrNotCommittedYet)

	n.elect(3)
	n.setISR(3)
	expect.ErrorIs(t, "before the new leader has responded", errOf(offer()), replica.ErrNotCommittedYet)

	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, nil, 0, 0))
	offered, err := offer()
	expect.RequireNoError(t, "after its response", err)
	expect.Equal(t, "offered offsets", offered.Covers, uncommitted)

	offered, err = n.p.ReadIntact(0, uncommitted, 1<<20)
	expect.RequireNoError(t, "for a broker that sends no leader epoch", err)
	expect.Equal(t, "offsets offered to that broker", offered.Covers, uncommitted)
}

// Two of three replicas are in sync, too few to commit. The follower has a record of the first leader, and hasn't heard
// that a second one has written another record at that offset. The second leader loses that segment.
func TestAFollowerThatHasMissedAnElectionRepairsNobodyWithDivergedRecords(t *testing.T) {
	follower := newNode(t)
	follower.minISR = 3
	follower.create(2, 1, 2, 3).setISR(1, 2)
	testkit.Check(t, follower.p.Replicated(0, stored(0, 0, 0), 1, 0))

	fs, cfg := vfs.NewMem(vfs.MemOptions{}), storage.DefaultLogConfig()
	cfg.SegmentBytes = int(batchBytes)
	open := func() (*dirs.Manager, *storage.Log) {
		m := testkit.Must(dirs.OpenManager(t.Context(),
			dirs.ManagerConfig{FS: fs, Dirs: []string{"/d"}, CheckViews: true, ClusterID: "c", NodeID: 3, Replicated: true}))
		return m, testkit.Must(m.Open(follower.p.Name(), follower.p.TopicID(), cfg))
	}
	m, leader := open()
	for offset, epoch := range []int32{0, 1, 1} {
		testkit.Must(leader.AppendAsFollower(1, stored(int64(offset), epoch)))
	}
	testkit.Check(t, m.Close())
	testkit.Check(t, fs.Remove("/d/orders-0/00000000000000000001.log"))
	m, leader = open()
	defer m.Close()

	err := leader.Repair(storage.RepairRequest{InSync: true,
		Fetch: func(wanted storage.OffsetRange) (storage.IntactRecords, error) {
			return follower.p.ReadIntact(1, wanted, 1<<20)
		}})
	expect.ErrorIs(t, "repair", err, replica.ErrNotCommittedYet)
	expect.Equal(t, "damaged offsets", leader.Integrity().Damaged(), []storage.OffsetRange{{Start: 1, End: 2}})
	expect.Equal(t, "leader epoch of the missing record", leader.EpochOf(1), 1)
}
