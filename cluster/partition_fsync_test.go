package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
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

// slowSync is a file system that calls before ahead of each sync. The sync takes as long as that call.
type slowSync struct {
	vfs.FS
	before func(name string)
}

func (s slowSync) Open(name string, flag int) (vfs.File, error) {
	f, err := s.FS.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return slowSyncFile{f, s.before}, nil
}

type slowSyncFile struct {
	vfs.File
	before func(name string)
}

func (f slowSyncFile) Sync() error {
	f.before(f.Name())
	return f.File.Sync()
}

func TestFsync_commits_a_record_only_after_its_sync(t *testing.T) {
	fsyncing := func(c *Config) { c.Durability = DurabilityFsync }
	t.Run("many appends share a sync", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			release := make(chan struct{})
			var syncs atomic.Int64
			n := runNode(t, slowSync{newMem(), func(name string) {
				if strings.HasPrefix(name, "/data/a-0/") && strings.HasSuffix(name, ".log") {
					syncs.Add(1)
					<-release
				}
			}}, fsyncing)
			n.create("a", 1)
			p := n.partition("a", 0)

			first := mustAppend(t, p, "first")
			_, committed := await(t, p, first.LastOffset)
			synctest.Wait()
			var later []func() error
			for range 100 {
				info := mustAppend(t, p, "later")
				_, done := await(t, p, info.LastOffset)
				later = append(later, done)
			}

			expect.RequireErrorIs(t, "first append during its sync", committed(), errStillWaiting)
			r := read(t, p, fetch(0))
			expect.RequireEqual(t, "high watermark during the sync", r.HighWatermark, 0)
			expect.RequireEqual(t, "bytes read during the sync", r.Records.Bytes, 0)

			w := newTestWatcher()
			p.Watch(w)
			close(release)
			synctest.Wait()
			expect.RequireNoError(t, "first append after the sync", committed())
			for i, done := range later {
				expect.RequireNoError(t, fmt.Sprintf("later append %d after the sync", i), done())
			}
			expect.Equal(t, "syncs for 101 appends", syncs.Load(), 2)
			_, bytes := w.take()
			expect.Equal(t, "bytes that a reader was woken for", bytes, p.Size())
			n.stop()
		})
	})
	t.Run("a lazy append is synced with the next append, when it is awaited, or after a delay", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var syncs atomic.Int64
			n := runNode(t, slowSync{newMem(), func(name string) {
				if strings.HasPrefix(name, "/data/a-0/") && strings.HasSuffix(name, ".log") {
					syncs.Add(1)
				}
			}}, fsyncing)
			n.create("a", 1)
			p := n.partition("a", 0)
			lazy := func() storage.AppendInfo {
				info, err := p.Append(replica.AppendRequest{Batch: testBatch("lazy"), Acks: -1, Lazy: true})
				testkit.Check(t, err)
				synctest.Wait()
				return info
			}
			want := func(what string, n, highWatermark int64) {
				t.Helper()
				synctest.Wait()
				_, got, _ := p.Offsets()
				expect.RequireEqual(t, "syncs "+what, syncs.Load(), n)
				expect.RequireEqual(t, "high watermark "+what, got, highWatermark)
			}

			lazy()
			want("after the first lazy append", 0, 0)
			mustAppend(t, p, "other")
			want("after an ordinary append", 1, 2)

			info := lazy()
			want("after the second lazy append", 1, 2)
			if already, done := await(t, p, info.LastOffset); already || done() != nil {
				synctest.Wait()
				expect.RequireNoError(t, "awaited lazy append", done())
			}
			want("after the lazy append was awaited", 2, 3)

			lazy()
			want("after the third lazy append", 2, 3)
			time.Sleep(2 * replica.LazySyncMillis * time.Millisecond)
			want("after the delay", 3, 4)
			n.stop()
		})
	})
	t.Run("PROD_34 LOG_16 the first failed sync stops what is in that directory and nothing else", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			fs := newMem()
			n := runNodeIn(t, fs, []string{"/data", "/b"}, fsyncing)
			n.create("a", 6)
			in := n.in("a")
			p, neighbour, other := n.partition("a", in["/b"][0]), n.partition("a", in["/b"][1]), n.partition("a", in["/data"][0])
			broken := errors.New("disk gone")
			fs.SetFault(vfs.FailOnce(func(op vfs.Op) bool {
				return op.Kind == vfs.OpSync &&
					strings.HasPrefix(op.Name, p.Dir()+"/")
			}, broken))
			w := newTestWatcher()
			p.Watch(w)

			info := mustAppend(t, p, "x")
			_, committed := await(t, p, info.LastOffset)
			synctest.Wait()
			expect.RequireErrorIs(t, "append whose sync fails", committed(), storage.ErrStorage)
			expect.RequireErrorIs(t, "append whose sync fails", committed(), broken)
			if woken, _ := w.take(); woken == 0 {
				t.Error("wake-ups of a reader by the failure: got 0, want at least 1")
			}

			for what, p := range map[string]*replica.Partition{"the failed log": p, "a log in its directory": neighbour} {
				_, err := p.Append(replica.AppendRequest{Batch: testBatch("y"), Acks: 1})
				expect.ErrorIs(t, "append to "+what, err, storage.ErrStorage)
			}
			_, late := await(t, p, info.LastOffset)
			expect.ErrorIs(t, "wait for the commit after the failure", late(), storage.ErrStorage)

			info = mustAppend(t, other, "z")
			_, _ = await(t, other, info.LastOffset)
			synctest.Wait()
			already, _ := await(t, other, info.LastOffset)
			expect.Equal(t, "whether a record in another directory is committed", already, true)
			n.stop()
		})
	})
	t.Run("acknowledged records survive a power loss", func(t *testing.T) {
		for seed := range uint64(10) {
			fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
			n := runNode(t, fs, fsyncing)
			n.create("a", 1)
			p := n.partition("a", 0)
			var want []string
			for i := range 20 {
				v := fmt.Sprint(i)
				info := mustAppend(t, p, v)
				done := make(chan error, 1)
				if already, _ := p.AwaitCommitted(info.LastOffset, info.LeaderEpoch, func(err error) { done <- err }); !already {
					testkit.Check(t, <-done)
				}
				want = append(want, v)
			}

			left := fs.Crash(vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: true, Seed: seed})
			n.stopAfterCrash()
			again := runNode(t, left, fsyncing)
			expect.RequireEqual(t, fmt.Sprintf("seed %d: records after the power loss", seed),
				contents(t, again.partition("a", 0)), want)
			again.stop()
		}
	})
}

// A record with acks=1 is acknowledged before its sync. If somebody asks for the log's end afterwards, the response
// waits for the sync, so that it includes the record and nothing that isn't durable.
func TestFsync_acknowledged_records_are_readable(t *testing.T) {
	for _, c := range []struct {
		name string
		ask  func(t *testing.T, p *replica.Partition) (end int64)
	}{
		{"LOFF_03 the latest offset", func(_ *testing.T, p *replica.Partition) int64 {
			_, highWatermark, _ := p.Offsets()
			return highWatermark
		}},
		{"LOFF_03 an offset by time", func(t *testing.T, p *replica.Partition) int64 {
			found, err := p.OffsetForTimestamp(0, replica.ReadUncommitted)
			testkit.Check(t, err)
			return found.Offset + 1
		}},
		{"FETCH_08 a fetch that doesn't wait", func(t *testing.T, p *replica.Partition) int64 {
			r := fetch(0)
			r.Acknowledged = true
			result, err := p.Read(r)
			testkit.Check(t, err)
			defer result.Records.Release()
			return result.Records.Next
		}},
		{"DREC_02 a deletion", func(t *testing.T, p *replica.Partition) int64 {
			d, err := p.DeleteRecords(1)
			testkit.Check(t, err)
			return d.Before
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newFsyncing(t, []int32{1})
			d.append(1)
			d.wants(t, "after an append with acks=1", 0)
			expect.RequireEqual(t, "syncs after an append with acks=1", d.syncs, 0)

			expect.Equal(t, "end offset in the response", c.ask(t, d.p), 1)
			d.wants(t, "after the request", 1)
			d.later()
			expect.Equal(t, "syncs for one record", d.syncs, 1)
		})
	}
	t.Run("a duplicate is acknowledged too", func(t *testing.T) {
		d := newFsyncing(t, []int32{1})
		d.appendOf(1, -1)
		d.appendOf(1, 1)
		_, _, _ = d.p.Offsets()
		d.wants(t, "after a duplicate with acks=1", 1)
	})
	t.Run("a request forces no sync for acks=all or while another replica lacks the record", func(t *testing.T) {
		d := newFsyncing(t, []int32{1})
		d.append(-1)
		_, _, _ = d.p.Offsets()
		d.wants(t, "before an append with acks=all is acknowledged", 0)

		d = newFsyncing(t, []int32{1, 2})
		d.append(1)
		_, _, _ = d.p.Offsets()
		d.wants(t, "while another replica lacks the record", 0)
		expect.Equal(t, "syncs while another replica lacks the record", d.syncs, 0)
	})
}

// fsyncing is a partition whose syncs run when the test says so.
type fsyncing struct {
	t     *testing.T
	p     *replica.Partition
	due   []func()
	syncs int
}

func newFsyncing(t *testing.T, replicas []int32) *fsyncing {
	t.Helper()
	d := &fsyncing{t: t}
	fs := slowSync{newMem(), func(name string) {
		if strings.HasSuffix(name, ".log") {
			d.syncs++
		}
	}}
	m, err := dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: fs, Dirs: []string{"/data"}, ClusterID: "c",
		NodeID: 1, NowMillis: nowMillis, Logger: slog.New(slog.DiscardHandler)})
	testkit.Check(t, err)
	t.Cleanup(func() { _ = m.Close() })
	later := func(f func()) { d.due = append(d.due, f) }
	host := &replica.Host{
		NodeID: 1, Fsync: true, NowMillis: nowMillis, Background: later,
		Metadata:   &metadatatest.View{},
		FlushLater: func(p *replica.Partition, _ int64) { later(p.Flush) },
		Open: func(p *replica.Partition) (*storage.Log, error) {
			return m.Open(p.Name(), metadata.TopicID{1}, storage.DefaultLogConfig())
		},
	}
	d.p = replica.NewPartition(host, storage.TopicPartition{Topic: "t"}, metadata.TopicID{},
		&metadata.PartitionInfo{Replicas: replicas, ISR: replicas, Leader: 1}, 0, &replica.TopicStats{})
	return d
}

func (d *fsyncing) append(acks int16) {
	d.t.Helper()
	if _, err := d.p.Append(replica.AppendRequest{Batch: testBatch("x"), Acks: acks}); err != nil {
		d.t.Fatal(err)
	}
}

// appendOf appends a producer's only batch, always the same one.
func (d *fsyncing) appendOf(producer int64, acks int16) {
	d.t.Helper()
	records := batch.NewBuilder().SetProducer(producer, 0, 0).Append(nowMillis(), nil, []byte("x")).Build()
	if _, err := d.p.Append(replica.AppendRequest{Batch: batchtest.Parse(records), Acks: acks}); err != nil {
		d.t.Fatal(err)
	}
}

// later runs the syncs that are due.
func (d *fsyncing) later() {
	for len(d.due) > 0 {
		f := d.due[0]
		d.due = d.due[1:]
		f()
	}
}

func (d *fsyncing) wants(t *testing.T, when string, highWatermark int64) {
	t.Helper()
	_, got, _ := d.p.OffsetsNoSync()
	expect.Equal(t, "high watermark "+when, got, highWatermark)
}
