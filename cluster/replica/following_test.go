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

func (n *node) wantPosition(position replica.FollowerPosition) {
	n.t.Helper()
	got, ok := n.p.Following()
	expect.Equal(n.t, "the replica follows", ok, true)
	expect.Equal(n.t, "the follower's position", got, position)
}

func TestAFollowerAdoptsItsLeadersRecordsAndOffsets(t *testing.T) {
	n := newNode(t).create(0, 0, 1)
	n.wantPosition(replica.FollowerPosition{LastFetchedEpoch: -1, InSync: true})

	n.elect(0)
	var consumer watcher
	n.p.Watch(&consumer)
	testkit.Check(t, n.p.Replicated(1, stored(0, 0, 0), 0, 0))
	expect.Equal(t, "the consumer is woken without a new high watermark", consumer.woken(), false)

	partial := stored(1, 0, 1, 1)
	testkit.Check(t, n.p.Replicated(1, partial[:len(partial)-1], 2, 0)) // offset 1 again, 2, and a part of 3
	n.wantOffsets(0, 2, 3)
	expect.Equal(t, "the consumer is woken by a new high watermark", consumer.woken(), true)
	n.wantPosition(replica.FollowerPosition{LeaderEpoch: 1, Offset: 3, LastFetchedEpoch: 1, InSync: true})

	r := consumerRead(0)
	expect.ErrorIs(t, "a read that needs the leader", errOf(n.read(r)), replica.ErrNotLeader)
	r.FromFollower = true
	expect.Equal(t, "next offset after a read from the follower", testkit.Must(n.read(r)).Records.Next, 2)

	testkit.Check(t, n.p.Replicated(1, nil, 1, 1))
	n.wantOffsets(1, 2, 3)
	expect.Equal(t, "the consumer is woken by a new log start offset", consumer.woken(), true)
	testkit.Check(t, n.p.Replicated(1, nil, 9, 8))
	n.wantOffsets(3, 3, 3)

	n.diskErr = storage.ErrNoSpace
	expect.ErrorIs(t, "Replicated on a full disk", n.p.Replicated(1, stored(3, 1), 4, 0), storage.ErrNoSpace)
	testkit.Check(t, n.p.Replicated(1, stored(2, 1), 4, 0)) // nothing new needs no space
}

func TestAFollowerIgnoresResponsesOfOtherLeaders(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	testkit.Check(t, n.p.Replicated(0, stored(0, 0), 1, 0))
	for _, c := range []struct{ leader, epoch int32 }{{2, 0}, {-1, 2}, {1, 3}} {
		n.elect(c.leader)
		when := fmt.Sprintf(" once broker %d leads in epoch %d", c.leader, n.info.LeaderEpoch)
		of := fmt.Sprintf(" of epoch %d%s", c.epoch, when)
		expect.ErrorIs(t, "Replicated"+of, n.p.Replicated(c.epoch, stored(1, 0), 2, 0), replica.ErrFencedLeaderEpoch)
		expect.ErrorIs(t, "StartAt"+of, n.p.StartAt(c.epoch, 9), replica.ErrFencedLeaderEpoch)
		expect.ErrorIs(t, "ApplyDiverging"+of, n.p.ApplyDiverging(c.epoch, storage.EpochEnd{}, unknownStart),
			replica.ErrFencedLeaderEpoch)
		_, follows := n.p.Following()
		expect.Equal(t, "the replica follows"+when, follows, c.leader == 2)
	}
	n.wantOffsets(0, 1, 1)

	n.elect(2)
	n.wantPosition(replica.FollowerPosition{Leader: 2, LeaderEpoch: 4, Offset: 1, InSync: true})

	n.p.Stop(replica.ErrShuttingDown)
	expect.ErrorIs(t, "Replicated after Stop", n.p.Replicated(4, nil, 0, 0), replica.ErrShuttingDown)
	_, follows := n.p.Following()
	expect.Equal(t, "the replica follows after Stop", follows, false)
}

func TestAFollowerTruncatesAndRestartsItsLog(t *testing.T) {
	n := newNode(t).create(2, 1, 2)
	n.elect(2)
	testkit.Check(t, n.p.Replicated(1, stored(0, 0, 0, 1, 1), 2, 0))
	testkit.Check(t, n.p.ApplyDiverging(1, storage.EpochEnd{Epoch: 1, EndOffset: 3}, unknownStart))
	n.wantOffsets(0, 2, 3)

	n.view.Unclean = new(int32(1)) // only this permits the truncation of a committed record
	n.setISR(2)
	testkit.Check(t, n.p.ApplyDiverging(1, storage.EpochEnd{Epoch: 0, EndOffset: 1}, unknownStart))
	n.wantOffsets(0, 1, 1)

	testkit.Check(t, n.p.StartAt(1, 11))
	n.wantOffsets(11, 11, 11)

	// The leader's log starts in the middle of a batch.
	testkit.Check(t, n.p.Replicated(1, storedBatch(records(1, 1, 1), 10, 1), 13, 11))
	n.wantOffsets(11, 13, 13)

	if err := n.p.Replicated(1, storedBatch(records(1, 1, 1), 12, 1), 15, 11); err == nil {
		t.Error("Replicated with a batch that overlaps the log: got no error, want one")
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
	expect.Equal(t, "position of an empty mirror", empty, replica.MirrorPosition{LastEpoch: -1})
	expect.ErrorIs(t, "AppendMirrored with a later epoch", n.p.AppendMirrored(empty, stored(0, 0, 3)),
		replica.ErrEpochAhead)
	testkit.Check(t, n.p.AppendMirrored(empty, nil))
	testkit.Check(t, n.p.AppendMirrored(empty, stored(0, 0, 0, 2)))
	expect.Equal(t, "position after three records", n.mirrorPosition(), replica.MirrorPosition{End: 3, LastEpoch: 2})
	expect.Equal(t, "MessagesIn", n.stats.MessagesIn.Load(), 3)
	expect.Equal(t, "BytesIn", n.stats.BytesIn.Load(), 3*batchBytes)

	for _, outdated := range []replica.MirrorPosition{empty, {End: 2, LastEpoch: 2}, {End: 3, LastEpoch: 1}} {
		expect.ErrorIs(t, fmt.Sprintf("AppendMirrored at %+v", outdated), n.p.AppendMirrored(outdated, stored(3, 2)),
			replica.ErrMirrorMoved)
		expect.ErrorIs(t, fmt.Sprintf("RestartMirror at %+v", outdated), n.p.RestartMirror(outdated, 9),
			replica.ErrMirrorMoved)
	}

	n.fetch(2, 2)
	var consumer watcher
	n.p.Watch(&consumer)
	testkit.Check(t, n.p.AdvanceMirrorStart(0))
	expect.Equal(t, "the consumer is woken without a change", consumer.woken(), false)
	testkit.Check(t, n.p.AdvanceMirrorStart(1))
	expect.Equal(t, "the consumer is woken by a new log start offset", consumer.woken(), true)

	waiter := n.await(2)
	testkit.Check(t, n.p.TruncateMirror(n.mirrorPosition(), storage.EpochEnd{Epoch: 0, EndOffset: 2}, nil))
	expect.Equal(t, "position after the truncation", n.mirrorPosition(),
		replica.MirrorPosition{Start: 1, End: 2, LastEpoch: 0})
	expect.ErrorIs(t, "a waiter for a removed record", *waiter, replica.ErrNotLeader)
	expect.Equal(t, "the follower's lag after the truncation", n.p.FollowerLags()[0].Records, -1)
	expect.ErrorIs(t, "AppendMirrored with another last epoch",
		n.p.AppendMirrored(replica.MirrorPosition{End: 2, LastEpoch: 1}, nil),
		replica.ErrMirrorMoved)
	f := n.replicaRead(2, 1)
	f.LastFetchedEpoch = 2 // the follower still has the removed epoch
	expect.Equal(t, "diverging epoch for a follower with the removed epoch", testkit.Must(n.p.ReadAsReplica(f)).Diverging,
		&storage.EpochEnd{Epoch: 0, EndOffset: 2})
	f.LastFetchedEpoch = 0
	expect.Equal(t, "diverging epoch for a follower without the removed epoch",
		testkit.Must(released(n.p.ReadAsReplica(f))).Diverging, nil)

	testkit.Check(t, n.p.RestartMirror(n.mirrorPosition(), 50))
	f.Offset = 50
	expect.Equal(t, "diverging epoch of an empty log", testkit.Must(n.p.ReadAsReplica(f)).Diverging, nil)
	testkit.Check(t, n.p.AppendMirrored(replica.MirrorPosition{End: 50, LastEpoch: 0}, stored(50, 1)))
	testkit.Check(t, n.p.AdvanceMirrorStart(51)) // not committed yet
	n.wantOffsets(50, 50, 51)
	n.diskErr = storage.ErrNoSpace
	expect.ErrorIs(t, "AppendMirrored on a full disk", n.p.AppendMirrored(n.mirrorPosition(), stored(51, 1)),
		storage.ErrNoSpace)
}

func TestAMirrorsHighWatermarkStaysWithinItsRewoundLog(t *testing.T) {
	truncate := func(end int64) func(*node) error {
		return func(n *node) error {
			return n.p.TruncateMirror(n.mirrorPosition(), storage.EpochEnd{EndOffset: end}, nil)
		}
	}
	restart := func(offset int64) func(*node) error {
		return func(n *node) error { return n.p.RestartMirror(n.mirrorPosition(), offset) }
	}
	for name, c := range map[string]struct {
		rewind                    func(*node) error
		start, highWatermark, end int64
	}{
		"truncation above it": {truncate(13), 10, 12, 13},
		"truncation below it": {truncate(11), 10, 11, 11},
		"restart above it":    {restart(50), 50, 50, 50},
		"restart below it":    {restart(4), 4, 4, 4},
	} {
		t.Run(name, func(t *testing.T) {
			n := newMirror(t, 1, 2)
			testkit.Check(t, restart(10)(n))
			testkit.Check(t, n.p.AppendMirrored(n.mirrorPosition(), stored(10, 0, 0, 0, 0)))
			n.fetch(2, 12)
			n.wantOffsets(10, 12, 14)

			testkit.Check(t, c.rewind(n))
			n.wantOffsets(c.start, c.highWatermark, c.end)
			expect.Equal(t, "the log's high watermark", n.p.OpenedLog().HighWatermark(), c.highWatermark)

			testkit.Check(t, n.p.AppendMirrored(n.mirrorPosition(), stored(c.end, 0)))
			n.wantOffsets(c.start, c.highWatermark, c.end+1)
			n.fetch(2, c.end+1)
			n.wantOffsets(c.start, c.end+1, c.end+1)
		})
	}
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
			expect.ErrorIs(t, "AppendMirrored", n.p.AppendMirrored(replica.MirrorPosition{}, nil), c.mirroring)
			expect.ErrorIs(t, "AdvanceMirrorStart", n.p.AdvanceMirrorStart(0), c.mirroring)
			expect.Equal(t, "a client's append", n.tryAppend(1), c.client)
			expect.Equal(t, "DeleteRecords", errOf(n.p.DeleteRecords(0)), c.client)
			marker := request(-1, batch.EndTxnMarker(1, 7, 0, batch.ControlAbort, 0))
			marker.Origin = storage.OriginCoordinator
			expect.ErrorIs(t, "a marker's append", errOf(n.p.Append(marker)), c.marker)
		})
	}
}

func TestAFollowerSkipsNoBatchWithALoweredOffset(t *testing.T) {
	n := newFollower(t)
	expect.ErrorIs(t, "Replicated with offset 4 lowered to 0",
		n.p.Replicated(1, append(stored(0, 1), stored(5, 1)...), 3, 0), storage.ErrCorruptMessage)
	testkit.Check(t, n.p.Replicated(1, append(stored(3, 1), stored(5, 1)...), 3, 0)) // a resent batch before a real gap
}
