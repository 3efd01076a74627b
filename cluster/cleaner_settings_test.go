package cluster

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// compactions returns how many compactions run in the 10 minutes after a change.
func (n *testNode) compactions(change func()) int64 {
	n.t.Helper()
	before := n.CleanerStats().Runs
	change()
	time.Sleep(10 * time.Minute)
	synctest.Wait()
	return n.CleanerStats().Runs - before
}

// A setting that prevents a log's compaction applies at once, whether it is the broker's or the topic's. So does its
// change back.
func TestCleanerSettings_CFGT_15_16_17_CFGB_27_a_change_decides_immediately_whether_a_log_is_compacted(t *testing.T) {
	for _, c := range []struct {
		broker, topic string // the setting's name for the broker and for a topic
		background    string // another topic setting that the test needs, KEY=VALUE
		// keeps is a value that prevents compaction, lets one that allows it.
		keeps, lets string
	}{
		{"log.cleaner.min.cleanable.ratio", "min.cleanable.dirty.ratio", "", "1.0", "0.4"},
		{"log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms", "", "3600000", "1000"},
		{"log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms", "min.cleanable.dirty.ratio=1.0", "360000000", "60000"},
	} {
		for _, r := range []struct {
			resource metadata.ConfigResource
			key      string
		}{{metadata.ConfigResource{Type: metadata.ResourceBroker}, c.broker},
			{metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, c.topic}} {
			t.Run(r.key, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					n := cleanerNode(t)
					n.createCompacted("a", 1)
					if key, value, ok := strings.Cut(c.background, "="); ok {
						n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, key, value)
					}
					n.configure(r.resource, r.key, c.keeps)
					synctest.Wait()

					runs := n.compactions(func() { dirty(t, n.partition("a", 0), 0) })
					expect.RequireEqual(t, "compactions with the value "+c.keeps, runs, 0)
					if n.compactions(func() { n.configure(r.resource, r.key, c.lets) }) == 0 {
						t.Fatalf("compactions with the value %s: got 0, want at least 1", c.lets)
					}
					n.stop()
				})
			})
		}
	}
}

// A tombstone stays for delete.retention.ms, counted from the compaction that first found it.
func TestCleanerSettings_CFGT_14_COMPACT_04_tombstones_stay_for_the_delete_retention(t *testing.T) {
	for _, r := range []struct {
		resource metadata.ConfigResource
		key      string
	}{{metadata.ConfigResource{Type: metadata.ResourceBroker}, "log.cleaner.delete.retention.ms"},
		{metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "delete.retention.ms"}} {
		t.Run(r.key, func(t *testing.T) {
			for _, c := range []struct {
				value string
				stays bool
			}{{"3600000", true}, {"1000", false}} {
				synctest.Test(t, func(t *testing.T) {
					n := cleanerNode(t)
					n.createCompacted("a", 1)
					n.configure(r.resource, r.key, c.value)
					synctest.Wait()
					p := n.partition("a", 0)
					tombstone := batch.NewBuilder().Append(nowMillis(), []byte("gone"), nil).Build()
					if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(tombstone), Acks: -1}); err != nil {
						t.Fatal(err)
					}

					for round := range 3 {
						if n.compactions(func() { dirty(t, p, round) }) == 0 {
							t.Fatalf("compactions in round %d with the value %s: got 0, want at least 1", round, c.value)
						}
					}
					stays := slices.Contains(contents(t, p), "")
					expect.Equal(t, "whether the tombstone stays with the value "+c.value, stays, c.stays)
					n.stop()
				})
			}
		})
	}
}

// writeKeys appends one record of size bytes for each key.
func writeKeys(t *testing.T, p *replica.Partition, keys, size int) {
	t.Helper()
	for i := range keys {
		b := batch.NewBuilder().Append(nowMillis(), fmt.Append(nil, i), bytes.Repeat([]byte{'v'}, size)).Build()
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(b), Acks: -1}); err != nil {
			t.Fatal(err)
		}
	}
}

// The settings limit how many keys one compaction handles, and so determine how many compactions a log takes.
func TestCleanerSettings_CFGB_27_the_dedupe_buffer_limits_the_keys_of_a_compaction(t *testing.T) {
	for _, c := range []struct {
		key, background string
		small, large    string
	}{
		{"log.cleaner.dedupe.buffer.size", "", "100", "1000000"},
		{"log.cleaner.io.buffer.load.factor", "log.cleaner.dedupe.buffer.size=100000", "0.1", "0.9"},
	} {
		t.Run(c.key, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := cleanerNode(t, "log.cleaner.threads", "0")
				n.createCompacted("a", 1)
				n.createCompacted("b", 1)
				all := metadata.ConfigResource{Type: metadata.ResourceBroker}
				if key, value, ok := strings.Cut(c.background, "="); ok {
					n.configure(all, key, value)
				}
				for _, topic := range []string{"a", "b"} {
					writeKeys(t, n.partition(topic, 0), 3000, 10)
				}
				n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "b"}, "cleanup.policy", "delete")
				n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "min.cleanable.dirty.ratio", "0")

				n.configure(all, c.key, c.small)
				if runs := n.compactions(func() { n.configure(all, "log.cleaner.threads", "1") }); runs < 3 {
					t.Errorf("compactions with the value %s: got %d, want at least 3", c.small, runs)
				}

				n.configure(all, c.key, c.large)
				runs := n.compactions(func() {
					n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "b"}, "cleanup.policy", "compact")
				})
				expect.Equal(t, "compactions with the value "+c.large, runs, 1)
				n.stop()
			})
		})
	}
}

// The cleaner reads at most half of its buffer at once. The other half is for what it writes.
func TestCleanerSettings_CFGB_27_a_read_takes_at_most_half_of_the_io_buffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t, "log.cleaner.threads", "0")
		n.createCompacted("a", 1)
		n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "internal.segment.bytes", "200000")
		var largest atomic.Int64
		n.fs.(*vfs.Mem).SetFault(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && strings.Contains(op.Name, "/a-0/") && strings.Contains(op.Name, ".log") {
				largest.Store(max(largest.Load(), op.Len))
			}
			return nil
		})
		all := metadata.ConfigResource{Type: metadata.ResourceBroker}
		for _, c := range []struct {
			size     string
			from, to int64
		}{{"20000", 4000, 10_000}, {"160000", 40_000, 80_000}} {
			n.configure(all, "log.cleaner.threads", "0")
			synctest.Wait()
			for range 2 {
				writeKeys(t, n.partition("a", 0), 200, 1000)
			}
			n.configure(all, "log.cleaner.io.buffer.size", c.size)
			largest.Store(0)
			if n.compactions(func() { n.configure(all, "log.cleaner.threads", "1") }) == 0 {
				t.Fatalf("compactions with a buffer of %s bytes: got 0, want at least 1", c.size)
			}
			if read := largest.Load(); read < c.from || read > c.to {
				t.Errorf("largest read with a buffer of %s bytes: got %d bytes, want %d to %d", c.size, read, c.from, c.to)
			}
		}
		n.stop()
	})
}
