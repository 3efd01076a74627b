package cluster

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestNode_Partition_tells_an_unknown_partition_from_that_of_another_broker(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	n.do(metadatatest.Operation(func(_ *metadata.Image, env metadata.Env) (metadata.Decision, error) {
		id := env.NewUUID()
		return metadata.Decision{Records: []metadata.Record{metadata.TopicRecord{Name: "elsewhere", ID: id},
			metadata.PartitionRecord{TopicID: id, PartitionInfo: metadata.PartitionInfo{Replicas: []int32{2}, ISR: []int32{2},
				Leader: 2}}}}, nil
	}))
	for _, c := range []struct {
		topic     string
		partition int32
		want      error
	}{
		{"a", 0, nil}, {"a", 1, replica.ErrUnknownTopicOrPartition}, {"a", -1, replica.ErrUnknownTopicOrPartition},
		{"b", 0, replica.ErrUnknownTopicOrPartition},
		{"elsewhere", 0, replica.ErrNotLeader}, {"elsewhere", 1, replica.ErrUnknownTopicOrPartition},
	} {
		t.Run(fmt.Sprintf("PROD_26_FETCH_22 %s-%d", c.topic, c.partition), func(t *testing.T) {
			_, err := n.Partition(c.topic, c.partition)
			expect.ErrorIs(t, "lookup", err, c.want)
		})
	}
}

func TestAppend_PROD_assigns_offsets_and_checks_the_leader_and_the_ISR(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	t.Run("31 offsets are dense in order of arrival", func(t *testing.T) {
		for i := range 5 {
			info := mustAppend(t, p, fmt.Sprint(i), "b")
			expect.RequireEqual(t, fmt.Sprint("first offset of batch ", i), info.FirstOffset, int64(2*i))
			expect.RequireEqual(t, fmt.Sprint("last offset of batch ", i), info.LastOffset, int64(2*i+1))
		}
	})
	t.Run("22 acks=all is rejected with too few in-sync replicas, and appends nothing", func(t *testing.T) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.insync.replicas", "2")
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1, 2}; p.PartitionEpoch++ })
		before := p.LogEndOffset()
		_, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1})
		expect.ErrorIs(t, "append with acks=all", err, replica.ErrNotEnoughReplicas)
		expect.Equal(t, "log end offset", p.LogEndOffset(), before)
	})
	t.Run("24 acks=0 and acks=1 ignore the size of the ISR", func(t *testing.T) {
		for _, acks := range []int16{0, 1} {
			_, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: acks})
			expect.ErrorIs(t, fmt.Sprint("append with acks=", acks), err, nil)
		}
	})
	t.Run("24 min.insync.replicas counts as far as there are replicas", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1}; p.PartitionEpoch++ })
		mustAppend(t, p, "x")
	})
	t.Run("26 a follower rejects appends and reads", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) {
			p.Leader, p.Replicas = 2, []int32{1, 2}
			p.LeaderEpoch++
			p.PartitionEpoch++
		})
		_, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: 1})
		expect.ErrorIs(t, "append to a follower", err, replica.ErrNotLeader)
		_, err = p.Read(fetch(0))
		expect.ErrorIs(t, "read from a follower", err, replica.ErrNotLeader)

		debug := fetch(0)
		debug.Reader = replica.ReaderDebug
		if r := read(t, p, debug); r.Records.Bytes == 0 {
			t.Error("FETCH_31 debugging consumer's read from a follower: got 0 bytes, want records")
		}
	})
}

// await waits for offset to be committed. err returns the outcome, or errStillWaiting.
func await(t testing.TB, p *replica.Partition, offset int64) (already bool, err func() error) {
	t.Helper()
	var mu sync.Mutex
	var got []error
	already, _ = p.AwaitCommitted(offset, p.LeaderEpoch(), func(err error) {
		mu.Lock()
		got = append(got, err)
		mu.Unlock()
	})
	return already, func() error {
		mu.Lock()
		defer mu.Unlock()
		switch len(got) {
		case 0:
			return errStillWaiting
		case 1:
			return got[0]
		}
		return fmt.Errorf("done was called %d times", len(got))
	}
}

var errStillWaiting = errors.New("still waiting")

func TestAwaitCommitted_completes_when_the_high_watermark_passes_the_record(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	t.Run("completes immediately without fsync and followers", func(t *testing.T) {
		info := mustAppend(t, p, "x")
		already, _ := await(t, p, info.LastOffset)
		expect.Equal(t, "whether the record is committed", already, true)
	})
	// A second in-sync replica that never fetches keeps the high watermark where it is.
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2}, []int32{1, 2}
		p.PartitionEpoch++
	})
	info := mustAppend(t, p, "y")
	w := newTestWatcher()
	p.Watch(w)
	t.Run("PROD_25 waits for the high watermark, which readers wait for too", func(t *testing.T) {
		already, err := await(t, p, info.LastOffset)
		expect.RequireEqual(t, "whether the record is committed without the follower", already, false)
		expect.RequireErrorIs(t, "wait for the commit without the follower", err(), errStillWaiting)
		r := read(t, p, fetch(info.LastOffset))
		expect.RequireEqual(t, "REPL_01 bytes read above the high watermark", r.Records.Bytes, 0)
		expect.RequireEqual(t, "REPL_01 high watermark", r.HighWatermark, info.LastOffset)

		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		expect.RequireNoError(t, "wait for the commit after the ISR has shrunk", err())
		if woken, _ := w.take(); woken == 0 {
			t.Fatal("wake-ups of a reader by the commit: got 0, want at least 1")
		}
	})
	t.Run("PROD_23 fails if the ISR becomes too small, and the record stays", func(t *testing.T) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.insync.replicas", "2")
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2}; p.PartitionEpoch++ })
		info := mustAppend(t, p, "z")
		already, err := await(t, p, info.LastOffset)
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		expect.RequireEqual(t, "whether the record is committed without the follower", already, false)
		expect.RequireErrorIs(t, "wait during which the ISR shrinks", err(), replica.ErrNotEnoughReplicasAfterAppend)
		_, err = await(t, p, info.LastOffset)
		expect.RequireErrorIs(t, "wait after the ISR has shrunk", err(), replica.ErrNotEnoughReplicasAfterAppend)
		expect.RequireEqual(t, "log end offset", p.LogEndOffset(), info.LastOffset+1)

		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2}; p.PartitionEpoch++ })
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.insync.replicas", "1")
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		if got := contents(t, p); !slices.Contains(got, "z") {
			t.Fatalf("records after min.insync.replicas was lowered: got %q, want \"z\" among them", got)
		}
	})
	t.Run("a wait that was withdrawn is not completed", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2}; p.PartitionEpoch++ })
		info := mustAppend(t, p, "w")
		called := false
		_, withdraw := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, func(error) { called = true })
		withdraw()
		withdraw()
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		expect.Equal(t, "whether the callback was called", called, false)
	})
}

func TestDeletion_META_34_stops_the_partition_and_frees_its_name(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	mustAppend(t, p, "old")
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2}, []int32{1, 2}
		p.PartitionEpoch++
	})
	info := mustAppend(t, p, "uncommitted")
	_, committed := await(t, p, info.LastOffset)
	w := newTestWatcher()
	p.Watch(w)
	w.take()
	n.remove("a")
	t.Run("FETCH_32 waiting producers and readers are notified", func(t *testing.T) {
		expect.ErrorIs(t, "wait for a commit", committed(), replica.ErrUnknownTopicOrPartition)
		if woken, _ := w.take(); woken == 0 {
			t.Error("wake-ups of a reader by the deletion: got 0, want at least 1")
		}
	})
	t.Run("every operation on the partition fails", func(t *testing.T) {
		_, appended := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: 1})
		_, readable := p.Read(fetch(0))
		_, deleted := p.DeleteRecords(-1)
		_, found := n.Partition("a", 0)
		_, waited := await(t, p, 100)
		for what, err := range map[string]error{"append": appended, "read": readable, "delete": deleted, "find": found,
			"wait": waited()} {
			expect.ErrorIs(t, what+" after the deletion", err, replica.ErrUnknownTopicOrPartition)
		}
	})
	t.Run("the name is free and means another topic", func(t *testing.T) {
		n.create("a", 1)
		again := n.partition("a", 0)
		if again.TopicID() == p.TopicID() {
			t.Fatalf("META_14 ID of the new topic: got the old one, %v, want another", p.TopicID())
		}
		expect.RequireEqual(t, "META_14 records of the new topic", contents(t, again), nil)
		mustAppend(t, again, "new")
	})
}

// Appends race with the topic's deletion and creation. Each append either fails because the topic is unknown or not
// there yet, or its record is in the partition that took it.
func TestAppend_during_a_deletion_fails_only_with_a_retriable_error(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	var wg sync.WaitGroup
	var end atomic.Bool
	for range 4 {
		wg.Go(func() {
			for !end.Load() {
				p, err := n.Partition("a", 0)
				if err == nil {
					_, err = p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1})
				}
				if err != nil && !errors.Is(err, replica.ErrUnknownTopicOrPartition) && !errors.Is(err, replica.ErrNotLeader) {
					t.Errorf("append during a deletion: got %v, want no error, an unknown partition or not the leader", err)
					return
				}
			}
		})
	}
	for range 50 {
		n.remove("a")
		n.create("a", 1)
	}
	end.Store(true)
	wg.Wait()
}

func TestDeleteRecords_DREC_advances_the_log_start_offset_up_to_the_high_watermark(outer *testing.T) {
	t := outer
	fs := newMem()
	n := runNode(t, fs)
	n.create("a", 1)
	p := n.partition("a", 0)
	mustAppend(t, p, "0", "1", "2", "3", "4")
	w := newTestWatcher()
	p.Watch(w)
	for _, c := range []struct {
		name         string
		before, want int64
		advanced     bool
		err          error
	}{
		{"02 below -1", -2, -1, false, storage.ErrOffsetOutOfRange},
		{"02 above the high watermark", 6, -1, false, storage.ErrOffsetOutOfRange},
		{"04 in the middle of a batch", 3, 3, true, nil},
		{"02 at the log start", 3, 3, false, nil},
		{"02 below the log start", 1, 3, false, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := p.DeleteRecords(c.before)
			expect.RequireErrorIs(t, "DeleteRecords", err, c.err)
			if err == nil {
				expect.Equal(t, "result", got, replica.DeletedRecords{Before: c.before, LowWatermark: c.want, Advanced: c.advanced})
			}
		})
	}
	t.Run("04 reads below are out of range", func(t *testing.T) {
		_, err := p.Read(fetch(2))
		expect.ErrorIs(t, "read below the log start offset", err, storage.ErrOffsetOutOfRange)
		woken, _ := w.take()
		expect.Equal(t, "wake-ups of a reader", woken, 1)
	})
	t.Run("05 a kill doesn't take it back", func(t *testing.T) {
		n = runNode(outer, n.kill())
		p = n.partition("a", 0)
		start, _, _ := p.Offsets()
		expect.Equal(t, "log start offset after a kill", start, 3)
	})
	t.Run("01 up to the high watermark", func(t *testing.T) {
		got, err := p.DeleteRecords(-1)
		expect.RequireNoError(t, "DeleteRecords", err)
		expect.Equal(t, "result", got, replica.DeletedRecords{Before: 5, LowWatermark: 5, Advanced: true})
		start, highWatermark, lastStable := p.Offsets()
		expect.Equal(t, "log start offset", start, 5)
		expect.Equal(t, "high watermark", highWatermark, 5)
		expect.Equal(t, "last stable offset", lastStable, 5)
	})
}

func TestLiveSettings_LOG_15_a_log_uses_the_most_specific_config_immediately(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	maxBytes := func() int {
		l, err := p.Log()
		testkit.Check(t, err)
		return l.Config().MaxMessageBytes
	}
	before := maxBytes()
	for _, c := range []struct {
		r          metadata.ConfigResource
		key, value string
		want       int
	}{
		{metadata.ConfigResource{Type: metadata.ResourceBroker, Name: ""}, "message.max.bytes", "2000", 2000},
		{metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"}, "message.max.bytes", "3000", 3000},
		{metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "2"}, "message.max.bytes", "9000", 3000},
		{metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "max.message.bytes", "4000", 4000},
		{metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "b"}, "max.message.bytes", "9000", 4000},
	} {
		n.configure(c.r, c.key, c.value)
		expect.Equal(t, fmt.Sprintf("log's limit after %s=%s for %+v", c.key, c.value, c.r), maxBytes(), c.want)
	}

	n.do(metadatatest.Records(metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic,
		Name: "a"},
		Key: "max.message.bytes"},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker, Name: ""},
			Key: "message.max.bytes"},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"},
			Key: "message.max.bytes"}))
	expect.Equal(t, "log's limit after the configs were removed", maxBytes(), before)
}

func TestPartition_accepts_appends_although_its_log_or_a_directory_is_damaged(t *testing.T) {
	t.Run("a damaged one is opened around its damage", func(t *testing.T) {
		n := runNode(t, newMem())
		n.create("a", 3)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "internal.segment.bytes", "200")
		for range 10 {
			for i := range int32(3) {
				mustAppend(t, n.partition("a", i), "x")
			}
		}
		n.stop()

		if err := n.fs.Remove("/data/a-1/leader-epoch-checkpoint"); err != nil { // makes the next startup read every batch
			t.Fatal(err)
		}
		f, err := n.fs.Open("/data/a-1/00000000000000000000.log", os.O_RDWR)
		testkit.Check(t, err)
		if _, err := f.WriteAt([]byte("damage"), 16); err != nil {
			t.Fatal(err)
		}
		testkit.Check(t, f.Close())

		n = runNode(t, n.fs)
		p := n.partition("a", 1)
		_, err = p.Read(fetch(0))
		expect.ErrorIs(t, "LOG_16 read of the damaged batch", err, storage.ErrDamaged)
		for i := range int32(3) {
			mustAppend(t, n.partition("a", i), "x")
		}
	})
	t.Run("a new log is created in another directory", func(t *testing.T) {
		fs := newMem()
		n := runNodeIn(t, fs, []string{"/data", "/b"})
		fs.SetFault(vfs.FailWhere(below("/b"), errors.New("disk gone")))
		n.create("a", 4)
		for i := range int32(4) {
			mustAppend(t, n.partition("a", i), "x")
		}
		dirs := n.manager.Dirs()
		expect.ErrorIs(t, "failure of /data", dirs[0].Err, nil)
		if dirs[1].Err == nil {
			t.Error("failure of /b: got no error, want one")
		}
	})
}

func TestShutdown_fails_waiting_and_later_appends(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2}, []int32{1, 2}
		p.PartitionEpoch++
	})
	info := mustAppend(t, p, "x")
	_, committed := await(t, p, info.LastOffset)

	n.stop()
	expect.ErrorIs(t, "wait for a commit during the shutdown", committed(), replica.ErrShuttingDown)
	_, err := p.Append(replica.AppendRequest{Batch: testBatch("y"), Acks: 1})
	expect.ErrorIs(t, "append after the shutdown", err, replica.ErrShuttingDown)
}

func TestTopicStats_count_the_traffic_of_all_partitions(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 2)
	in := mustAppend(t, n.partition("a", 0), "x", "y").Bytes + mustAppend(t, n.partition("a", 1), "z").Bytes
	out := read(t, n.partition("a", 0), fetch(0)).Records.Bytes
	n.partition("a", 0).CountSent(out)

	s := n.TopicStats("a")
	expect.Equal(t, "records in", s.MessagesIn.Load(), 3)
	expect.Equal(t, "bytes in", s.BytesIn.Load(), int64(in))
	expect.Equal(t, "bytes out", s.BytesOut.Load(), out)
	expect.Equal(t, "statistics of an unknown topic", n.TopicStats("b"), nil)
}

func BenchmarkAppend(b *testing.B) {
	for _, watchers := range []int{0, 1} {
		b.Run(fmt.Sprintf("watchers=%d", watchers), func(b *testing.B) {
			n := runNode(b, newMem())
			n.create("a", 1)
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "retention.bytes", "1048576")
			p := n.partition("a", 0)
			for range watchers {
				p.Watch(nopWatcher{})
			}
			records := testBatch(strings.Repeat("x", 1000))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := p.Append(replica.AppendRequest{Batch: records, Acks: -1}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

type nopWatcher struct{}

func (nopWatcher) Wake(int64, bool) {}
