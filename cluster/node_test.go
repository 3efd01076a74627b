package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		if len(img.ClusterID) != 22 || img.ClusterID[0] == '-' {
			t.Fatalf("cluster ID: got %q, want 22 characters that don't start with a dash", img.ClusterID)
		}
		expect.Equal(t, "cluster ID of the data directories", n.manager.ClusterID(), img.ClusterID)
	})
	t.Run("the node is registered", func(t *testing.T) {
		b := img.Broker(1)
		if b == nil {
			t.Fatal("registration of broker 1: got none, want one")
		}
		if b.Epoch <= 0 {
			t.Errorf("broker epoch: got %d, want a positive one", b.Epoch)
		}
		expect.RequireEqual(t, "endpoints", len(b.Endpoints), 1)
		expect.Equal(t, "host of the endpoint", b.Endpoints[0].Host, "localhost")
	})
	t.Run("AV_10 the features are finalized", func(t *testing.T) {
		for feature, want := range map[string]int16{
			"metadata.version": 33, "transaction.version": 2, "group.version": 1, "eligible.leader.replicas.version": 1,
		} {
			expect.Equal(t, "level of "+feature, img.Features()[feature], want)
		}
	})
	t.Run("CFGT_05 min.insync.replicas is a dynamic default", func(t *testing.T) {
		defaults := img.Configs(metadata.ConfigResource{Type: metadata.ResourceBroker})
		expect.Equal(t, "dynamic default of min.insync.replicas", defaults["min.insync.replicas"], "1")
	})
	n.stop()
	t.Run("META_04 a restart keeps the cluster's id and gives a later broker epoch", func(t *testing.T) {
		again := runNode(t, fs)
		expect.Equal(t, "cluster ID after a restart", again.Image().ClusterID, img.ClusterID)
		if got, before := again.Image().Broker(1).Epoch, img.Broker(1).Epoch; got <= before {
			t.Errorf("broker epoch after a restart: got %d, want more than %d", got, before)
		}
		again.stop()
	})
	t.Run("the metadata of another cluster is rejected", func(t *testing.T) {
		other, err := newTestNode(t, fs, func(c *Config) { c.ClusterID = "AAAAAAAAAAAAAAAAAAAAAA" })
		testkit.Check(t, err)
		expect.ErrorIs(t, "startup with another cluster ID", other.Run(t.Context()), dirs.ErrForeignCluster)
		other.manager.Close()
	})
	t.Run("a configured id is the cluster's", func(t *testing.T) {
		n := runNode(t, newMem(), func(c *Config) { c.ClusterID = "MkU3OEVBNTcwNTJENDM2Qk" })
		expect.Equal(t, "cluster ID", n.Image().ClusterID, "MkU3OEVBNTcwNTJENDM2Qk")
	})
}

func TestDo_applies_an_operation_before_it_returns(t *testing.T) {
	n := runNode(t, newMem())
	t.Run("META_32 a topic is usable when Do returns", func(t *testing.T) {
		n.create("a", 3)
		if n.Image().Topic("a") == nil {
			t.Fatal("topic a in the metadata: got none, want it")
		}
		for p := range int32(3) {
			mustAppend(t, n.partition("a", p), "x")
		}
	})
	t.Run("an operation that Decide rejects returns its error and changes nothing", func(t *testing.T) {
		before := n.Image()
		rejection := errors.New("no")
		_, err := n.Do(t.Context(), metadatatest.Operation(func(*metadata.Image, metadata.Env) (metadata.Decision, error) {
			return metadata.Decision{}, rejection
		}))
		expect.ErrorIs(t, "rejected operation", err, rejection)
		if after := n.Image(); after != before {
			t.Errorf("image after the rejection: got a new one at index %d, want that at index %d", after.Index, before.Index)
		}
	})
	t.Run("a decision without records returns its result", func(t *testing.T) {
		got := n.do(metadatatest.Operation(func(*metadata.Image, metadata.Env) (metadata.Decision, error) {
			return metadata.Decision{Result: 7}, nil
		}))
		expect.Equal(t, "result", got, 7)
	})
	t.Run("META_38 an operation whose context has ended is not applied", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := n.Do(ctx, metadatatest.Records(metadata.FeatureRecord{Name: "f", Level: 1}))
		expect.ErrorIs(t, "operation with a canceled context", err, context.Canceled)
		expect.Equal(t, "level of the feature that it would set", n.Image().Features()["f"], 0)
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
		expect.Equal(t, "counter after 50 concurrent increments", n.Image().Features()["counter"], 50)
	})
	t.Run("the image has the change when Do returns", func(t *testing.T) {
		for i := range 20 {
			n.create(fmt.Sprint("seen", i), 1)
			if n.Image().Topic(fmt.Sprint("seen", i)) == nil {
				t.Fatalf("topic seen%d in the metadata: got none, want it", i)
			}
		}
	})
	n.stop()
	t.Run("an operation after the shutdown fails", func(t *testing.T) {
		_, err := n.Do(t.Context(), metadatatest.Records(metadata.FeatureRecord{Name: "f", Level: 1}))
		expect.ErrorIs(t, "operation after the shutdown", err, replica.ErrShuttingDown)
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
			_, err := n.Partition(topic.Name, 0)
			expect.ErrorIs(t, "looking up "+topic.Name+"-0 in a subscriber", err, nil)
			if current := n.Image(); current != img {
				t.Errorf("node's image in a subscriber: got that at index %d, want that at index %d", current.Index, img.Index)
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
	expect.Equal(t, "created (+) and deleted (-) topics", events, []string{"+a", "-a", "+a"})
	mu.Unlock()

	var late []string
	n.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
		for _, topic := range d.CreatedTopics {
			late = append(late, topic.Name)
		}
	})
	expect.Equal(t, "topics that a late subscriber sees", late, []string{"a"})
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
		expect.Equal(t, "topic ID", img.Topic("a").ID, id)
		expect.Equal(t, "deleted topic", img.Topic("gone"), nil)
		configs := img.Configs(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"})
		expect.Equal(t, "retention.ms in the metadata", configs["retention.ms"], "1234")

		p := n.partition("a", 1)
		expect.Equal(t, "records", contents(t, p), []string{"x", "y"})
		expect.Equal(t, "leader epoch of the partition", p.LeaderEpoch(), epoch)
		expect.Equal(t, "leader epoch in the metadata", img.Partition("a", 1).LeaderEpoch, epoch)
		expect.Equal(t, "retention of the log", n.logOf("a", 1).Config().RetentionMillis, 1234)
		expect.Equal(t, "stray directories", strayDirs(n.fs), nil, cmpopts.EquateEmpty())
	}
	n.stop()
	t.Run("META_10 a clean shutdown keeps the leader epoch", func(t *testing.T) {
		n = runNode(outer, fs)
		check(t, n, 0)
	})
	t.Run("META_10 after a kill the epoch is the next one", func(t *testing.T) {
		n = runNode(outer, n.kill())
		check(t, n, 1)
		n = runNode(outer, n.kill())
		check(t, n, 2)
		expect.Equal(t, "LOFF_16 end of the old epoch", n.partition("a", 1).EndOffsetForEpoch(0),
			storage.EpochEnd{Epoch: 0, EndOffset: 2})
	})
}

func TestMetadataSnapshots_a_restart_uses_the_latest_intact_one(t *testing.T) {
	testkit.SlowInRace(t)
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
	t.Run("old snapshots are deleted", func(t *testing.T) {
		if got := checkpoints(); len(got) < 2 || len(got) > 3 { // the stop may have come before the last was taken up
			t.Fatalf("snapshots: got %q, want 2 or 3", got)
		}
	})
	t.Run("a restart loads the latest snapshot", func(t *testing.T) {
		n := runNode(t, fs)
		img := n.Image()
		expect.RequireEqual(t, "topics", img.NumTopics(), topics)
		configs := img.Configs(metadata.ConfigResource{Type: metadata.ResourceClientMetrics, Name: "3"})
		expect.Equal(t, "large config value", configs["k"], big)
		expect.Equal(t, "whether broker 1 is registered", img.Broker(1) != nil, true)
		n.create("more", 1)
	})
	t.Run("the previous snapshot replaces a corrupt one", func(t *testing.T) {
		all := checkpoints()
		testkit.Check(t, vfs.ReplaceFile(fs, "/data/__cluster_metadata-0", all[len(all)-1], []byte("garbage")))
		expect.Equal(t, "topics", runNode(t, fs).Image().NumTopics(), topics+1)
	})
	t.Run("startup fails if all snapshots are corrupt", func(t *testing.T) {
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
		expect.ErrorIs(t, "startup", n.Run(ctx), quorum.ErrMetadataCorrupt)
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
						t.Errorf("NextProducerID in process %d: %v", life, err)
						return
					}
					mu.Lock()
					if seen[id] || id < 0 {
						t.Errorf("producer ID in process %d: got %d, want an unused one that isn't negative", life, id)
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
	t.Run("a caller whose context has ended does not wait for its turn", func(t *testing.T) {
		<-n.producerIDs.turn
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := n.NextProducerID(ctx)
		expect.ErrorIs(t, "NextProducerID with a canceled context", err, context.Canceled)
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
				expect.RequireNoError(t, fmt.Sprintf("seed %d: NextProducerID", seed), err)
				if ids[id] {
					t.Fatalf("IDEM_02 seed %d: producer ID: got %d again, want an unused one", seed, id)
				}
				ids[id] = true
			}

			if n.Image().Topic("a") == nil {
				n.create("a", 1)
			}
			previous := epoch
			epoch = n.partition("a", 0).LeaderEpoch()
			if epoch <= previous {
				t.Fatalf("META_10 seed %d: leader epoch: got %d, want more than %d", seed, epoch, previous)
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
			n.stopAfterCrash()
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
		expect.RequireEqual(t, fmt.Sprintf("leader epoch after %d power losses", life), p.LeaderEpoch(), life)
		expect.RequireEqual(t, fmt.Sprintf("latest epoch of the log after %d power losses", life), l.LatestEpoch(), life)

		left := fs.Crash(vfs.CrashOptions{Unsynced: vfs.LoseUnsynced})
		n.stopAfterCrash()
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
		expect.RequireEqual(t, "topic while the metadata can't be written", n.Image().Topic("a"), nil)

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
	expect.Equal(t, "META_14 records of the new topic", contents(t, n.partition("a", 0)), nil)
	if len(strayDirs(fs)) == 0 {
		t.Errorf("entries of the data directory: got %q, want a stray directory with the old records", dirNames(fs))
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
		kept := len(strayDirs(fs)) > 0
		expect.Equal(t, fmt.Sprintf("whether there is a stray directory (unclean election: %t)", unclean), kept, unclean)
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
		t.Fatal("operation that can't be stored: got no error, want one")
	}
	expect.RequireErrorIs(t, "result of Run", <-n.done, broken)
	expect.Equal(t, "level of the feature that wasn't stored", n.Image().Features()["f"], 0)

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
			start, _, _ := p.Offsets()
			expect.RequireEqual(t, "log start offset before the interval is over", start, 0)

			time.Sleep(3 * time.Second)
			synctest.Wait()
			start, highWatermark, _ := p.Offsets()
			expect.RequireEqual(t, "log start offset after the interval", start, 1)
			expect.RequireEqual(t, "high watermark after the interval", highWatermark, 1)
			if n, _ := w.take(); n == 0 {
				t.Fatal("wake-ups of a reader by the retention: got 0, want at least 1")
			}
		})
		step("flush.ms flushes", func() {
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "flush.ms", "5000")
			l, _ := p.Log()
			mustAppend(t, p, "y")
			if l.DurableEndOffset() == l.LogEndOffset() {
				t.Fatalf("durable end offset before flush.ms is over: got %d, want less", l.DurableEndOffset())
			}
			time.Sleep(5*time.Second + time.Millisecond)
			synctest.Wait()
			expect.RequireEqual(t, "durable end offset after flush.ms", l.DurableEndOffset(), l.LogEndOffset())
		})
		step("checkpoints are written", func() {
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			_, err := fs.Stat("/data/recovery-point-offset-checkpoint")
			expect.RequireNoError(t, "checkpoint file after two minutes", err)
		})
		step("META_34 the files of deleted topics are removed", func() {
			n.remove("a")
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			for _, name := range dirNames(fs) {
				if strings.HasPrefix(name, "a-") {
					t.Fatalf("%s exists two minutes after its topic's deletion, want it removed", name)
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
