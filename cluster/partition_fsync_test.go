package cluster

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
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
			if !errors.Is(committed(), errStillWaiting) {
				t.Fatal("acknowledged before the sync")
			}
			if r := read(t, p, fetch(0)); r.HighWatermark != 0 || r.Records.Bytes != 0 {
				t.Fatalf("what isn't durable is read: %+v", r)
			}
			w := newTestWatcher()
			p.Watch(w)
			close(release)
			synctest.Wait()
			for _, done := range append(later, committed) {
				if done() != nil {
					t.Fatal(done())
				}
			}
			if got := syncs.Load(); got != 2 {
				t.Errorf("%d syncs for 101 appends", got)
			}
			if _, bytes := w.take(); bytes != p.Size() {
				t.Errorf("woken for %d bytes of %d", bytes, p.Size())
			}
			n.stop()
		})
	})
	t.Run("what nobody waits for is synced with the next, when somebody waits, or by and by", func(t *testing.T) {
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
				if _, got, _ := p.Offsets(); got != highWatermark || syncs.Load() != n {
					t.Fatalf("%s: %d syncs, not %d, high watermark %d, not %d", what, syncs.Load(), n, got, highWatermark)
				}
			}
			lazy()
			want("lazy", 0, 0)
			mustAppend(t, p, "other")
			want("with the next", 1, 2)
			info := lazy()
			want("lazy", 1, 2)
			if already, done := await(t, p, info.LastOffset); already || done() != nil {
				synctest.Wait()
				if done() != nil {
					t.Fatal(done())
				}
			}
			want("awaited", 2, 3)
			lazy()
			want("lazy", 2, 3)
			time.Sleep(2 * replica.LazySyncMillis * time.Millisecond)
			want("by and by", 3, 4)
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
			if !errors.Is(committed(), storage.ErrStorage) || !errors.Is(committed(), broken) {
				t.Fatal(committed())
			}
			if woken, _ := w.take(); woken == 0 {
				t.Error("readers sleep on")
			}
			for what, p := range map[string]*replica.Partition{"the log itself": p, "one beside it": neighbour} {
				if _, err := p.Append(replica.AppendRequest{Batch: testBatch("y"), Acks: 1}); !errors.Is(err,
					storage.ErrStorage) {
					t.Errorf("fail-stop: %s: %v", what, err)
				}
			}
			if _, late := await(t, p, info.LastOffset); !errors.Is(late(), storage.ErrStorage) {
				t.Error(late())
			}
			info = mustAppend(t, other, "z")
			_, _ = await(t, other, info.LastOffset)
			synctest.Wait()
			if already, _ := await(t, other, info.LastOffset); !already {
				t.Error("a log in another directory stands still")
			}
			n.stop()
		})
	})
	t.Run("Durable: what was acknowledged survives a power cut", func(t *testing.T) {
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
			n.stopped = true
			n.cancel()
			<-n.done
			n.manager.Close()
			again := runNode(t, left, fsyncing)
			if got := contents(t, again.partition("a", 0)); !slices.Equal(got, want) {
				t.Fatalf("seed %d: %v", seed, got)
			}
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
		{"FETCH_08 records without patience", func(t *testing.T, p *replica.Partition) int64 {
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
			if d.wants(t, "asked by nobody", 0); d.syncs != 0 {
				t.Fatal("acks 1 has waited for a sync")
			}
			if end := c.ask(t, d.p); end != 1 {
				t.Errorf("the end is %d", end)
			}
			d.wants(t, "asked", 1)
			d.later()
			if d.syncs != 1 {
				t.Errorf("%d syncs for one record", d.syncs)
			}
		})
	}
	t.Run("a duplicate is acknowledged too", func(t *testing.T) {
		d := newFsyncing(t, []int32{1})
		d.appendOf(1, -1)
		d.appendOf(1, 1)
		_, _, _ = d.p.Offsets()
		d.wants(t, "sent again with acks 1", 1)
	})
	t.Run("acks all and other replicas are waited for by nobody", func(t *testing.T) {
		d := newFsyncing(t, []int32{1})
		d.append(-1)
		_, _, _ = d.p.Offsets()
		d.wants(t, "not acknowledged yet", 0)
		d = newFsyncing(t, []int32{1, 2})
		d.append(1)
		_, _, _ = d.p.Offsets()
		if d.wants(t, "another replica lacks it", 0); d.syncs != 0 {
			t.Errorf("%d syncs that commit nothing", d.syncs)
		}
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

func (d *fsyncing) wants(t *testing.T, what string, highWatermark int64) {
	t.Helper()
	if _, got, _ := d.p.OffsetsNoSync(); got != highWatermark {
		t.Errorf("%s: the high watermark is %d, not %d", what, got, highWatermark)
	}
}
