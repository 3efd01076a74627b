package replica_test

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

func (n *node) wantPosition(position replica.FollowerPosition) {
	n.t.Helper()
	got, ok := n.p.Following()
	want(n.t, "the follower's position", []any{got, ok}, []any{position, true})
}

func TestAFollowerAdoptsItsLeadersRecordsAndOffsets(t *testing.T) {
	n := newNode(t).create(0, 0, 1)
	n.wantPosition(replica.FollowerPosition{LastFetchedEpoch: -1, InSync: true})
	n.elect(0)
	var consumer watcher
	n.p.Watch(&consumer)
	testkit.Check(t, n.p.Replicated(1, stored(0, 0, 0), 0, 0))
	want(t, "woken without a new high watermark", consumer.woken(), false)
	partial := stored(1, 0, 1, 1)
	testkit.Check(t, n.p.Replicated(1, partial[:len(partial)-1], 2, 0)) // offset 1 again, 2, and a part of 3
	n.wantOffsets(0, 2, 3)
	want(t, "woken", consumer.woken(), true)
	n.wantPosition(replica.FollowerPosition{LeaderEpoch: 1, Offset: 3, LastFetchedEpoch: 1, InSync: true})

	r := consumerRead(0)
	wantErr(t, "a read that needs the leader", errOf(n.read(r)), replica.ErrNotLeader)
	r.FromFollower = true
	want(t, "a read from the follower", testkit.Must(n.read(r)).Records.Next, 2)

	testkit.Check(t, n.p.Replicated(1, nil, 1, 1))
	n.wantOffsets(1, 2, 3)
	want(t, "woken by the log start", consumer.woken(), true)
	testkit.Check(t, n.p.Replicated(1, nil, 9, 8))
	n.wantOffsets(3, 3, 3)
	n.diskErr = storage.ErrNoSpace
	wantErr(t, "a full disk", n.p.Replicated(1, stored(3, 1), 4, 0), storage.ErrNoSpace)
	testkit.Check(t, n.p.Replicated(1, stored(2, 1), 4, 0)) // nothing new needs no space
}

func TestAFollowerIgnoresResponsesOfOtherLeaders(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, stored(0, 0), 1, 0))
	for _, c := range []struct{ leader, epoch int32 }{{2, 0}, {-1, 2}, {1, 3}} {
		n.elect(c.leader)
		for _, err := range []error{n.p.Replicated(c.epoch, stored(1, 0), 2, 0), n.p.StartAt(c.epoch, 9),
			n.p.Diverged(c.epoch, storage.EpochEnd{})} {
			wantErr(t, "a response", err, replica.ErrFencedLeaderEpoch)
		}
		_, follows := n.p.Following()
		want(t, "follows", follows, c.leader == 2)
	}
	n.wantOffsets(0, 1, 1)
	n.elect(2)
	n.wantPosition(replica.FollowerPosition{Leader: 2, LeaderEpoch: 4, Offset: 1, InSync: true})
	n.p.Stop(replica.ErrShuttingDown)
	wantErr(t, "after Stop", n.p.Replicated(4, nil, 0, 0), replica.ErrShuttingDown)
	_, follows := n.p.Following()
	want(t, "follows after Stop", follows, false)
}

func TestAFollowerTruncatesAndRestartsItsLog(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	n.elect(2)
	testkit.Check(t, n.p.Replicated(1, stored(0, 0, 0, 1, 1), 2, 0))
	testkit.Check(t, n.p.Diverged(1, storage.EpochEnd{Epoch: 1, EndOffset: 3}))
	n.wantOffsets(0, 2, 3)
	n.view.Unclean = new(int32(1)) // only this permits the truncation of a committed record
	testkit.Check(t, n.p.Diverged(1, storage.EpochEnd{Epoch: 0, EndOffset: 1}))
	n.wantOffsets(0, 1, 1)
	testkit.Check(t, n.p.StartAt(1, 11))
	n.wantOffsets(11, 11, 11)
	// The leader's log starts in the middle of a batch.
	testkit.Check(t, n.p.Replicated(1, storedBatch(records(1, 1, 1), 10, 1), 13, 11))
	n.wantOffsets(11, 13, 13)
	if err := n.p.Replicated(1, storedBatch(records(1, 1, 1), 12, 1), 15, 11); err == nil {
		t.Error("a batch that overlaps the log is accepted")
	}
	n.wantOffsets(11, 13, 13)
}

func newMirror(t *testing.T, replicas ...int32) *node {
	n := newNode(t)
	n.view.Mirror = metadata.Following
	n.create(1, replicas...)
	n.elect(1)
	n.elect(1)
	return n
}

func (n *node) mirrorPosition() replica.MirrorPosition { return testkit.Must(n.p.MirrorPosition()) }

func TestAMirrorKeepsTheOffsetsAndEpochsOfItsSource(t *testing.T) {
	n := newMirror(t, 1, 2)
	empty := n.mirrorPosition()
	want(t, "the position", empty, replica.MirrorPosition{LastEpoch: -1})
	wantErr(t, "a later epoch", n.p.AppendMirrored(empty, stored(0, 0, 3)), replica.ErrEpochAhead)
	testkit.Check(t, n.p.AppendMirrored(empty, nil))
	testkit.Check(t, n.p.AppendMirrored(empty, stored(0, 0, 0, 2)))
	want(t, "the position", n.mirrorPosition(), replica.MirrorPosition{End: 3, LastEpoch: 2})
	want(t, "counters", []int64{n.stats.MessagesIn.Load(), n.stats.BytesIn.Load()}, []int64{3, 3 * batchBytes})
	for _, outdated := range []replica.MirrorPosition{empty, {End: 2, LastEpoch: 2}, {End: 3, LastEpoch: 1}} {
		wantErr(t, "AppendCopied", n.p.AppendMirrored(outdated, stored(3, 2)), replica.ErrMirrorMoved)
		wantErr(t, "RestartCopy", n.p.RestartMirror(outdated, 9), replica.ErrMirrorMoved)
	}
	n.fetch(2, 2)
	var consumer watcher
	n.p.Watch(&consumer)
	testkit.Check(t, n.p.AdvanceMirrorStart(0))
	want(t, "woken without a change", consumer.woken(), false)
	testkit.Check(t, n.p.AdvanceMirrorStart(1))
	want(t, "woken", consumer.woken(), true)

	waiter := n.await(2)
	testkit.Check(t, n.p.TruncateMirror(n.mirrorPosition(), storage.EpochEnd{Epoch: 0, EndOffset: 2}))
	want(t, "after the truncation", n.mirrorPosition(), replica.MirrorPosition{Start: 1, End: 2, LastEpoch: 0})
	wantErr(t, "a waiter for a removed record", *waiter, replica.ErrNotLeader)
	want(t, "the follower's position is forgotten", n.p.FollowerLags()[0].Records, -1)
	wantErr(t, "another last epoch", n.p.AppendMirrored(replica.MirrorPosition{End: 2, LastEpoch: 1}, nil),
		replica.ErrMirrorMoved)
	f := n.replicaRead(2, 1)
	f.LastFetchedEpoch = 2 // the follower still has the removed epoch
	want(t, "diverging", testkit.Must(n.p.ReadAsReplica(f)).Diverging, &storage.EpochEnd{Epoch: 0, EndOffset: 2})
	f.LastFetchedEpoch = 0
	want(t, "diverging", testkit.Must(released(n.p.ReadAsReplica(f))).Diverging, nil)

	testkit.Check(t, n.p.RestartMirror(n.mirrorPosition(), 50))
	f.Offset = 50
	want(t, "diverging from an empty log", testkit.Must(n.p.ReadAsReplica(f)).Diverging, nil)
	testkit.Check(t, n.p.AppendMirrored(replica.MirrorPosition{End: 50, LastEpoch: 0}, stored(50, 1)))
	testkit.Check(t, n.p.AdvanceMirrorStart(51)) // not committed yet
	n.wantOffsets(50, 50, 51)
	n.diskErr = storage.ErrNoSpace
	wantErr(t, "a full disk", n.p.AppendMirrored(n.mirrorPosition(), stored(51, 1)), storage.ErrNoSpace)
}

func TestAMirrorAcceptsLocalWritesOnlyAfterItsPromotion(t *testing.T) {
	readOnly := metadata.ReadOnlyMirrorError("orders", "link")
	for state, c := range map[metadata.MirrorState]struct{ client, marker, mirroring error }{
		metadata.Following: {readOnly, storage.ErrInvalidProducerEpoch, nil},
		metadata.Promoting: {replica.ErrNotLeader, storage.ErrInvalidProducerEpoch, nil},
		metadata.Sealed:    {replica.ErrNotLeader, nil, replica.ErrNotLeader},
		metadata.Promoted:  {nil, nil, replica.ErrNotLeader},
	} {
		t.Run(string(state), func(t *testing.T) {
			n := newMirror(t, 1)
			n.view.Mirror = state
			n.elect(1)
			wantErr(t, "AppendCopied", n.p.AppendMirrored(replica.MirrorPosition{}, nil), c.mirroring)
			wantErr(t, "AdvanceCopyStart", n.p.AdvanceMirrorStart(0), c.mirroring)
			want(t, "a client's append", n.tryAppend(1), c.client)
			want(t, "DeleteRecords", errOf(n.p.DeleteRecords(0)), c.client)
			marker := request(-1, batch.EndTxnMarker(1, 7, 0, batch.ControlAbort, 0))
			marker.Origin = storage.OriginCoordinator
			wantErr(t, "a marker", errOf(n.p.Append(marker)), c.marker)
		})
	}
}

func TestAFollowerSkipsNoBatchWithALoweredOffset(t *testing.T) {
	n := newFollower(t)
	wantErr(t, "offset 4 as 0", n.p.Replicated(1, append(stored(0, 1), stored(5, 1)...), 3, 0), storage.ErrCorruptMessage)
	testkit.Check(t, n.p.Replicated(1, append(stored(3, 1), stored(5, 1)...), 3, 0)) // a resent batch before a real gap
}
