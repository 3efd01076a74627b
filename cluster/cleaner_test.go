package cluster

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// createCompacted creates a topic whose logs are compacted, with small segments. The new settings wake the cleaner.
// When createCompacted returns, the cleaner is idle again.
func (n *testNode) createCompacted(name string, partitions int) {
	n.t.Helper()
	n.create(name, partitions)
	r := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: name}
	n.configure(r, "cleanup.policy", "compact")
	n.configure(r, "internal.segment.bytes", "2000")
	n.configure(r, "file.delete.delay.ms", "0")
	synctest.Wait()
}

// dirty writes the same few keys repeatedly, so that several segments are closed.
func dirty(t testing.TB, p *replica.Partition, round int) {
	t.Helper()
	for i := range 60 {
		b := batch.NewBuilder().Append(nowMillis(), fmt.Append(nil, "k", i%3), fmt.Append(nil, round, "-", i)).Build()
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b), Acks: -1}); err != nil {
			t.Fatal(err)
		}
	}
}

func (n *testNode) logOf(topic string, partition int32) *storage.Log {
	n.t.Helper()
	l, err := n.partition(topic, partition).Log()
	testkit.Check(n.t, err)
	return l
}

func cleanerNode(t *testing.T, properties ...string) *testNode {
	t.Helper()
	return runNode(t, newMem(), func(c *Config) { c.Static = metadatatest.Static(t, properties...) })
}

func TestCleaner_COMPACT_03_15_dirty_logs_are_compacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t)
		n.createCompacted("a", 3)
		n.create("plain", 1)
		for i := range int32(2) {
			dirty(t, n.partition("a", i), 0)
		}
		dirty(t, n.partition("plain", 0), 0)
		plain, size := n.logOf("plain", 0).Size(), n.logOf("a", 0).Size()
		time.Sleep(16 * time.Second)
		synctest.Wait()
		for i := range int32(2) {
			if l := n.logOf("a", i); l.Size() > size*2/3 || l.FirstDirtyOffset() == 0 {
				t.Fatalf("%d bytes of %d, clean up to %d", l.Size(), size, l.FirstDirtyOffset())
			}
		}
		if n.logOf("plain", 0).Size() != plain {
			t.Fatal("a log that isn't compacted was compacted")
		}
		s := n.CleanerStats()
		if s.Runs != 2 || s.BytesRead < 2*s.BytesWritten || s.BytesWritten == 0 || s.LastRunMillis == 0 ||
			s.UncleanablePartitions != 0 {
			t.Fatalf("%+v", s)
		}
		// The next startup knows up to which offsets the logs are clean.
		fs := n.kill()
		f, err := fs.Open("/data/cleaner-offset-checkpoint", os.O_RDONLY)
		testkit.Check(t, err)
		defer func() { _ = f.Close() }()
		b := make([]byte, 100)
		k, _ := f.ReadAt(b, 0)
		if lines := strings.Split(string(b[:k]), "\n"); len(lines) != 5 || lines[0] != "0" || lines[1] != "2" ||
			!strings.HasPrefix(lines[2], "a 0 ") {
			t.Fatalf("%q", b[:k])
		}
	})
}

func TestCleaner_config_changes_apply_immediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t, "log.cleaner.threads", "0")
		n.createCompacted("a", 4)
		for i := range int32(4) {
			dirty(t, n.partition("a", i), 0)
		}
		time.Sleep(time.Hour)
		if s := n.CleanerStats(); s.Runs != 0 {
			t.Fatalf("%+v without a thread", s)
		}
		all := metadata.ConfigResource{Type: metadata.ResourceBroker}
		n.configure(all, "log.cleaner.io.max.bytes.per.second", "100")
		n.configure(all, "log.cleaner.threads", "2")
		time.Sleep(10 * time.Second)
		if s := n.CleanerStats(); s.Runs != 0 {
			t.Fatalf("%+v with 1000 bytes", s)
		}
		n.configure(all, "log.cleaner.io.max.bytes.per.second", "1e300")
		time.Sleep(time.Second)
		synctest.Wait()
		if s := n.CleanerStats(); s.Runs != 4 {
			t.Fatalf("%+v without a bound", s)
		}
		n.configure(all, "log.cleaner.threads", "0")
		dirty(t, n.partition("a", 0), 1)
		dirty(t, n.partition("a", 0), 2)
		time.Sleep(time.Hour)
		if s := n.CleanerStats(); s.Runs != 4 {
			t.Fatalf("%+v without a thread", s)
		}
		n.configure(all, "log.cleaner.threads", "1")
		time.Sleep(time.Second)
		if s := n.CleanerStats(); s.Runs != 5 {
			t.Fatalf("%+v with one again", s)
		}
		n.configure(all, "log.cleaner.backoff.ms", "3600000")
		synctest.Wait()
		dirty(t, n.partition("a", 1), 1)
		dirty(t, n.partition("a", 1), 2)
		time.Sleep(59 * time.Minute)
		if s := n.CleanerStats(); s.Runs != 5 {
			t.Fatalf("%+v within the pause", s)
		}
		time.Sleep(2 * time.Minute)
		if s := n.CleanerStats(); s.Runs != 6 {
			t.Fatalf("%+v after the pause", s)
		}
	})
}

func TestCleaner_compacts_nothing_if_it_is_disabled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t, "log.cleaner.enable", "false")
		n.createCompacted("a", 1)
		dirty(t, n.partition("a", 0), 0)
		time.Sleep(time.Hour)
		if s := n.CleanerStats(); s.Runs != 0 {
			t.Fatalf("%+v", s)
		}
	})
}

func TestCleaner_COMPACT_13_a_corrupt_log_does_not_block_others(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t)
		n.createCompacted("a", 2)
		for i := range int32(2) {
			dirty(t, n.partition("a", i), 0)
		}
		f, err := n.fs.Open("/data/a-0/00000000000000000000.log", os.O_RDWR)
		testkit.Check(t, err)
		if _, err := f.WriteAt([]byte("damage"), 70); err != nil {
			t.Fatal(err)
		}
		_ = f.Close()
		time.Sleep(time.Hour)
		if s := n.CleanerStats(); s.Runs != 1 || s.UncleanablePartitions != 1 {
			t.Fatalf("%+v", s)
		}
		if n.logOf("a", 1).FirstDirtyOffset() == 0 || n.logOf("a", 0).Err() != nil {
			t.Fatal("the other one waits")
		}
		dirty(t, n.partition("a", 0), 1)
		n.remove("a")
		time.Sleep(time.Minute)
		if s := n.CleanerStats(); s.UncleanablePartitions != 0 {
			t.Fatalf("%+v", s)
		}
	})
}

func TestCleaner_COMPACT_14_deletion_and_shutdown_abort_a_cleaning(t *testing.T) {
	for _, end := range []string{"deletion", "shutdown"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := cleanerNode(t, "log.cleaner.io.max.bytes.per.second", "10")
				n.createCompacted("a", 1)
				dirty(t, n.partition("a", 0), 0)
				time.Sleep(20 * time.Second) // the compaction is now running, and takes minutes
				l := n.logOf("a", 0)
				began := time.Now()
				if end == "shutdown" {
					n.stop()
				} else {
					n.remove("a")
					n.createCompacted("a", 1)
					dirty(t, n.partition("a", 0), 0)
				}
				if d := time.Since(began); d > time.Second {
					t.Fatal("it took", d)
				}
				if l.FirstDirtyOffset() != 0 {
					t.Fatal("it was through already")
				}
			})
		})
	}
}

func TestCleanerThrottler_keeps_to_its_rate_and_applies_a_new_one_immediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p cleanerThrottler
		p.setRate(1000)
		began := time.Now()
		wait := func(ctx context.Context, n int) (err error) {
			for more := true; more && err == nil; n = 0 {
				before := time.Now()
				if more, err = p.wait(ctx, n); time.Since(before) > maxThrottleWait {
					t.Fatal("it keeps the caller from looking around")
				}
			}
			return err
		}
		for range 20 {
			testkit.Check(t, wait(t.Context(), 500))
		}
		if d := time.Since(began).Round(time.Second); d != 10*time.Second {
			t.Fatal(d)
		}
		time.Sleep(time.Hour) // idle time must not be saved up
		began = time.Now()
		go func() { time.Sleep(2 * time.Second); p.setRate(1e15) }()
		if err := wait(t.Context(), 1_000_000); err != nil || time.Since(began) > 3*time.Second ||
			time.Since(began) < 2*time.Second {
			t.Fatal(time.Since(began), err)
		}
		p.setRate(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := wait(ctx, 1_000_000); err == nil {
			t.Fatal("it ended without an error")
		}
	})
}

// Many logs get dirty repeatedly. None of them is omitted.
func TestCleaner_COMPACT_15_many_partitions_are_cleaned_in_turn(t *testing.T) {
	var c cleaner
	logs := map[storage.TopicPartition]*storage.Log{}
	fsys := vfs.NewMem(vfs.MemOptions{})
	now := int64(1_700_000_000_000)
	for i := range 30 {
		tp := storage.TopicPartition{Topic: "t", Partition: int32(i)}
		cfg := storage.DefaultLogConfig()
		cfg.Compact, cfg.SegmentBytes = true, 500
		l, err := storage.OpenLog(fsys, fmt.Sprint("/data/t-", i), tp, storage.TopicID{}, cfg,
			storage.OpenOptions{NowMillis: now})
		testkit.Check(t, err)
		logs[tp] = l
	}
	write := func(l *storage.Log, n int) {
		for i := range n {
			b := batch.NewBuilder().Append(now, []byte("k"), fmt.Append(nil, i)).Build()
			if _, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: now, LeaderEpoch: 0, Origin: storage.OriginClient,
				Batch: batchtest.Parse(b)}); err != nil {
				t.Fatal(err)
			}
		}
		l.SetHighWatermark(l.LogEndOffset())
	}
	c.clock = clock.New()
	c.changed = make(chan struct{})
	c.logs = func(fn func(*storage.Log)) {
		for _, l := range logs {
			fn(l)
		}
	}
	hot := logs[storage.TopicPartition{Topic: "t", Partition: 7}]
	for _, l := range logs {
		write(l, 20)
	}
	seen := map[storage.TopicPartition]int{}
	for range 90 {
		write(hot, 100)
		tp, ok := c.next()
		if !ok {
			t.Fatal("nothing is due")
		}
		seen[tp]++
		write(logs[tp], 20)
		c.mu.Lock()
		c.queue.done(now, tp, cleanDone, logStart{})
		c.mu.Unlock()
	}
	for tp := range logs {
		if seen[tp] != 3 {
			t.Fatalf("%v had its turn %d times in three rounds", tp, seen[tp])
		}
	}
}
