package cluster

import (
	"context"
	"errors"
	"fmt"
	iofs "io/fs"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestStart_formats_a_new_cluster_and_keeps_its_ID(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs, func(c *Config) { c.Static = metadatatest.Static(t, "min.insync.replicas", "1") })
	img := n.Image()
	t.Run("META_04 a new cluster has a uuid of 22 characters", func(t *testing.T) {
		if len(img.ClusterID) != 22 || img.ClusterID[0] == '-' || n.manager.ClusterID() != img.ClusterID {
			t.Fatalf("%q, %q", img.ClusterID, n.manager.ClusterID())
		}
	})
	t.Run("the node is registered", func(t *testing.T) {
		b := img.Broker(1)
		if b == nil || b.Epoch <= 0 || len(b.Endpoints) != 1 || b.Endpoints[0].Host != "localhost" {
			t.Fatalf("%+v", b)
		}
	})
	t.Run("AV_10 the features are finalized", func(t *testing.T) {
		f := img.Features()
		if f["metadata.version"] != 33 || f["transaction.version"] != 2 || f["group.version"] != 1 ||
			f["eligible.leader.replicas.version"] != 1 {
			t.Fatalf("%v", f)
		}
	})
	t.Run("CFGT_05 min.insync.replicas is a dynamic default", func(t *testing.T) {
		if got := img.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})["min.insync.replicas"]; got != "1" {
			t.Fatalf("%q", got)
		}
	})
	n.stop()
	t.Run("META_04 a restart keeps the cluster's id and gives a later broker epoch", func(t *testing.T) {
		again := runNode(t, fs)
		if again.Image().ClusterID != img.ClusterID || again.Image().Broker(1).Epoch <= img.Broker(1).Epoch {
			t.Fatalf("%q, %d", again.Image().ClusterID, again.Image().Broker(1).Epoch)
		}
		again.stop()
	})
	t.Run("metadata of another cluster are refused", func(t *testing.T) {
		other, err := newTestNode(t, fs, func(c *Config) { c.ClusterID = "AAAAAAAAAAAAAAAAAAAAAA" })
		testkit.Check(t, err)
		if err := other.Run(t.Context()); !errors.Is(err, dirs.ErrForeignCluster) {
			t.Fatal(err)
		}
		other.manager.Close()
	})
	t.Run("a configured id is the cluster's", func(t *testing.T) {
		n := runNode(t, newMem(), func(c *Config) { c.ClusterID = "MkU3OEVBNTcwNTJENDM2Qk" })
		if n.Image().ClusterID != "MkU3OEVBNTcwNTJENDM2Qk" {
			t.Fatal(n.Image().ClusterID)
		}
	})
}

func TestDo_applies_an_operation_before_it_returns(t *testing.T) {
	n := runNode(t, newMem())
	t.Run("META_32 a topic is usable when Do returns", func(t *testing.T) {
		n.create("a", 3)
		if n.Image().Topic("a") == nil {
			t.Fatal("the image doesn't have it")
		}
		for p := range int32(3) {
			mustAppend(t, n.partition("a", p), "x")
		}
	})
	t.Run("what Decide refuses is the caller's error and changes nothing", func(t *testing.T) {
		before := n.Image()
		rejection := errors.New("no")
		if _, err := n.Do(t.Context(),
			metadatatest.Operation(func(*metadata.Image, metadata.Env) (metadata.Decision, error) {
				return metadata.Decision{},
					rejection
			})); !errors.Is(err, rejection) {
			t.Fatal(err)
		}
		if n.Image() != before {
			t.Fatal("another image")
		}
	})
	t.Run("a decision without records answers at once", func(t *testing.T) {
		if got := n.do(metadatatest.Operation(func(*metadata.Image, metadata.Env) (metadata.Decision, error) {
			return metadata.Decision{Result: 7}, nil
		})); got != 7 {
			t.Fatal(got)
		}
	})
	t.Run("META_38 what comes too late is not done", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := n.Do(ctx, metadatatest.Records(metadata.FeatureRecord{Name: "f", Level: 1})); !errors.Is(err,
			context.Canceled) ||
			n.Image().Features()["f"] != 0 {
			t.Fatal(err)
		}
	})
	t.Run("operations are decided one after the other, each on what came before", func(t *testing.T) {
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				n.do(metadatatest.Operation(func(img *metadata.Image, _ metadata.Env) (metadata.Decision, error) {
					return metadata.Decision{Records: []metadata.Record{metadata.FeatureRecord{Name: "counter",
						Level: img.Features()["counter"] + 1}}}, nil
				}))
			})
		}
		wg.Wait()
		if got := n.Image().Features()["counter"]; got != 50 {
			t.Fatal(got)
		}
	})
	t.Run("the image has at least what Do returned for", func(t *testing.T) {
		for i := range 20 {
			n.create(fmt.Sprint("seen", i), 1)
			if n.Image().Topic(fmt.Sprint("seen", i)) == nil {
				t.Fatal(i)
			}
		}
	})
	n.stop()
	t.Run("after the stop it says so", func(t *testing.T) {
		if _, err := n.Do(t.Context(), metadatatest.Records(metadata.FeatureRecord{Name: "f", Level: 1})); !errors.Is(err,
			replica.ErrShuttingDown) {
			t.Fatal(err)
		}
	})
}

func TestSubscribe_reports_each_change_in_order_after_it_is_applied(t *testing.T) {
	n, err := newTestNode(t, newMem())
	testkit.Check(t, err)
	var mu sync.Mutex
	var events []string
	n.Subscribe(func(d metadata.Delta, img *metadata.Image) {
		mu.Lock()
		defer mu.Unlock()
		for _, topic := range d.DeletedTopics {
			events = append(events, "-"+topic.Name)
		}
		for _, topic := range d.CreatedTopics {
			if _, err := n.Partition(topic.Name, 0); err != nil || n.Image() != img {
				t.Errorf("%s isn't carried out yet: %v", topic.Name, err)
			}
			events = append(events, "+"+topic.Name)
		}
	})
	n.run()
	<-n.Ready()
	n.create("a", 1)
	n.remove("a")
	n.create("a", 1)
	mu.Lock()
	if want := []string{"+a", "-a", "+a"}; !slices.Equal(events, want) {
		t.Fatalf("%v, want %v", events, want)
	}
	mu.Unlock()
	var late []string
	n.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		for _, topic := range d.CreatedTopics {
			late = append(late, topic.Name)
		}
	})
	if !slices.Equal(late, []string{"a"}) {
		t.Fatalf("a late subscriber saw %v", late)
	}
}

func TestRestart_keeps_topics_configs_and_records(outer *testing.T) {
	t := outer
	fs := newMem()
	n := runNode(t, fs)
	n.create("a", 2)
	n.create("gone", 1)
	n.remove("gone")
	n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "retention.ms", "1234")
	mustAppend(t, n.partition("a", 1), "x", "y")
	id := n.Image().Topic("a").ID

	check := func(t *testing.T, n *testNode, epoch int32) {
		t.Helper()
		img := n.Image()
		if img.Topic("a").ID != id || img.Topic("gone") != nil ||
			img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"})["retention.ms"] != "1234" {
			t.Fatalf("%+v", img.Topic("a"))
		}
		p := n.partition("a", 1)
		if got := contents(t, p); !slices.Equal(got, []string{"x", "y"}) {
			t.Fatal(got)
		}
		if p.LeaderEpoch() != epoch || img.Partition("a", 1).LeaderEpoch != epoch {
			t.Fatalf("leader epoch %d, in the image %d, want %d", p.LeaderEpoch(), img.Partition("a", 1).LeaderEpoch, epoch)
		}
		if l, err := p.Log(); err != nil || l.Config().RetentionMillis != 1234 {
			t.Fatal(err)
		}
		if dirs, _ := fs.ReadDir("/data"); slices.ContainsFunc(dirs,
			func(e iofs.DirEntry) bool { return strings.HasSuffix(e.Name(), "-stray") }) {
			t.Fatal("something was set aside")
		}
	}
	n.stop()
	t.Run("META_10 after a clean stop all goes on in the same epoch", func(t *testing.T) {
		n = runNode(outer, fs)
		check(t, n, 0)
	})
	t.Run("META_10 after a kill the epoch is the next one", func(t *testing.T) {
		n = runNode(outer, n.kill())
		check(t, n, 1)
		n = runNode(outer, n.kill())
		check(t, n, 2)
		if got := n.partition("a", 1).EndOffsetForEpoch(0); got != (storage.EpochEnd{Epoch: 0, EndOffset: 2}) {
			t.Fatalf("LOFF_16 the old epoch ends at %+v", got)
		}
	})
}

func TestMetadataSnapshots_a_restart_uses_the_latest_intact_one(t *testing.T) {
	const topics = quorum.KeptEntries + 500
	fs := newMem()
	n := runNode(t, fs)
	big := strings.Repeat("v", 30_000)
	for i := range topics { // 45 MB: several snapshots, and segments that they free
		n.do(metadatatest.Operation(func(_ *metadata.Image, env metadata.Env) (metadata.Decision, error) {
			return metadata.Decision{Records: []metadata.Record{
				metadata.TopicRecord{Name: fmt.Sprint("t", i), ID: env.NewUUID()},
				metadata.ConfigRecord{Resource: metadata.ConfigResource{Type: metadata.ResourceClientMetrics,
					Name: fmt.Sprint(i % 7)}, Key: "k", Value: &big},
			}}, nil
		}))
	}
	n.stop()
	checkpoints := func() (names []string) {
		entries, err := fs.ReadDir("/data/__cluster_metadata-0")
		testkit.Check(t, err)
		for _, e := range entries {
			if strings.HasSuffix(e.Name(), quorum.CheckpointSuffix) {
				names = append(names, e.Name())
			}
		}
		return names
	}
	t.Run("old ones go", func(t *testing.T) {
		if got := checkpoints(); len(got) < 2 || len(got) > 3 { // the stop may have come before the last was taken up
			t.Fatalf("%v", got)
		}
	})
	t.Run("a restart begins with the newest", func(t *testing.T) {
		n := runNode(t, fs)
		img := n.Image()
		if img.NumTopics() != topics ||
			img.Configs(metadata.ConfigResource{Type: metadata.ResourceClientMetrics, Name: "3"})["k"] != big ||
			img.Broker(1) == nil {
			t.Fatalf("%d topics", img.NumTopics())
		}
		n.create("more", 1)
	})
	t.Run("the one before stands in for a damaged one", func(t *testing.T) {
		all := checkpoints()
		testkit.Check(t, vfs.ReplaceFile(fs, "/data/__cluster_metadata-0", all[len(all)-1], []byte("garbage")))
		if img := runNode(t, fs).Image(); img.NumTopics() != topics+1 {
			t.Fatalf("%d topics", img.NumTopics())
		}
	})
	t.Run("only damaged ones are an error, not an empty cluster", func(t *testing.T) {
		for _, name := range checkpoints() {
			testkit.Check(t, vfs.ReplaceFile(fs, "/data/__cluster_metadata-0", name, []byte("garbage")))
		}
		n, err := newTestNode(t, fs)
		testkit.Check(t, err)
		defer n.manager.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			select {
			case <-n.Ready():
				cancel()
			case <-ctx.Done():
			}
		}()
		if err := n.Run(ctx); !errors.Is(err, quorum.ErrMetadataCorrupt) {
			t.Fatal(err)
		}
	})
}

func TestProducerIDs_IDEM_02_are_never_given_out_again(t *testing.T) {
	fs := vfs.FS(newMem())
	seen := map[int64]bool{}
	for life := range 3 {
		n := runNode(t, fs)
		var mu sync.Mutex
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() {
				for range 400 {
					id, err := n.NextProducerID(t.Context())
					if err != nil {
						t.Error(err)
						return
					}
					mu.Lock()
					if seen[id] || id < 0 {
						t.Errorf("%d in life %d", id, life)
					}
					seen[id] = true
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		fs = n.kill()
	}
	n := runNode(t, fs)
	t.Run("a caller that gives up holds nobody up", func(t *testing.T) {
		<-n.producerIDs.turn
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := n.NextProducerID(ctx); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		n.producerIDs.turn <- struct{}{}
	})
}

// Without fsync a power loss may take records. Even so, producer IDs and leader epochs must not be given out twice.
func TestPowerLossInOSMode_reuses_no_producer_ID_or_leader_epoch(t *testing.T) {
	for seed := range uint64(5) {
		fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		n := runNode(t, fs)
		ids := map[int64]bool{}
		epoch := int32(-1)
		for range 3 {
			for range 3 {
				id, err := n.NextProducerID(t.Context())
				if err != nil || ids[id] {
					t.Fatalf("IDEM_02 seed %d: %d again, %v", seed, id, err)
				}
				ids[id] = true
			}
			if n.Image().Topic("a") == nil {
				n.create("a", 1)
			}
			if got := n.partition("a", 0).LeaderEpoch(); got <= epoch {
				t.Fatalf("META_10 seed %d: leader epoch %d after %d", seed, got, epoch)
			} else {
				epoch = got
			}
			mustAppend(t, n.partition("a", 0), "x")
			if _, err := n.NextProducerID(t.Context()); err != nil { // makes the block of IDs durable, and with it the topic
				t.Fatal(err)
			}
			n.producerIDs.left = 0
			if _, err := n.NextProducerID(t.Context()); err != nil {
				t.Fatal(err)
			}
			left := fs.Crash(vfs.CrashOptions{Unsynced: vfs.KeepSubset, Tear: true, Seed: seed})
			n.stopped = true
			n.cancel()
			<-n.done
			n.manager.Close()
			fs = left
			n = runNode(t, fs)
		}
		n.stop()
	}
}

func TestPowerLossInOSMode_META_10_no_epoch_is_reused(t *testing.T) {
	fs := vfs.NewMem(vfs.MemOptions{TrackSync: true})
	n := runNode(t, fs)
	n.create("a", 1)
	if _, err := n.NextProducerID(t.Context()); err != nil { // makes the topic durable
		t.Fatal(err)
	}
	for life := range int32(3) {
		p := n.partition("a", 0)
		mustAppend(t, p, "x")
		l, err := p.Log()
		testkit.Check(t, err)
		if err := l.Sync(); err != nil { // as a flush would
			t.Fatal(err)
		}
		if p.LeaderEpoch() != life || l.LatestEpoch() != life {
			t.Fatalf("leader epoch %d, in the log %d, in life %d", p.LeaderEpoch(), l.LatestEpoch(), life)
		}
		left := fs.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		n.stopped = true
		n.cancel()
		<-n.done
		n.manager.Close()
		fs = left
		n = runNode(t, fs)
	}
}

// A change that was admitted waits for room if the disk is full after all: the controller can't take it back.
func TestMetadata_writes_wait_for_space_on_a_full_disk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNode(t, fs)
		fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
			return op.Kind == vfs.OpWrite && strings.Contains(op.Name, quorum.MetadataTopic) &&
				!strings.HasSuffix(op.Name, quorum.ProbeFile)
		}, vfs.ErrBudget))
		done := make(chan struct{})
		go func() {
			n.create("a", 1)
			close(done)
		}()
		synctest.Wait()
		time.Sleep(time.Second)
		if n.Image().Topic("a") != nil {
			t.Fatal("made without being stored")
		}
		fs.SetFault(nil)
		<-done
		mustAppend(t, n.partition("a", 0), "x")
		n.stop()
	})
}

func TestStart_the_log_of_a_deleted_topic_with_the_same_name_becomes_a_stray(t *testing.T) {
	fs := newMem()
	n := runNode(t, fs)
	n.create("a", 1)
	mustAppend(t, n.partition("a", 0), "old")
	n.stop()
	// A crash came between a deletion's commit and the renaming of the directory, and the topic was created again.
	testkit.Check(t, fs.Rename("/data/a-0", "/data/kept"))
	n = runNode(t, fs)
	n.remove("a")
	n.create("a", 1)
	n.stop()
	testkit.Check(t, fs.RemoveAll("/data/a-0"))
	testkit.Check(t, fs.Rename("/data/kept", "/data/a-0"))
	n = runNode(t, fs)
	if got := contents(t, n.partition("a", 0)); len(got) != 0 {
		t.Fatalf("META_14 the new topic has the old one's records %v", got)
	}
	entries, _ := fs.ReadDir("/data")
	if !slices.ContainsFunc(entries, func(e iofs.DirEntry) bool { return strings.HasSuffix(e.Name(), "-stray") }) {
		t.Fatal("the old records are gone")
	}
}

func TestAMovedReplicaIsKeptIfAnUncleanElectionPassedItOver(t *testing.T) {
	for _, unclean := range []bool{true, false} {
		fs := newMem()
		n := runNode(t, fs)
		n.create("a", 1)
		mustAppend(t, n.partition("a", 0), "only here")
		self := *n.Image().Broker(1)
		self.Fenced = true
		n.do(metadatatest.Records(metadata.BrokerRecord{BrokerInfo: self}))
		n.info("a", 0, func(p *metadata.PartitionInfo) {
			p.Replicas, p.ISR, p.Leader, p.Recovering = []int32{2}, []int32{2}, 2, unclean
		})
		isStray := func(e iofs.DirEntry) bool { return strings.HasSuffix(e.Name(), "-stray") }
		if kept := slices.ContainsFunc(testkit.Must(fs.ReadDir("/data")), isStray); kept != unclean {
			t.Errorf("unclean election %v, but stray directory %v", unclean, kept)
		}
	}
}

func TestRun_returns_the_failure_of_the_metadata_log(t *testing.T) {
	fs := newMem()
	n, err := newTestNode(t, fs)
	testkit.Check(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { n.done <- n.Run(ctx) }()
	<-n.Ready()
	broken := errors.New("disk gone")
	fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return strings.Contains(op.Name, quorum.MetadataTopic) }, broken))
	if _, err := n.Do(t.Context(), metadatatest.Records(metadata.FeatureRecord{Name: "f", Level: 1})); err == nil {
		t.Fatal("an operation succeeded that isn't stored")
	}
	if err := <-n.done; !errors.Is(err, broken) {
		t.Fatal(err)
	}
	if n.Image().Features()["f"] != 0 {
		t.Fatal("it shows all the same")
	}
	fs.SetFault(nil)
	n.manager.Close()
}

func TestMaintenance_runs_each_task_at_its_interval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		step := func(name string, do func()) {
			t.Log(name) // synctest allows no subtests
			do()
		}
		fs := newMem()
		n := runNode(t, fs, func(c *Config) { c.Static = metadatatest.Static(t, "log.retention.check.interval.ms", "60000") })
		n.create("a", 1)
		p := n.partition("a", 0)
		mustAppend(t, p, "x")
		w := newTestWatcher()
		p.Watch(w)
		defer p.Unwatch(w)
		step("LOG_12 retention runs at its interval and wakes readers", func() {
			time.Sleep(31 * time.Second) // the first run is after 30 s, as in Kafka
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "retention.ms", "1000")
			w.take()
			time.Sleep(58 * time.Second)
			synctest.Wait()
			if start, _, _ := p.Offsets(); start != 0 {
				t.Fatal("before its interval is over")
			}
			time.Sleep(3 * time.Second)
			synctest.Wait()
			if start, hw, _ := p.Offsets(); start != 1 || hw != 1 {
				t.Fatalf("the log begins at %d of %d", start, hw)
			}
			if n, _ := w.take(); n == 0 {
				t.Fatal("nobody was woken")
			}
		})
		step("flush.ms flushes", func() {
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "flush.ms", "5000")
			l, _ := p.Log()
			mustAppend(t, p, "y")
			if l.DurableEndOffset() == l.LogEndOffset() {
				t.Fatal("flushed at once")
			}
			time.Sleep(5*time.Second + time.Millisecond)
			synctest.Wait()
			if l.DurableEndOffset() != l.LogEndOffset() {
				t.Fatalf("durable to %d of %d", l.DurableEndOffset(), l.LogEndOffset())
			}
		})
		step("checkpoints are written", func() {
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			if _, err := fs.Stat("/data/recovery-point-offset-checkpoint"); err != nil {
				t.Fatal(err)
			}
		})
		step("META_34 files of deleted topics go", func() {
			n.remove("a")
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			entries, _ := fs.ReadDir("/data")
			for _, e := range entries {
				if strings.HasPrefix(e.Name(), "a-") {
					t.Fatal(e.Name())
				}
			}
		})
		n.stop()
	})
}

func BenchmarkCreateTopic(b *testing.B) {
	n := runNode(b, newMem())
	i := 0
	for b.Loop() {
		n.create(fmt.Sprint("topic", i), 3)
		i++
	}
}
