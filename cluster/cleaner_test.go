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
	"github.com/kbroker/kbroker/internal/base/byterate"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
			l := n.logOf("a", i)
			if l.Size() > size*2/3 {
				t.Errorf("size of a-%d after the compaction: got %d, want at most 2/3 of %d", i, l.Size(), size)
			}
			if l.FirstDirtyOffset() == 0 {
				t.Errorf("first dirty offset of a-%d after the compaction: got 0, want more", i)
			}
		}
		expect.Equal(t, "size of the log that isn't compacted", n.logOf("plain", 0).Size(), plain)

		s := n.CleanerStats()
		expect.Equal(t, "compactions", s.Runs, 2)
		expect.Equal(t, "uncleanable partitions", s.UncleanablePartitions, 0)
		if s.BytesWritten == 0 || s.BytesRead < 2*s.BytesWritten {
			t.Errorf("bytes written: got %d, want some, and at most half of the %d that were read", s.BytesWritten, s.BytesRead)
		}
		if s.LastRunMillis == 0 {
			t.Error("time of the last compaction: got 0, want a time")
		}

		// The next startup knows up to which offsets the logs are clean.
		fs := n.kill()
		f, err := fs.Open("/data/cleaner-offset-checkpoint", os.O_RDONLY)
		testkit.Check(t, err)
		defer func() { _ = f.Close() }()
		b := make([]byte, 100)
		k, _ := f.ReadAt(b, 0)
		lines := strings.Split(string(b[:k]), "\n")
		if len(lines) != 5 {
			t.Fatalf("checkpoint file: got %q, want four lines", b[:k])
		}
		expect.Equal(t, "version and number of entries in the checkpoint file", lines[:2], []string{"0", "2"})
		if !strings.HasPrefix(lines[2], "a 0 ") {
			t.Errorf("first entry of the checkpoint file: got %q, want one for a-0", lines[2])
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
		expect.RequireEqual(t, "compactions without a thread", n.CleanerStats().Runs, 0)

		all := metadata.ConfigResource{Type: metadata.ResourceBroker}
		n.configure(all, "log.cleaner.io.max.bytes.per.second", "100")
		n.configure(all, "log.cleaner.threads", "2")
		time.Sleep(10 * time.Second)
		expect.RequireEqual(t, "compactions after 10 s at 100 bytes per second", n.CleanerStats().Runs, 0)

		n.configure(all, "log.cleaner.io.max.bytes.per.second", "1e300")
		time.Sleep(time.Second)
		synctest.Wait()
		expect.RequireEqual(t, "compactions after the throttle was lifted", n.CleanerStats().Runs, 4)

		n.configure(all, "log.cleaner.threads", "0")
		dirty(t, n.partition("a", 0), 1)
		dirty(t, n.partition("a", 0), 2)
		time.Sleep(time.Hour)
		expect.RequireEqual(t, "compactions after the threads were removed", n.CleanerStats().Runs, 4)

		n.configure(all, "log.cleaner.threads", "1")
		time.Sleep(time.Second)
		expect.RequireEqual(t, "compactions with one thread again", n.CleanerStats().Runs, 5)

		n.configure(all, "log.cleaner.backoff.ms", "3600000")
		synctest.Wait()
		dirty(t, n.partition("a", 1), 1)
		dirty(t, n.partition("a", 1), 2)
		time.Sleep(59 * time.Minute)
		expect.RequireEqual(t, "compactions during the backoff", n.CleanerStats().Runs, 5)
		time.Sleep(2 * time.Minute)
		expect.RequireEqual(t, "compactions after the backoff", n.CleanerStats().Runs, 6)
	})
}

func TestCleaner_compacts_nothing_if_it_is_disabled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t, "log.cleaner.enable", "false")
		n.createCompacted("a", 1)
		dirty(t, n.partition("a", 0), 0)
		time.Sleep(time.Hour)
		expect.Equal(t, "compactions", n.CleanerStats().Runs, 0)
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
		s := n.CleanerStats()
		expect.Equal(t, "compactions", s.Runs, 1)
		expect.Equal(t, "uncleanable partitions", s.UncleanablePartitions, 1)
		if n.logOf("a", 1).FirstDirtyOffset() == 0 {
			t.Error("first dirty offset of the intact log: got 0, want more")
		}
		expect.ErrorIs(t, "failure of the corrupt log", n.logOf("a", 0).Err(), nil)

		dirty(t, n.partition("a", 0), 1)
		n.remove("a")
		time.Sleep(time.Minute)
		expect.Equal(t, "uncleanable partitions after the topic's deletion", n.CleanerStats().UncleanablePartitions, 0)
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
					t.Fatalf("time for the %s during a compaction: got %v, want at most 1s", end, d)
				}
				expect.Equal(t, "first dirty offset after the aborted compaction", l.FirstDirtyOffset(), 0)
			})
		})
	}
}

func TestCleanerThrottler_keeps_to_its_rate_and_applies_a_new_one_immediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p byterate.Limiter
		p.SetRate(1000)
		began := time.Now()
		wait := func(ctx context.Context, n int) (err error) {
			for more := true; more && err == nil; n = 0 {
				before := time.Now()
				more, err = throttleCleaning(ctx, &p, n)
				if took := time.Since(before); took > maxThrottleWait {
					t.Fatalf("duration of one wait: got %v, want at most %v", took, maxThrottleWait)
				}
			}
			return err
		}

		for range 20 {
			testkit.Check(t, wait(t.Context(), 500))
		}
		expect.RequireEqual(t, "time for 10,000 bytes at 1,000 per second", time.Since(began).Round(time.Second),
			10*time.Second)

		time.Sleep(time.Hour) // idle time must not be saved up
		began = time.Now()
		go func() { time.Sleep(2 * time.Second); p.SetRate(1e15) }()
		expect.RequireNoError(t, "wait during which the rate is raised", wait(t.Context(), 1_000_000))
		if took := time.Since(began); took < 2*time.Second || took > 3*time.Second {
			t.Fatalf("duration of a wait whose rate is raised after 2s: got %v, want 2s to 3s", took)
		}

		p.SetRate(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := wait(ctx, 1_000_000); err == nil {
			t.Fatal("wait whose context expires: got no error, want one")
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
	c.budget = &diskBudget{estimate: func() int64 { return 0 }}
	c.logs = func(fn func(*storage.Log, bool)) {
		for _, l := range logs {
			fn(l, false)
		}
	}
	hot := logs[storage.TopicPartition{Topic: "t", Partition: 7}]
	for _, l := range logs {
		write(l, 20)
	}

	seen := map[storage.TopicPartition]int{}
	for turn := range 90 {
		write(hot, 100)
		tp, ok := c.next(cleanerSettings{})
		if !ok {
			t.Fatalf("log that is due in turn %d: got none, want one", turn)
		}
		seen[tp]++
		write(logs[tp], 20)
		c.mu.Lock()
		c.queue.done(now, tp, cleanDone, logStart{})
		c.mu.Unlock()
	}

	for tp := range logs {
		expect.Equal(t, fmt.Sprintf("turns of %v in three rounds", tp), seen[tp], 3)
	}
}
