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
			if _, err := n.Partition(c.topic, c.partition); !errors.Is(err, c.want) {
				t.Fatal(err)
			}
		})
	}
}

func TestAppend_PROD_assigns_offsets_and_checks_the_leader_and_the_ISR(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	t.Run("31 offsets are dense in order of arrival", func(t *testing.T) {
		for i := range 5 {
			if info := mustAppend(t, p, fmt.Sprint(i), "b"); info.FirstOffset != int64(2*i) || info.LastOffset != int64(2*i+1) {
				t.Fatalf("%+v", info)
			}
		}
	})
	t.Run("22 too few in sync refuse acks=all and append nothing", func(t *testing.T) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.insync.replicas", "2")
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1, 2}; p.PartitionEpoch++ })
		before := p.LogEndOffset()
		if _, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1}); !errors.Is(err,
			replica.ErrNotEnoughReplicas) || p.LogEndOffset() != before {
			t.Fatalf("%v, log end %d", err, p.LogEndOffset())
		}
	})
	t.Run("24 acks 0 and 1 don't ask who is in sync", func(t *testing.T) {
		for _, acks := range []int16{0, 1} {
			if _, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: acks}); err != nil {
				t.Fatal(err)
			}
		}
	})
	t.Run("24 min.insync.replicas counts as far as there are replicas", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1}; p.PartitionEpoch++ })
		mustAppend(t, p, "x")
	})
	t.Run("26 another leader refuses", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) {
			p.Leader, p.Replicas = 2, []int32{1, 2}
			p.LeaderEpoch++
			p.PartitionEpoch++
		})
		if _, err := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: 1}); !errors.Is(err,
			replica.ErrNotLeader) {
			t.Fatal(err)
		}
		if _, err := p.Read(fetch(0)); !errors.Is(err, replica.ErrNotLeader) {
			t.Fatal(err)
		}
		debug := fetch(0)
		debug.ToLogEnd = true
		if r := read(t, p, debug); r.Records.Bytes == 0 {
			t.Fatal("FETCH_31 a debugging consumer reads from any replica")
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
	t.Run("is done at once in os mode", func(t *testing.T) {
		info := mustAppend(t, p, "x")
		if already, _ := await(t, p, info.LastOffset); !already {
			t.Fatal("it isn't")
		}
	})
	// A second in-sync replica that never fetches keeps the high watermark where it is.
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2},
			[]int32{1, 2}
		p.PartitionEpoch++
	})
	info := mustAppend(t, p, "y")
	w := newTestWatcher()
	p.Watch(w)
	t.Run("PROD_25 waits for the high watermark, which readers wait for too", func(t *testing.T) {
		already, err := await(t, p, info.LastOffset)
		if already || !errors.Is(err(), errStillWaiting) {
			t.Fatal("committed")
		}
		if r := read(t, p, fetch(info.LastOffset)); r.Records.Bytes != 0 || r.HighWatermark != info.LastOffset {
			t.Fatalf("REPL_01 read above the high watermark: %+v", r)
		}
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		if err() != nil {
			t.Fatal(err())
		}
		if woken, _ := w.take(); woken == 0 {
			t.Fatal("readers sleep on")
		}
	})
	t.Run("PROD_23 an ISR that became too small is told, the record stays", func(t *testing.T) {
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.insync.replicas", "2")
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2}; p.PartitionEpoch++ })
		info := mustAppend(t, p, "z")
		already, err := await(t, p, info.LastOffset)
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		if already || !errors.Is(err(), replica.ErrNotEnoughReplicasAfterAppend) {
			t.Fatalf("already %v, %v", already, err())
		}
		if _, err := await(t, p, info.LastOffset); !errors.Is(err(), replica.ErrNotEnoughReplicasAfterAppend) {
			t.Fatal(err())
		}
		if p.LogEndOffset() != info.LastOffset+1 {
			t.Fatal("the record is gone")
		}
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2}; p.PartitionEpoch++ })
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.insync.replicas", "1")
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		if got := contents(t, p); !slices.Contains(got, "z") {
			t.Fatal(got)
		}
	})
	t.Run("withdrawn is withdrawn", func(t *testing.T) {
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1, 2}; p.PartitionEpoch++ })
		info := mustAppend(t, p, "w")
		called := false
		_, withdraw := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, func(error) { called = true })
		withdraw()
		withdraw()
		n.info("a", 0, func(p *metadata.PartitionInfo) { p.ISR = []int32{1}; p.PartitionEpoch++ })
		if called {
			t.Fatal("called")
		}
	})
}

func TestDeletion_META_34_stops_the_partition_and_frees_its_name(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	mustAppend(t, p, "old")
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2},
			[]int32{1, 2}
		p.PartitionEpoch++
	})
	info := mustAppend(t, p, "uncommitted")
	_, committed := await(t, p, info.LastOffset)
	w := newTestWatcher()
	p.Watch(w)
	w.take()
	n.remove("a")
	t.Run("FETCH_32 who waits is told", func(t *testing.T) {
		if !errors.Is(committed(), replica.ErrUnknownTopicOrPartition) {
			t.Fatal(committed())
		}
		if woken, _ := w.take(); woken == 0 {
			t.Fatal("the watcher sleeps on")
		}
	})
	t.Run("nothing can be done with it any more", func(t *testing.T) {
		_, appended := p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: 1})
		_, readable := p.Read(fetch(0))
		_, deleted := p.DeleteRecords(-1)
		_, found := n.Partition("a", 0)
		_, waited := await(t, p, 100)
		for what, err := range map[string]error{"append": appended, "read": readable, "delete": deleted, "find": found,
			"wait": waited()} {
			if !errors.Is(err, replica.ErrUnknownTopicOrPartition) {
				t.Errorf("%s: %v", what, err)
			}
		}
	})
	t.Run("the name is free and means another topic", func(t *testing.T) {
		n.create("a", 1)
		again := n.partition("a", 0)
		if again.TopicID() == p.TopicID() || len(contents(t, again)) != 0 {
			t.Fatal("META_14 it is the old one")
		}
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
					t.Error(err)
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
		err          error
	}{
		{"02 below -1", -2, -1, storage.ErrOffsetOutOfRange},
		{"02 above the high watermark", 6, -1, storage.ErrOffsetOutOfRange},
		{"04 in the middle of a batch", 3, 3, nil},
		{"02 at the log start", 3, 3, nil},
		{"02 below the log start", 1, 3, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got, err := p.DeleteRecords(c.before); err == nil && (got.LowWatermark != c.want || got.Before != c.before) ||
				!errors.Is(err, c.err) {
				t.Fatalf("%+v, %v", got, err)
			}
		})
	}
	t.Run("04 reads below are out of range", func(t *testing.T) {
		if _, err := p.Read(fetch(2)); !errors.Is(err, storage.ErrOffsetOutOfRange) {
			t.Fatal(err)
		}
		if woken, _ := w.take(); woken != 1 {
			t.Fatalf("woken %d times", woken)
		}
	})
	t.Run("05 a kill doesn't take it back", func(t *testing.T) {
		n = runNode(outer, n.kill())
		p = n.partition("a", 0)
		if start, _, _ := p.Offsets(); start != 3 {
			t.Fatal(start)
		}
	})
	t.Run("01 up to the high watermark", func(t *testing.T) {
		if got, err := p.DeleteRecords(-1); got != (replica.DeletedRecords{Before: 5, LowWatermark: 5}) || err != nil {
			t.Fatalf("%+v, %v", got, err)
		}
		if start, hw, lso := p.Offsets(); start != 5 || hw != 5 || lso != 5 {
			t.Fatal(start, hw, lso)
		}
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
		if got := maxBytes(); got != c.want {
			t.Errorf("after %v %s=%s: %d", c.r, c.key, c.value, got)
		}
	}
	n.do(metadatatest.Records(metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceTopic,
		Name: "a"},
		Key: "max.message.bytes"},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker, Name: ""},
			Key: "message.max.bytes"},
		metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"},
			Key: "message.max.bytes"}))
	if got := maxBytes(); got != before {
		t.Errorf("%d, was %d", got, before)
	}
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
		if _, err := p.Read(fetch(0)); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("LOG_16 a read of the damaged batch: %v", err)
		}
		for i := range int32(3) {
			mustAppend(t, n.partition("a", i), "x")
		}
	})
	t.Run("a new one is made in another directory", func(t *testing.T) {
		fs := newMem()
		n := runNodeIn(t, fs, []string{"/data", "/b"})
		fs.SetFault(vfs.FailWhere(below("/b"), errors.New("disk gone")))
		n.create("a", 4)
		for i := range int32(4) {
			mustAppend(t, n.partition("a", i), "x")
		}
		if dirs := n.manager.Dirs(); dirs[0].Err != nil || dirs[1].Err == nil {
			t.Error(dirs)
		}
	})
}

func TestShutdown_fails_waiting_and_later_appends(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	n.info("a", 0, func(p *metadata.PartitionInfo) {
		p.Replicas, p.ISR = []int32{1, 2},
			[]int32{1, 2}
		p.PartitionEpoch++
	})
	info := mustAppend(t, p, "x")
	_, committed := await(t, p, info.LastOffset)
	n.stop()
	if !errors.Is(committed(), replica.ErrShuttingDown) {
		t.Error(committed())
	}
	if _, err := p.Append(replica.AppendRequest{Batch: testBatch("y"), Acks: 1}); !errors.Is(err,
		replica.ErrShuttingDown) {
		t.Error(err)
	}
}

func TestTopicStats_count_the_traffic_of_all_partitions(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 2)
	in := mustAppend(t, n.partition("a", 0), "x", "y").Bytes + mustAppend(t, n.partition("a", 1), "z").Bytes
	out := read(t, n.partition("a", 0), fetch(0)).Records.Bytes
	n.partition("a", 0).CountSent(out)
	s := n.TopicStats("a")
	if s.MessagesIn.Load() != 3 || s.BytesIn.Load() != int64(in) || s.BytesOut.Load() != out || n.TopicStats("b") != nil {
		t.Fatalf("%d, %d, %d", s.MessagesIn.Load(), s.BytesIn.Load(), s.BytesOut.Load())
	}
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
