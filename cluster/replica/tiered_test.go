package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// tieredNode is a node whose log has one batch in each segment. It is its own controller and object store.
type tieredNode struct {
	*node
	remote     metadata.RemoteLog
	objects    map[string][]byte
	unverified bool
	// storeErr is what the controller and the store return. end is what LoadRemoteEnd does.
	storeErr error
	end      *replica.RemoteEnd
}

func newTieredNode(t *testing.T, leader int32) *tieredNode {
	n := &tieredNode{node: newNode(t), remote: metadata.RemoteLog{Enabled: true}, objects: map[string][]byte{}}
	n.cfg.SegmentBytes, n.cfg.Tiering = int(batchBytes), storage.TieringConfig{Enabled: true, LocalRetentionBytes: -1}
	n.host.Tier = n
	n.create(leader, 1, 2).setISR(leader)
	n.publish()
	return n
}

func (n *tieredNode) publish() {
	n.info.Remote = new(n.remote)
	n.setISR(n.info.ISR...)
}

// upload adds a segment with one record.
func (n *tieredNode) upload(epoch int32, millis int64) {
	n.t.Helper()
	w := object.NewWriter(nil)
	testkit.Check(n.t, w.Append(storedBatch(records(millis), n.remote.End, epoch)))
	data, summary := w.Finish(nil, nil)
	s := metadata.RemoteSegment{Base: n.remote.End, End: n.remote.End + 1, Bytes: summary.Bytes,
		ObjectBytes: int64(len(data)), MaxTimestamp: millis, LastEpoch: epoch}
	n.objects[s.Key("store", n.p.TopicID(), 0)] = data
	n.remote.Segments, n.remote.End = append(slices.Clone(n.remote.Segments), s), s.End
	n.publish()
}

func (n *tieredNode) Verified() bool { return !n.unverified }

func (n *tieredNode) AdvanceLogStart(_ *replica.Partition, _ int32, offset int64) error {
	if n.storeErr == nil {
		n.remote.Start, n.remote.Segments = offset, n.remote.From(offset)
		n.publish()
	}
	return n.storeErr
}

func (n *tieredNode) LoadRemoteEnd(context.Context, *replica.Partition, int64) (*replica.RemoteEnd, error) {
	return n.end, n.storeErr
}

func (n *tieredNode) ReadAt(_ context.Context, name string, buf []byte, offset int64) error {
	time.Sleep(time.Millisecond)
	copy(buf, n.objects[name][offset:])
	return nil
}

// withRemoteRecords runs a test with a leader that has these timestamps. All but the last are only in the store.
func withRemoteRecords(t *testing.T, timestamps []int64, test func(*testing.T, *tieredNode)) {
	synctest.Test(t, func(t *testing.T) {
		n, start := newTieredNode(t, 1), time.Now()
		n.host.Remote = object.NewReader(object.Config{Store: n, StoreID: func() string { return "store" },
			CacheBytes: 64 << 20, Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return time.Since(start) },
			AfterFunc: func(d time.Duration, f func()) func() bool { return time.AfterFunc(d, f).Stop },
			Go:        func(f func()) { go f() },
		}, object.Settings{Downloads: 2, MaxQueued: 10, BytesPerSecond: 1 << 40, QuotaSamples: 11, QuotaSample: time.Second})
		defer n.host.Remote.Close()
		for i, millis := range timestamps {
			testkit.Must(n.p.Append(request(1, records(millis))))
			if i < len(timestamps)-1 {
				n.upload(0, millis)
			}
		}
		n.p.ApplyLocalRetention(timestamps[len(timestamps)-1]+1000, n.remote.End)
		test(t, n)
	})
}

func TestTieredRecordsAreReadFromTheStore(t *testing.T) {
	withRemoteRecords(t, []int64{10, 30, 20}, func(t *testing.T, n *tieredNode) {
		n.wantOffsets(0, 3, 3)
		expect.Equal(t, "local log start offset", n.p.LocalLogStartOffset(), 2)
		expect.ErrorIs(t, "the first read", errOf(n.read(consumerRead(1))), replica.ErrRemotePending)
		canceled, cancel := context.WithCancel(t.Context())
		cancel()
		expect.ErrorIs(t, "a canceled read", errOf(n.p.ReadWait(canceled, consumerRead(0))), context.Canceled)

		for offset := range int64(3) {
			r := consumerRead(offset)
			r.MaxBytes, r.AtLeastOne = 1, true
			got := testkit.Must(released(n.p.ReadWait(t.Context(), r)))
			at := fmt.Sprint(" of a read at offset ", offset)
			expect.Equal(t, "next offset"+at, got.Records.Next, offset+1)
			expect.Equal(t, "log start offset"+at, got.LogStartOffset, 0)
			expect.Equal(t, "aborted transactions"+at, got.Aborted, nil)
			expect.Equal(t, "OlderSegment"+at, got.OlderSegment, true)
		}

		moved, err := n.p.ReadAsReplica(n.replicaRead(2, 1))
		expect.ErrorIs(t, "a follower's fetch of a remote offset", err, replica.ErrOffsetMovedToTieredStorage)
		expect.Equal(t, "high watermark in that response", moved.HighWatermark, 3)
		expect.Equal(t, "log start offset in that response", moved.LogStartOffset, 0)
		expect.Equal(t, "an append's log start", testkit.Must(n.p.Append(request(1, records(1)))).LogStartOffset, 0)

		n.host.Remote = nil
		expect.ErrorIs(t, "a read without a store", errOf(n.read(consumerRead(0))), replica.ErrRemoteUnavailable)
		expect.ErrorIs(t, "a lookup without a store", errOf(n.p.MaxTimestamp()), replica.ErrRemoteUnavailable)
	})
}

func TestLookupsByTimeSearchBothTiers(t *testing.T) {
	// latest is the offset with the largest timestamp, and after the first offset with one above 30.
	for local, c := range map[int64]struct{ latest, after int64 }{20: {1, -1}, 30: {1, -1}, 31: {2, 2}} {
		latest, after := c.latest, c.after
		withRemoteRecords(t, []int64{10, 30, local}, func(t *testing.T, n *tieredNode) {
			with := fmt.Sprint(" with the local timestamp ", local)
			expect.Equal(t, "offset of the largest timestamp"+with,
				testkit.Must(replica.AwaitRemote(t.Context(), n.p, n.p.MaxTimestamp)).Offset, latest)
			for millis, offset := range map[int64]int64{0: 0, 11: 1, 31: after} {
				found := testkit.Must(replica.AwaitRemote(t.Context(), n.p, func() (storage.TimestampOffset, error) {
					return n.p.OffsetForTimestamp(millis, replica.ReadUncommitted)
				}))
				expect.Equal(t, fmt.Sprint("offset for the timestamp ", millis, with), found.Offset, offset)
			}
		})
	}
}

func TestTheControllerMovesTheStartOfATieredLog(t *testing.T) {
	withRemoteRecords(t, []int64{10, 30, 20}, func(t *testing.T, n *tieredNode) {
		n.brokers[2].Fenced, n.storeErr = true, replica.ErrFencedLeaderEpoch
		expect.Equal(t, "DeleteRecords before 0", testkit.Must(n.p.DeleteRecords(0)), replica.DeletedRecords{})
		expect.ErrorIs(t, "DeleteRecords without the controller", errOf(n.p.DeleteRecords(1)), n.storeErr)
		n.storeErr = nil
		for _, offset := range []int64{1, 3} {
			call := fmt.Sprint("DeleteRecords before ", offset)
			expect.Equal(t, call, testkit.Must(n.p.DeleteRecords(offset)),
				replica.DeletedRecords{Before: offset, LowWatermark: offset, Advanced: true})
			expect.Equal(t, "local log start offset after "+call, n.p.OpenedLog().LogStartOffset(), max(offset, 2))
			expect.ErrorIs(t, "a follower's fetch of a deleted offset after "+call,
				errOf(n.p.ReadAsReplica(n.replicaRead(2, offset-1))), storage.ErrOffsetOutOfRange)
			expect.ErrorIs(t, "a read of a deleted offset after "+call, errOf(n.read(consumerRead(offset-1))),
				storage.ErrOffsetOutOfRange)
		}

		numbered := func(sequence int32) error {
			return errOf(n.p.Append(request(1, batch.NewBuilder().SetProducer(7, 0, sequence).Append(1, nil, nil).Build())))
		}
		testkit.Check(t, numbered(0))
		expect.ErrorIs(t, "an append with a sequence gap", numbered(5), storage.ErrOutOfOrderSequence)
		n.host.Tier = nil
		expect.ErrorIs(t, "DeleteRecords without a store", errOf(n.p.DeleteRecords(4)), replica.ErrNotLeader)
	})
}

func TestAFollowerReportsNoStorageErrorForADeletionThatItsMetadataLacks(t *testing.T) {
	withRemoteRecords(t, []int64{10, 30, 20}, func(t *testing.T, n *tieredNode) {
		n.elect(2)
		testkit.Check(t, n.p.Replicated(1, stored(3, 1, 1), 5, 4)) // the leader's log starts at 4
		r := consumerRead(3)
		r.FromFollower = true
		result, err := n.read(r)
		expect.RequireNoError(t, "a read of a deleted offset before the metadata arrives", err)
		expect.Equal(t, "the broker that the consumer is sent to", result.Redirect, new(int32(2)))

		testkit.Check(t, n.AdvanceLogStart(n.p, 1, 4))
		expect.ErrorIs(t, "the same read afterwards", errOf(n.read(r)), storage.ErrOffsetOutOfRange)
	})
}

func TestAFollowerDeletesOnlyCommittedRecordsThatTheStoreHasToo(t *testing.T) {
	for name, c := range map[string]struct {
		highWatermark int64
		secondEpoch   int32
		unverified    bool
		want          int64
	}{
		"both are copied": {3, 0, false, 2}, "one is committed": {1, 0, false, 1}, "none is committed": {0, 0, false, 0},
		"the store has other records": {3, 1, false, 0}, "the store is unverified": {3, 0, true, 0},
	} {
		n := newTieredNode(t, 2)
		expect.Equal(t, name+": CopiedEnd before the log is open", n.p.CopiedEnd(), 0)
		for offset := range int64(3) {
			testkit.Check(t, n.p.Replicated(0, stored(offset, 0), c.highWatermark, 0))
		}

		n.unverified, n.cfg.Tiering.LocalRetentionMillis, n.cfg.Tiering.LocalRetentionBytes = c.unverified, -1, batchBytes
		n.p.Configure(&replica.LogSettings{Log: n.cfg})
		n.upload(0, 1)
		n.upload(c.secondEpoch, 1)
		expect.Equal(t, name+": segments deleted without evidence", n.p.ApplyRetention(1), 0)
		expect.Equal(t, name+": CopiedEnd", n.p.CopiedEnd(), c.want)
		expect.Equal(t, name+": RetentionDue before local retention", n.p.RetentionDue(1), c.want > 0)
		expect.Equal(t, name+": segments deleted by local retention", n.p.ApplyLocalRetention(1, 3), int(c.want))
		expect.Equal(t, name+": RetentionDue after local retention", n.p.RetentionDue(1), false)

		testkit.Check(t, n.AdvanceLogStart(n.p, 0, 2))
		expect.Equal(t, name+": RetentionDue after the log start has advanced", n.p.RetentionDue(1),
			c.want < min(c.highWatermark, 2))
		n.p.ApplyRetention(1)
		expect.Equal(t, name+": local log start offset", n.p.OpenedLog().LogStartOffset(), min(c.highWatermark, 2))
	}
}

func TestALeaderWhoseLogContradictsTheStoreContinuesAtItsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		local  []int32
		behind bool
	}{
		"empty": {nil, true}, "shorter": {[]int32{0}, true}, "other records": {[]int32{0, 1, 1}, true},
		"the same": {[]int32{0, 0}, false}, "longer": {[]int32{0, 0, 1}, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newTieredNode(t, 2)
			n.elect(2)
			n.upload(0, 1)
			n.upload(0, 1)
			if c.local != nil { // otherwise the log is opened after the election
				testkit.Check(t, n.p.Replicated(1, stored(0, c.local...), 0, 0))
			}
			expect.Equal(t, "BehindTier of a follower", n.p.BehindTier(), false)

			n.info.ISR = []int32{1}
			n.elect(1)
			serving := n.p.Serving()
			_, leads := n.p.TieredLeader()
			_, follows := n.p.Following()
			expect.Equal(t, "BehindTier after the election", n.p.BehindTier(), c.behind)
			expect.Equal(t, fmt.Sprintf("the leader serves after the election (error: %v)", serving), serving == nil, !c.behind)
			expect.Equal(t, "TieredLeader after the election", leads, !c.behind)
			expect.Equal(t, "Following after the election", follows, false)

			n.end = &replica.RemoteEnd{Offset: 3} // of metadata that this node hasn't applied yet
			testkit.Check(t, n.p.LeadFromRemoteEnd(t.Context()))
			n.storeErr = replica.ErrRemoteUnavailable
			err := n.p.LeadFromRemoteEnd(t.Context())
			expect.Equal(t, fmt.Sprintf("LeadFromRemoteEnd fails without the store (error: %v)", err), err != nil, c.behind)
			expect.Equal(t, "BehindTier without the store", n.p.BehindTier(), c.behind)

			n.storeErr = nil
			n.end = &replica.RemoteEnd{Offset: 2, State: storage.ResumeState{Epochs: make([]storage.EpochStart, 1)}}
			testkit.Check(t, n.p.LeadFromRemoteEnd(t.Context()))

			next := int64(len(c.local))
			if c.behind {
				next = 2
			}
			n.append(-1, 1)
			view, leads := n.p.TieredLeader()
			expect.Equal(t, "BehindTier after LeadFromRemoteEnd", n.p.BehindTier(), false)
			expect.Equal(t, "TieredLeader after LeadFromRemoteEnd", leads, true)
			expect.Equal(t, "high watermark after an append", view.HighWatermark, next+1)
			expect.Equal(t, "epoch of offset 1", n.p.EpochOf(1), 0)
			expect.Equal(t, "epoch of the appended record", n.p.EpochOf(next), 2)
		})
	}
}

func TestAnEmptyFollowerSkipsWhatTheStoreHas(t *testing.T) {
	n := newTieredNode(t, 2)
	skips := func() bool {
		position, _ := n.p.Following()
		return position.SkipsRemote
	}
	expect.Equal(t, "SkipsRemote with an empty store", skips(), false)
	n.upload(0, 1)
	expect.Equal(t, "SkipsRemote with a remote segment", skips(), true)
	n.p.FetchRemoteRecords(0)
	expect.Equal(t, "SkipsRemote after the store has failed", skips(), false)
	n.elect(2)
	testkit.Check(t, n.p.StartAt(1, 1)) // as after a crash before the epochs were stored
	expect.Equal(t, "SkipsRemote without its epochs", skips(), true)

	n.end = &replica.RemoteEnd{Offset: 1, State: storage.ResumeState{Epochs: make([]storage.EpochStart, 1)}}
	end := testkit.Must(n.p.LoadRemoteEnd(t.Context(), 1))
	expect.ErrorIs(t, "StartAtRemoteEnd in an old epoch", n.p.StartAtRemoteEnd(0, end), replica.ErrFencedLeaderEpoch)
	testkit.Check(t, n.p.StartAtRemoteEnd(1, end))
	n.wantOffsets(0, 1, 1)
	expect.Equal(t, "SkipsRemote at the remote end", skips(), false)
	testkit.Check(t, n.p.Replicated(1, stored(1, 0), 1, 0))
	n.upload(0, 1)
	n.upload(0, 1)
	expect.Equal(t, "SkipsRemote with local records", skips(), false)
}

func TestDisablingTieringKeepsTheLogStart(t *testing.T) {
	n := newTieredNode(t, 1)
	for range 3 {
		testkit.Must(n.p.Append(request(1, records(1))))
	}
	testkit.Check(t, n.AdvanceLogStart(n.p, 0, 2)) // as a former leader would
	n.wantOffsets(2, 3, 3)
	n.remote = metadata.RemoteLog{Version: 1}
	n.publish()
	n.wantOffsets(2, 3, 3)
}
