package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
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
		r.t.Fatal("it follows nobody")
	}
	got, err := leader.ReadAsReplica(replica.ReplicaRead{ReplicaID: r.id, ReplicaEpoch: r.brokers[r.id].Epoch,
		Offset: f.Offset, LogStart: f.LogStart, MaxBytes: 1 << 20,
		CurrentLeaderEpoch: f.LeaderEpoch, LastFetchedEpoch: f.LastFetchedEpoch})
	testkit.Check(r.t, err)
	if got.Diverging != nil {
		err = r.Diverged(f.LeaderEpoch, *got.Diverging)
	} else {
		var b []byte
		if b, err = metadata.AppendRecords(nil, got.Records); err != nil {
			r.t.Fatal(err)
		}
		err = r.Replicated(f.LeaderEpoch, b, got.HighWatermark, got.LogStartOffset)
	}
	testkit.Check(r.t, err)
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
		if err := send(0); !errors.Is(err, replica.ErrNotLeader) {
			t.Fatalf("before it leads: %v", err)
		}
		two.Update(led(info, 2, 2), 1)
		if err := send(1); !errors.Is(err, storage.ErrOutOfOrderSequence) {
			t.Fatalf("the second batch: %v", err)
		}
		for sequence := range int32(2) {
			if err := send(sequence); err != nil {
				t.Fatalf("batch %d again: %v", sequence, err)
			}
		}
	})
	t.Run("who waits for a commit, or for records, is told at once", func(t *testing.T) {
		one, _, info := handPair(t)
		a := one.put(testBatch("a"))
		already, done := await(t, one.Partition, a.LastOffset)
		readers, followers := newTestWatcher(), newTestWatcher()
		one.Watch(readers)
		one.WatchEnd(followers)
		one.Update(led(info, 2, 2), 1)
		if already || !errors.Is(done(), replica.ErrNotLeader) {
			t.Fatal(already, done())
		}
		for what, w := range map[string]*testWatcher{"readers": readers, "followers": followers} {
			if woken, _ := w.take(); woken == 0 {
				t.Errorf("%s sleep on", what)
			}
		}
		if _, err := one.Append(replica.AppendRequest{Batch: testBatch("b"), Acks: 1}); !errors.Is(err,
			replica.ErrNotLeader) {
			t.Error(err)
		}
		if _, err := one.Read(fetch(0)); !errors.Is(err, replica.ErrNotLeader) {
			t.Error(err)
		}
		if _, err := one.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, CurrentLeaderEpoch: 1,
			LastFetchedEpoch: -1}); !errors.Is(err, replica.ErrNotLeader) {
			t.Error(err)
		}
	})
	t.Run("what was appended under an earlier leadership isn't taken for committed, whatever is at its offset now",
		func(t *testing.T) {
			one, two, info := handPair(t)
			lost := one.put(testBatch("lost"))
			if lost.LeaderEpoch != 1 {
				t.Fatal(lost.LeaderEpoch)
			}
			one.Update(led(info, 2, 2), 1)
			two.Update(led(info, 2, 2), 1)
			two.put(testBatch("kept"))
			for range 3 { // one learns that its log diverges, fetches "kept", and reports that it has it
				one.fetchOnce(two)
			}
			one.Update(led(info, 1, 3), 1)
			two.Update(led(info, 1, 3), 1)
			two.fetchOnce(one)
			if _, hw, _ := one.Offsets(); hw != 1 {
				t.Fatalf("high watermark %d", hw)
			}
			if one.Committed(lost.LastOffset, lost.LeaderEpoch) {
				t.Error("taken for committed")
			}
			var told error
			if already, _ := one.AwaitCommitted(lost.LastOffset, lost.LeaderEpoch, func(err error) { told = err }); already ||
				!errors.Is(told, replica.ErrNotLeader) {
				t.Error(already, told)
			}
			if got := contents(t, one.Partition); !slices.Equal(got, []string{"kept"}) {
				t.Error(got)
			}
		})
	t.Run("a follower that knows of no commit keeps what may be committed", func(t *testing.T) {
		one, two, info := handPair(t)
		one.put(testBatch("a"))
		two.fetchOnce(one)
		two.fetchOnce(one) // now the record is committed, but broker 2 doesn't know
		two.put2(t, led(info, 2, 2))
		one.Update(led(info, 2, 2), 1)
		one.fetchOnce(two)
		one.fetchOnce(two)
		if got := contents(t, two.Partition); !slices.Equal(got, []string{"a"}) {
			t.Error(got)
		}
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
			one.Update(led(info, 2, 2), 1)
			two.Update(led(info, 2, 2), 1) // an unclean election: broker 2's log ends at 5
			for range 6 {
				two.put(testBatch("new"))
			}
			for range 3 {
				one.fetchOnce(two)
			}
			if start, hw, _ := one.Offsets(); start != 0 || hw != 11 || one.LogEndOffset() != 11 {
				t.Errorf("it has [%d,%d), high watermark %d", start, one.LogEndOffset(), hw)
			}
			if toRepair := l.Damaged(); !slices.Equal(toRepair, []storage.OffsetRange{{Start: 0, End: 5}}) {
				t.Errorf("offsets %v are to be repaired", toRepair)
			}
		})
	t.Run("answers of another epoch change nothing", func(t *testing.T) {
		one, two, info := handPair(t)
		one.put(testBatch("a"))
		two.Update(led(info, 1, 2), 1)
		for what, err := range map[string]error{
			"records": two.Replicated(1, nil, 1, 0), "diverged": two.Diverged(1, storage.EpochEnd{}), "anew": two.StartAt(3, 5),
			"a leader": one.Replicated(1, nil, 1, 0),
		} {
			if !errors.Is(err, replica.ErrFencedLeaderEpoch) {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
}

// put2 makes the replica the leader.
func (r *pairedReplica) put2(t testing.TB, info *metadata.PartitionInfo) {
	t.Helper()
	r.Update(info, 1)
	testkit.Check(t, r.Serving())
}

func TestNewLeader_LOFF_11_REPL_02_reports_no_offsets_until_its_high_watermark_has_caught_up(t *testing.T) {
	one, two, info := handPair(t)
	one.put(testBatch("a", "b"))
	two.fetchOnce(one)
	two.Update(led(info, 2, 2), 1)
	if err := two.OffsetsKnown(); !errors.Is(err, replica.ErrOffsetNotAvailable) {
		t.Errorf("its high watermark is behind what the one before may have told: %v", err)
	}
	one.Update(led(info, 2, 2), 1)
	one.fetchOnce(two)
	if err := two.OffsetsKnown(); err != nil {
		t.Error(err)
	}
	if _, hw, _ := two.Offsets(); hw != 2 {
		t.Error(hw)
	}
	if b := two.put(testBatch("c")); b.LeaderEpoch != 2 || two.EpochOf(1) != 1 || two.EpochOf(b.FirstOffset) != 2 {
		t.Error(b.LeaderEpoch, two.EpochOf(1), two.EpochOf(b.FirstOffset))
	}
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
	if r := read(t, two.Partition, from(0)); r.HighWatermark != 1 || r.Records.Next != 1 {
		t.Errorf("%+v", r)
	}
	if r := read(t, two.Partition, from(2)); r.Records.Bytes != 0 {
		t.Errorf("%+v", r)
	}
	if _, err := two.Read(from(3)); !errors.Is(err, storage.ErrOffsetOutOfRange) {
		t.Errorf("beyond its log's end: %v", err)
	}
	old := from(0)
	old.CurrentLeaderEpoch = 0
	if _, err := two.Read(old); !errors.Is(err, replica.ErrFencedLeaderEpoch) {
		t.Error(err)
	}
	if _, err := two.Read(fetch(0)); !errors.Is(err, replica.ErrNotLeader) {
		t.Errorf("a reader that wants the leader: %v", err)
	}
	readers := newTestWatcher()
	two.Watch(readers)
	two.fetchOnce(one)
	if woken, _ := readers.take(); woken == 0 {
		t.Error("its readers sleep on when its high watermark moves")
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
		"an earlier life": {func(r *replica.ReplicaRead) { r.ReplicaEpoch = 1 }, replica.ErrStaleBrokerEpoch},
		"no replica": {func(r *replica.ReplicaRead) { r.ReplicaID, r.ReplicaEpoch = 3, -1 },
			replica.ErrUnknownLeaderEpoch},
		"an older leader":        {func(r *replica.ReplicaRead) { r.CurrentLeaderEpoch = 0 }, replica.ErrFencedLeaderEpoch},
		"a newer leader":         {func(r *replica.ReplicaRead) { r.CurrentLeaderEpoch = 2 }, replica.ErrUnknownLeaderEpoch},
		"beyond the end":         {func(r *replica.ReplicaRead) { r.Offset = 2 }, storage.ErrOffsetOutOfRange},
		"an epoch never had yet": {func(r *replica.ReplicaRead) { r.LastFetchedEpoch = 5 }, storage.ErrOffsetOutOfRange},
	} {
		bad := r
		c.change(&bad)
		if _, err := one.ReadAsReplica(bad); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", what, err, c.want)
		}
	}
	diverged := r
	diverged.Offset, diverged.LastFetchedEpoch = 1, 0
	if got, err := one.ReadAsReplica(diverged); err != nil || got.Diverging == nil {
		t.Errorf("%+v, %v", got, err)
	}
	if _, hw, _ := one.Offsets(); hw != 0 {
		t.Errorf("a fetch that was refused commits: %d", hw)
	}
	two.fetchOnce(one)
	two.fetchOnce(one)
	if _, hw, _ := one.Offsets(); hw != 1 {
		t.Error(hw)
	}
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
	if err != nil || !again.Duplicate || again.FirstOffset != second.FirstOffset {
		t.Errorf("sent again: %+v, %v", again, err)
	}
	if _, err := two.Append(replica.AppendRequest{Batch: send(3, true), Acks: -1}); !errors.Is(err,
		storage.ErrOutOfOrderSequence) {
		t.Errorf("a gap: %v", err)
	}
	two.put(send(2, true))
	if _, ongoing := two.TxnPoint(7, 0, 3); !ongoing {
		t.Error("the transaction isn't open any more")
	}
	if _, _, lso := two.Offsets(); lso != 0 {
		t.Errorf("last stable offset %d", lso)
	}
}

func TestHighWatermark_REPL_01_starts_at_the_checkpoint_but_not_beyond_the_log(t *testing.T) {
	for _, c := range []struct{ checkpoint, want int64 }{{0, 0}, {2, 2}, {9, 3}} {
		one, _, info := handPair(t)
		one.highWater = c.checkpoint
		l, err := one.openLog()
		testkit.Check(t, err)
		if _, err := l.AppendAsFollower(1,
			func() []byte { b := testBatch("a", "b", "c").Bytes(); batch.SetLeaderEpoch(b, 0); return b }()); err != nil {
			t.Fatal(err)
		}
		if _, hw, _ := one.Offsets(); hw != c.want {
			t.Errorf("with a checkpoint of %d it is %d, want %d", c.checkpoint, hw, c.want)
		}
		if alone := *info; true {
			alone.ISR, alone.PartitionEpoch = []int32{1}, 2
			one.Update(&alone, 1)
		}
		if _, hw, _ := one.Offsets(); hw != 3 {
			t.Errorf("alone in sync: %d", hw)
		}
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
		if len(requests) != 1 || len(requests[0]) != 1 {
			t.Fatalf("%d requests are under way", len(requests))
		}
		release <- struct{}{}
		synctest.Wait()
		if len(requests) != 2 || len(requests[1]) != 2 {
			t.Fatalf("the others weren't sent together: %+v", requests)
		}
		if want := []metadata.ISRMember{{BrokerID: 1, BrokerEpoch: 1},
			{BrokerID: 2, BrokerEpoch: 2}}; !slices.Equal(requests[1][0].ISR, want) {
			t.Errorf("%+v, want %+v", requests[1][0].ISR, want)
		}
		close(release)
		time.Sleep(time.Second) // unanswered changes are proposed again
		synctest.Wait()
		if len(requests) < 3 {
			t.Error("they aren't asked for again")
		}
		cancel()
		synctest.Wait()
	})
}
