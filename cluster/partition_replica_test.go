package cluster

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// pairedReplica is one of two replicas that the test drives by hand.
type pairedReplica struct {
	*replica.Partition
	t       testing.TB
	id      int32
	openLog func() (*storage.Log, error)
	// changed counts the calls of ISRChanged, which also calls isrChanged if that isn't nil.
	changed    int
	isrChanged func(*replica.Partition)
	brokers    map[int32]*metadata.BrokerInfo
	highWater  int64 // the checkpointed high watermark
}

// handPair returns the replicas of brokers 1 and 2. Broker 1 leads with epoch 1.
func handPair(t testing.TB) (one, two *pairedReplica, info *metadata.PartitionInfo) {
	t.Helper()
	info = &metadata.PartitionInfo{Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1, LeaderEpoch: 1,
		PartitionEpoch: 1}
	open := func(id int32) *pairedReplica {
		r := &pairedReplica{t: t, id: id, brokers: map[int32]*metadata.BrokerInfo{1: {ID: 1, Epoch: 1}, 2: {ID: 2, Epoch: 2}}}
		m, err := dirs.OpenManager(context.Background(),
			dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}), Dirs: []string{"/d"}, ClusterID: "c", NodeID: id})
		testkit.Check(t, err)
		t.Cleanup(func() { _ = m.Close() })
		r.openLog = func() (*storage.Log, error) {
			return m.Open(modelTP, metadatatest.ID(1), storage.DefaultLogConfig())
		}
		host := &replica.Host{
			NodeID: id, LagMillis: 1 << 40, NowMillis: nowMillis,
			Open:                      func(*replica.Partition) (*storage.Log, error) { return r.openLog() },
			Background:                func(f func()) { f() },
			FlushLater:                func(p *replica.Partition, _ int64) { p.Flush() },
			Metadata:                  &metadatatest.View{Brokers: r.brokers},
			CheckpointedHighWatermark: func(storage.TopicPartition) (int64, bool) { return r.highWater, true },
			OnISRChange: func(p *replica.Partition) {
				if r.changed++; r.isrChanged != nil {
					r.isrChanged(p)
				}
			},
		}
		r.Partition = replica.NewPartition(host, modelTP, metadatatest.ID(1), info, 1, &replica.TopicStats{})
		return r
	}
	return open(1), open(2), info
}

func (r *pairedReplica) put(b batch.Batch) storage.AppendInfo {
	r.t.Helper()
	info, err := r.Append(replica.AppendRequest{Batch: b, Acks: -1})
	testkit.Check(r.t, err)
	return info
}

// fetchOnce makes a follower fetch once from its leader and handle the response.
func (r *pairedReplica) fetchOnce(leader *pairedReplica) {
	r.t.Helper()
	f, ok := r.Following()
	if !ok {
		r.t.Fatalf("replica %d follows no leader, want it to follow %d", r.id, leader.id)
	}
	got, err := leader.ReadAsReplica(replica.ReplicaRead{ReplicaID: r.id, ReplicaEpoch: r.brokers[r.id].Epoch,
		Offset: f.Offset, LogStart: f.LogStart, MaxBytes: 1 << 20,
		CurrentLeaderEpoch: f.LeaderEpoch, LastFetchedEpoch: f.LastFetchedEpoch})
	expect.RequireNoError(r.t, "follower's fetch", err)
	if got.Diverging != nil {
		err = r.ApplyDiverging(f.LeaderEpoch, *got.Diverging, replica.Fetched{LogStart: got.LogStartOffset,
			Compaction: got.Compaction})
	} else {
		var b []byte
		if b, err = metadata.AppendRecords(nil, got.Records); err != nil {
			r.t.Fatal(err)
		}
		err = r.Replicated(f.LeaderEpoch, b, got.HighWatermark, got.LogStartOffset)
	}
	expect.RequireNoError(r.t, "handling the response to a follower's fetch", err)
}

// led returns the partition's metadata once the broker by leads it with the given epoch.
func led(info *metadata.PartitionInfo, by, epoch int32) *metadata.PartitionInfo {
	next := *info
	next.Leader, next.LeaderEpoch, next.PartitionEpoch = by, epoch, info.PartitionEpoch+epoch
	return &next
}

func TestLeaderChange_REPL_03_15_PROD_26_keeps_committed_records_and_fails_the_others(t *testing.T) {
	t.Run("IDEM-07 a producer's first batch that came too soon isn't overtaken", func(t *testing.T) {
		_, two, info := handPair(t)
		send := func(sequence int32) error {
			records := batch.NewBuilder().SetProducer(7, 0, sequence).Append(nowMillis(), nil, []byte("x")).Build()
			_, err := two.Append(replica.AppendRequest{Batch: batchtest.Parse(records), Acks: -1})
			return err
		}
		expect.RequireErrorIs(t, "first batch before the replica leads", send(0), replica.ErrNotLeader)
		two.Update(led(info, 2, 2), 1)
		expect.RequireErrorIs(t, "second batch once it leads", send(1), storage.ErrOutOfOrderSequence)
		for sequence := range int32(2) {
			expect.RequireNoError(t, fmt.Sprint("retry of sequence ", sequence), send(sequence))
		}
	})
	t.Run("waiting producers, readers and followers are notified immediately", func(t *testing.T) {
		one, _, info := handPair(t)
		a := one.put(testBatch("a"))
		already, done := await(t, one.Partition, a.LastOffset)
		readers, followers := newTestWatcher(), newTestWatcher()
		one.Watch(readers)
		one.WatchEnd(followers)

		one.Update(led(info, 2, 2), 1)
		expect.RequireEqual(t, "whether the record was committed without the follower", already, false)
		expect.RequireErrorIs(t, "wait for the commit after the leader change", done(), replica.ErrNotLeader)
		for what, w := range map[string]*testWatcher{"readers": readers, "followers": followers} {
			if woken, _ := w.take(); woken == 0 {
				t.Errorf("wake-ups of %s by the leader change: got 0, want at least 1", what)
			}
		}

		_, err := one.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1})
		expect.ErrorIs(t, "append to the former leader", err, replica.ErrNotLeader)
		_, err = one.Read(fetch(0))
		expect.ErrorIs(t, "read from the former leader", err, replica.ErrNotLeader)
		_, err = one.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, CurrentLeaderEpoch: 1, LastFetchedEpoch: -1})
		expect.ErrorIs(t, "follower's fetch from the former leader", err, replica.ErrNotLeader)
	})
	t.Run("what was appended under an earlier leadership isn't taken for committed, whatever is at its offset now",
		func(t *testing.T) {
			one, two, info := handPair(t)
			lost := one.put(testBatch("lost"))
			expect.RequireEqual(t, "leader epoch of the append", lost.LeaderEpoch, 1)

			one.Update(led(info, 2, 2), 1)
			two.Update(led(info, 2, 2), 1)
			two.put(testBatch("kept"))
			for range 3 { // one learns that its log diverges, fetches "kept", and reports that it has it
				one.fetchOnce(two)
			}
			one.Update(led(info, 1, 3), 1)
			two.Update(led(info, 1, 3), 1)
			two.fetchOnce(one)

			_, highWatermark, _ := one.Offsets()
			expect.RequireEqual(t, "high watermark", highWatermark, 1)
			expect.Equal(t, "whether the lost record counts as committed", one.Committed(lost.LastOffset, lost.LeaderEpoch),
				false)
			var told error
			already, _ := one.AwaitCommitted(lost.LastOffset, lost.LeaderEpoch, func(err error) { told = err })
			expect.Equal(t, "whether AwaitCommitted finds the lost record committed", already, false)
			expect.ErrorIs(t, "wait for the commit of the lost record", told, replica.ErrNotLeader)
			expect.Equal(t, "records", contents(t, one.Partition), []string{"kept"})
		})
	t.Run("a follower that knows of no commit keeps what may be committed", func(t *testing.T) {
		one, two, info := handPair(t)
		one.put(testBatch("a"))
		two.fetchOnce(one)
		two.fetchOnce(one) // now the record is committed, but broker 2 doesn't know
		two.becomeLeader(t, led(info, 2, 2))
		one.Update(led(info, 2, 2), 1)
		one.fetchOnce(two)
		one.fetchOnce(two)
		expect.Equal(t, "records of the new leader", contents(t, two.Partition), []string{"a"})
	})
	t.Run("a follower that begins beyond its leader's end goes back there, and lacks nothing in the end",
		func(t *testing.T) {
			one, two, info := handPair(t)
			for range 5 {
				one.put(testBatch("old"))
			}
			two.fetchOnce(one)
			alone := *info
			alone.ISR, alone.PartitionEpoch = []int32{1}, 2
			one.Update(&alone, 1)
			for range 5 {
				one.put(testBatch("lost"))
			}
			l, err := one.Log()
			if err == nil {
				err = l.AdvanceLogStart(8)
			}
			testkit.Check(t, err)

			unclean := led(info, 2, 2) // broker 2's log ends at 5
			unclean.ISR = []int32{2}
			one.Update(unclean, 1)
			two.Update(unclean, 1)
			for range 6 {
				two.put(testBatch("new"))
			}
			for range 3 {
				one.fetchOnce(two)
			}

			start, highWatermark, _ := one.Offsets()
			expect.Equal(t, "follower's log start offset", start, 0)
			expect.Equal(t, "follower's high watermark", highWatermark, 11)
			expect.Equal(t, "follower's log end offset", one.LogEndOffset(), 11)
			expect.Equal(t, "offsets to repair", l.Integrity().Damaged(), []storage.OffsetRange{{Start: 0, End: 5}})
		})
	t.Run("responses of another epoch change nothing", func(t *testing.T) {
		one, two, info := handPair(t)
		one.put(testBatch("a"))
		two.Update(led(info, 1, 2), 1)
		for what, err := range map[string]error{
			"Replicated in an older epoch":     two.Replicated(1, nil, 1, 0),
			"ApplyDiverging in an older epoch": two.ApplyDiverging(1, storage.EpochEnd{}, replica.Fetched{LogStart: -1}),
			"StartAt in a later epoch":         two.StartAt(3, 5),
			"Replicated on the leader":         one.Replicated(1, nil, 1, 0),
		} {
			expect.ErrorIs(t, what, err, replica.ErrFencedLeaderEpoch)
		}
	})
}

func (r *pairedReplica) becomeLeader(t testing.TB, info *metadata.PartitionInfo) {
	t.Helper()
	r.Update(info, 1)
	testkit.Check(t, r.Serving())
}

func TestNewLeader_LOFF_11_REPL_02_reports_no_offsets_until_its_high_watermark_has_caught_up(t *testing.T) {
	one, two, info := handPair(t)
	one.put(testBatch("a", "b"))
	two.fetchOnce(one)
	two.Update(led(info, 2, 2), 1)
	expect.ErrorIs(t, "OffsetsKnown before the follower's fetch", two.OffsetsKnown(), replica.ErrOffsetNotAvailable)

	one.Update(led(info, 2, 2), 1)
	one.fetchOnce(two)
	expect.ErrorIs(t, "OffsetsKnown after the follower's fetch", two.OffsetsKnown(), nil)
	_, highWatermark, _ := two.Offsets()
	expect.Equal(t, "high watermark after the follower's fetch", highWatermark, 2)

	appended := two.put(testBatch("c"))
	expect.Equal(t, "leader epoch of a new append", appended.LeaderEpoch, 2)
	expect.Equal(t, "leader epoch of an old offset", two.EpochOf(1), 1)
	expect.Equal(t, "leader epoch of the new offset", two.EpochOf(appended.FirstOffset), 2)
}

func TestFollowerReads_REPL_13_KIP_392_end_at_the_high_watermark_of_the_follower(t *testing.T) {
	one, two, _ := handPair(t)
	one.put(testBatch("a"))
	two.fetchOnce(one)
	one.put(testBatch("b"))
	two.fetchOnce(one) // broker 2 has both records, and knows that the first one is committed
	from := func(offset int64) replica.ReadRequest {
		r := fetch(offset)
		r.FromFollower = true
		return r
	}

	r := read(t, two.Partition, from(0))
	expect.Equal(t, "high watermark of a read at offset 0", r.HighWatermark, 1)
	expect.Equal(t, "next offset after a read at offset 0", r.Records.Next, 1)
	expect.Equal(t, "bytes read at the log end offset", read(t, two.Partition, from(2)).Records.Bytes, 0)

	_, err := two.Read(from(3))
	expect.ErrorIs(t, "read beyond the log end offset", err, storage.ErrOffsetOutOfRange)
	old := from(0)
	old.CurrentLeaderEpoch = 0
	_, err = two.Read(old)
	expect.ErrorIs(t, "read with an older leader epoch", err, replica.ErrFencedLeaderEpoch)
	_, err = two.Read(fetch(0))
	expect.ErrorIs(t, "read that needs the leader", err, replica.ErrNotLeader)

	readers := newTestWatcher()
	two.Watch(readers)
	two.fetchOnce(one)
	if woken, _ := readers.take(); woken == 0 {
		t.Error("wake-ups of a reader when the follower's high watermark advances: got 0, want at least 1")
	}
}

func TestReplicaFetch_KIP_903_KIP_595_a_rejected_or_diverging_fetch_commits_nothing(t *testing.T) {
	one, two, _ := handPair(t)
	one.put(testBatch("a"))
	r := replica.ReplicaRead{ReplicaID: 2, ReplicaEpoch: 2, CurrentLeaderEpoch: 1, LastFetchedEpoch: -1, MaxBytes: 1 << 20}
	for what, c := range map[string]struct {
		change func(*replica.ReplicaRead)
		want   error
	}{
		"an earlier broker epoch": {func(r *replica.ReplicaRead) { r.ReplicaEpoch = 1 }, replica.ErrStaleBrokerEpoch},
		"a broker without a replica": {func(r *replica.ReplicaRead) { r.ReplicaID, r.ReplicaEpoch = 3, -1 },
			replica.ErrUnknownLeaderEpoch},
		"an older leader epoch": {func(r *replica.ReplicaRead) { r.CurrentLeaderEpoch = 0 }, replica.ErrFencedLeaderEpoch},
		"a newer leader epoch": {func(r *replica.ReplicaRead) { r.CurrentLeaderEpoch = 2 },
			replica.ErrUnknownLeaderEpoch},
		"an offset beyond the end": {func(r *replica.ReplicaRead) { r.Offset = 2 }, storage.ErrOffsetOutOfRange},
		"an unknown last epoch":    {func(r *replica.ReplicaRead) { r.LastFetchedEpoch = 5 }, storage.ErrOffsetOutOfRange},
	} {
		bad := r
		c.change(&bad)
		_, err := one.ReadAsReplica(bad)
		expect.ErrorIs(t, "fetch with "+what, err, c.want)
	}

	diverged := r
	diverged.Offset, diverged.LastFetchedEpoch = 1, 0
	got, err := one.ReadAsReplica(diverged)
	expect.ErrorIs(t, "diverging fetch", err, nil)
	if got.Diverging == nil {
		t.Errorf("diverging epoch of a diverging fetch: got none, want one; the result is %+v", got)
	}
	_, highWatermark, _ := one.Offsets()
	expect.Equal(t, "high watermark after rejected and diverging fetches", highWatermark, 0)

	two.fetchOnce(one)
	two.fetchOnce(one)
	_, highWatermark, _ = one.Offsets()
	expect.Equal(t, "high watermark after two valid fetches", highWatermark, 1)
}

func TestNewLeader_REPL_14_IDEM_10_TXN_27_producers_continue(t *testing.T) {
	one, two, info := handPair(t)
	send := func(seq int32, txn bool) batch.Batch {
		b := batch.NewBuilder()
		b.SetProducer(7, 0, seq)
		if txn {
			b.SetTransactional()
		}
		b.Append(1000, nil, []byte("x"))
		return batchtest.Parse(b.Build())
	}
	one.put(send(0, true))
	second := one.put(send(1, true))
	two.fetchOnce(one)
	two.fetchOnce(one)

	two.Update(led(info, 2, 2), 1)
	again, err := two.Append(replica.AppendRequest{Batch: send(1, true), Acks: -1})
	expect.ErrorIs(t, "retry of the second batch on the new leader", err, nil)
	expect.Equal(t, "whether the retry is a duplicate", again.Duplicate, true)
	expect.Equal(t, "offset of the retry", again.FirstOffset, second.FirstOffset)
	_, err = two.Append(replica.AppendRequest{Batch: send(3, true), Acks: -1})
	expect.ErrorIs(t, "batch after a gap in the sequence", err, storage.ErrOutOfOrderSequence)

	two.put(send(2, true))
	_, ongoing := two.TxnPoint(7, 0, 3)
	expect.Equal(t, "whether the transaction is open on the new leader", ongoing, true)
	_, _, lastStable := two.Offsets()
	expect.Equal(t, "last stable offset", lastStable, 0)
}

func TestHighWatermark_REPL_01_starts_at_the_checkpoint_but_not_beyond_the_log(t *testing.T) {
	for _, c := range []struct{ checkpoint, want int64 }{{0, 0}, {2, 2}, {9, 3}} {
		one, _, info := handPair(t)
		one.highWater = c.checkpoint
		l, err := one.openLog()
		testkit.Check(t, err)
		records := testBatch("a", "b", "c").Bytes()
		batch.SetLeaderEpoch(records, 0)
		testkit.Must(l.AppendAsFollower(1, records))

		what := fmt.Sprint("high watermark with a checkpoint of ", c.checkpoint)
		_, highWatermark, _ := one.Offsets()
		expect.Equal(t, what, highWatermark, c.want)

		alone := *info
		alone.ISR, alone.PartitionEpoch = []int32{1}, 2
		one.Update(&alone, 1)
		_, highWatermark, _ = one.Offsets()
		expect.Equal(t, what+" once only the leader is in sync", highWatermark, 3)
	}
}

func TestISRChanges_are_batched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var requests [][]metadata.AlterPartition
		release := make(chan struct{})
		c := replica.NewISRChanges(1000, nowMillis,
			func(_ context.Context, changes []metadata.AlterPartition) ([]metadata.AlteredPartition, error) {
				requests = append(requests, changes)
				<-release
				return nil, errNotRegistered
			})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var ps []*pairedReplica
		for range 3 {
			one, _, info := handPair(t)
			one.isrChanged = c.Add
			alone := *info
			alone.ISR, alone.PartitionEpoch = []int32{1}, 2
			one.Update(&alone, 1)
			testkit.Check(t, one.Serving())
			c.Track(one.Partition)
			ps = append(ps, one)
		}
		go c.Run(ctx)
		go c.Tick(ctx)
		catchUp := func(p *pairedReplica) {
			if _, err := p.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, ReplicaEpoch: 2, CurrentLeaderEpoch: 1,
				LastFetchedEpoch: -1}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}

		for _, p := range ps {
			catchUp(p)
		}
		expect.RequireEqual(t, "requests while the first is in progress", len(requests), 1)
		expect.RequireEqual(t, "partitions in the first request", len(requests[0]), 1)

		release <- struct{}{}
		synctest.Wait()
		expect.RequireEqual(t, "requests after the first response", len(requests), 2)
		expect.RequireEqual(t, "partitions in the second request", len(requests[1]), 2)
		expect.Equal(t, "proposed ISR", requests[1][0].ISR,
			[]metadata.ISRMember{{BrokerID: 1, BrokerEpoch: 1}, {BrokerID: 2, BrokerEpoch: 2}})

		close(release)
		time.Sleep(time.Second) // unanswered changes are proposed again
		synctest.Wait()
		if len(requests) < 3 {
			t.Errorf("requests a second after both have failed: got %d, want at least 3", len(requests))
		}
		cancel()
		synctest.Wait()
	})
}
