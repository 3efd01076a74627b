package replica_test

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
)

// withUnverifiedStart returns a follower whose empty log starts at offset 5, without evidence of a deletion.
func withUnverifiedStart(t *testing.T) (*node, *storage.Log) {
	t.Helper()
	n := newNode(t).create(2, 1, 2, 3)
	testkit.Check(t, n.p.StartAt(n.info.LeaderEpoch, 5))
	return n, testkit.Must(n.p.Log())
}

func TestUnverifiedStart_a_follower_lacks_the_records_that_its_leader_has(t *testing.T) {
	n, l := withUnverifiedStart(t)
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, nil, 5, 2))
	expect.Equal(t, "damaged offsets", l.Integrity().Damaged(), []storage.OffsetRange{{Start: 2, End: 5}})
}

func TestUnverifiedStart_a_leader_does_not_make_a_follower_delete_records(t *testing.T) {
	n, l := withUnverifiedStart(t)
	n.elect(1)
	expect.Equal(t, "log start offset in the follower's response", n.fetch(2, 5).LogStartOffset, 0)
	expect.Equal(t, "damaged offsets", l.Integrity().Damaged(), []storage.OffsetRange{{Start: 0, End: 5}})
}

func TestUnverifiedStart_only_an_in_sync_follower_verifies_it(t *testing.T) {
	n, l := withUnverifiedStart(t)
	n.setISR(1, 2)
	n.elect(1)
	for _, follower := range []int32{3, 2} {
		r := n.replicaRead(follower, 5)
		r.LogStart = 5
		testkit.Must(released(n.p.ReadAsReplica(r)))
		expect.Equal(t, fmt.Sprint("StartVerified after a fetch by broker ", follower), l.StartVerified(), follower == 2)
	}
	expect.Equal(t, "log start offset in an outdated follower's response", n.fetch(3, 5).LogStartOffset, 5)
}

func TestUnverifiedStart_a_lagging_follower_waits_even_for_a_witness_that_is_down(t *testing.T) {
	n, _ := withUnverifiedStart(t)
	n.brokers[3].Fenced = true
	n.info.LastKnownELR = []int32{3}
	n.setISR(1)
	n.elect(1)
	expect.ErrorIs(t, "a follower's fetch while the witness may return", errOf(n.p.ReadAsReplica(n.replicaRead(2, 2))),
		replica.ErrNotLeader)
	expect.ErrorIs(t, "a consumer's read while the witness may return", errOf(n.read(consumerRead(0))),
		replica.ErrNotLeader)
	delete(n.brokers, 3)
	expect.ErrorIs(t, "a consumer's read once the witness is unregistered", errOf(n.read(consumerRead(0))),
		storage.ErrOffsetOutOfRange)
	expect.ErrorIs(t, "a follower's fetch once the witness is unregistered", errOf(n.p.ReadAsReplica(n.replicaRead(2, 2))),
		storage.ErrOffsetOutOfRange)
}

func TestUnverifiedStart_a_leader_with_a_hole_does_not_make_a_follower_refetch_a_compacted_log(t *testing.T) {
	n, l := withUnverifiedStart(t)
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, stored(5, 0), 6, 2))
	n.elect(1)
	r := n.replicaRead(2, 9)
	r.LastFetchedEpoch = 0
	expect.Equal(t, "diverging epoch", testkit.Must(n.p.ReadAsReplica(r)).Diverging, &storage.EpochEnd{EndOffset: 6})
	n.view.Unclean = new(n.info.LeaderEpoch)
	n.cfg.Compact = true
	l.SetConfig(n.cfg)
	expect.ErrorIs(t, "a diverging fetch from a compacted log", errOf(n.p.ReadAsReplica(r)), storage.ErrDamaged)
}

func TestALeaderDoesNotVouchForAFollowerWhoseLogEndsInItsHole(t *testing.T) {
	n, _ := withUnverifiedStart(t)
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, stored(5, 0), 6, 2))
	n.info.ELR = []int32{3}
	n.setISR(1)
	n.elect(1)
	fetch := func(follower int32, offset int64) error {
		r := n.replicaRead(follower, offset)
		r.LogStart, r.LastFetchedEpoch = 2, 0
		return errOf(released(n.p.ReadAsReplica(r)))
	}
	expect.ErrorIs(t, "a fetch by a follower that was out of sync", fetch(2, 5), storage.ErrDamaged)
	testkit.Check(t, fetch(3, 5))
	testkit.Check(t, fetch(2, 6))
}

func TestALeaderTellsTheOnlyFollowerThatCanFillItsHoleWhatIsCommitted(t *testing.T) {
	n, _ := withUnverifiedStart(t)
	testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, stored(5, 0), 6, 2))
	n.setISR(1, 3)
	n.elect(1)
	fetch := func(follower int32, offset, servesFrom int64) (replica.ReadResult, error) {
		r := n.replicaRead(follower, offset)
		r.LogStart, r.LastFetchedEpoch, r.ServesFrom = 2, 0, servesFrom
		return released(n.p.ReadAsReplica(r))
	}
	testkit.Must(fetch(3, 6, 0))
	expect.ErrorIs(t, "a fetch within the hole while the in-sync follower is intact", errOf(fetch(2, 4, 0)),
		storage.ErrDamaged)

	testkit.Must(fetch(3, 6, 5))
	result, err := fetch(2, 4, 0)
	expect.RequireNoError(t, "the same fetch once that follower has the hole too", err)
	expect.Equal(t, "bytes in the response", result.Records.Bytes, 0)
	expect.Equal(t, "high watermark in the response", result.HighWatermark, 6)
}

func TestAnEmptyFollowerThatStartsLaterRefetchesAfterAnUncleanElection(t *testing.T) {
	n := newNode(t).create(1, 1, 2)
	n.setISR(1)
	n.append(1, 5)
	r := n.replicaRead(2, 3)
	r.LogStart = 3
	r.LastFetchedEpoch = -1
	for unclean, end := range map[int32]*storage.EpochEnd{-1: nil, 0: {Epoch: -1}} {
		n.view.Unclean = &unclean
		expect.Equal(t, fmt.Sprint("diverging epoch with the unclean epoch ", unclean),
			testkit.Must(released(n.p.ReadAsReplica(r))).Diverging, end)
	}
	follower, _ := withUnverifiedStart(t)
	follower.setISR(follower.info.Leader)
	testkit.Check(t, follower.p.ApplyDiverging(follower.info.LeaderEpoch, storage.EpochEnd{Epoch: -1}, unknownStart))
	follower.wantOffsets(0, 0, 0)
}

// tieredWithUnverifiedStart is like withUnverifiedStart, with the given number of records in tiered storage.
func tieredWithUnverifiedStart(t *testing.T, uploaded int) (*tieredNode, *storage.Log) {
	t.Helper()
	n := newTieredNode(t, 2)
	testkit.Check(t, n.p.StartAt(n.info.LeaderEpoch, 5))
	for range uploaded {
		n.upload(0, 1)
	}
	return n, testkit.Must(n.p.Log())
}

func TestUnverifiedStart_of_a_tiered_follower_concerns_only_uncopied_records(t *testing.T) {
	for uploaded, doubtful := range map[int]storage.OffsetRange{0: {End: 5}, 2: {Start: 2, End: 5}, 5: {}} {
		n, l := tieredWithUnverifiedStart(t, uploaded)
		expect.Equal(t, fmt.Sprintf("DoubtfulOffsets with %d records uploaded", uploaded), n.p.DoubtfulOffsets(), doubtful)
		expect.Equal(t, fmt.Sprintf("StartInDoubt with %d records uploaded", uploaded),
			replica.StartInDoubt(l, n.p.RemoteLog()), uploaded < 5)
	}
}

func TestUnverifiedStart_a_tiered_leader_waits_for_a_witness(t *testing.T) {
	n, l := tieredWithUnverifiedStart(t, 2)
	n.info.ELR = []int32{2}
	n.setISR(1)
	n.elect(1)
	expect.ErrorIs(t, "StartKnown before the witness has fetched", n.p.StartKnown(), replica.ErrNotLeader)
	n.fetch(2, 5)
	expect.Equal(t, "damaged offsets", l.Integrity().Damaged(), []storage.OffsetRange{{Start: 2, End: 5}})
}

func TestAFollowerDoesNotWaitForAWitnessThatEndsBeforeTheLeadersHole(t *testing.T) {
	for witnessEnd, want := range map[int64]error{2: nil, 3: storage.ErrDamaged} {
		n, _ := withUnverifiedStart(t)
		testkit.Check(t, n.p.Replicated(n.info.LeaderEpoch, stored(5, 0), 6, 2)) // the hole starts at offset 2
		n.setISR(1, 3)
		n.elect(1)
		fetch := func(follower int32, offset int64) error {
			r := n.replicaRead(follower, offset)
			r.LogStart, r.LastFetchedEpoch = 2, 0
			return errOf(released(n.p.ReadAsReplica(r)))
		}
		_ = fetch(3, witnessEnd) // it may fail at the hole, but the leader learns where the log ends
		expect.ErrorIs(t, fmt.Sprint("a fetch while the witness ends at ", witnessEnd), fetch(2, 5), want)
	}
}
