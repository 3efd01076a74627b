package cluster

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// in returns a topic's partitions by the directory in which they lie.
func (n *testNode) in(topic string) map[string][]int32 {
	n.t.Helper()
	found := map[string][]int32{}
	for i := range n.Image().Topic(topic).Partitions {
		dir := path.Dir(n.partition(topic, int32(i)).Dir())
		found[dir] = append(found[dir], int32(i))
	}
	return found
}

func below(dir string) func(vfs.Op) bool {
	return func(op vfs.Op) bool { return strings.HasPrefix(op.Name, dir+"/") }
}

func TestDirectories_new_partitions_go_where_the_fewest_are(t *testing.T) {
	n := runNodeIn(t, newMem(), []string{"/data", "/b", "/c"})
	n.create("a", 6)
	n.create("b", 3)
	for _, topic := range []string{"a", "b"} {
		in := n.in(topic)
		want := len(n.Image().Topic(topic).Partitions) / 3
		for _, dir := range []string{"/data", "/b", "/c"} {
			if len(in[dir]) != want {
				t.Fatalf("%s is in %v", topic, in)
			}
		}
	}
	n.configure(metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"}, "cordoned.log.dirs", "/b,/c")
	n.create("c", 4)
	if in := n.in("c"); len(in["/data"]) != 4 {
		t.Fatal("cordoned directories got partitions:", in)
	}
	if all := n.manager.Dirs(); all[0].Cordoned || !all[1].Cordoned || !all[2].Cordoned {
		t.Fatal(all)
	}
}

// Nothing moves to a cordoned directory, not even what is in it already. If all directories are cordoned, no partition
// is created (as in Kafka 4.4).
func TestDirectories_ADM_01_a_cordoned_directory_gets_no_partitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		static := metadatatest.Static(t, "log.dirs", "/data,/b,/c")
		n := runNodeIn(t, newMem(), []string{"/data", "/b", "/c"}, func(c *Config) { c.Static = static })
		broker := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"}
		n.create("a", 3)
		in := n.in("a")
		n.configure(broker, "cordoned.log.dirs", "/c")
		for _, partition := range []int32{in["/data"][0], in["/c"][0], 77} {
			if err := n.MoveReplica("a", partition, "/c"); !errors.Is(err, dirs.ErrDirCordoned) {
				t.Errorf("a-%d: %v", partition, err)
			}
		}
		if err := n.MoveReplica("not.yet.made", 0, "/c"); !errors.Is(err, dirs.ErrDirCordoned) {
			t.Error(err)
		}
		if err := n.MoveReplica("a", in["/c"][0], "/b"); err != nil {
			t.Fatal("out of it:", err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if now := n.in("a"); len(now["/c"]) != 0 || len(now["/b"]) != 2 {
			t.Fatal(now)
		}
		create := metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "new", Partitions: 1, ReplicationFactor: 1}}}
		grow := metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Topic: "a", Total: 4}}}
		for _, all := range []string{dirs.AllDirs, "/c,/b,/data"} {
			n.configure(broker, "cordoned.log.dirs", all)
			for _, d := range n.manager.Dirs() {
				if !d.Cordoned {
					t.Errorf("%s: %s isn't cordoned", all, d.Path)
				}
			}
			if err := n.MoveReplica("a", in["/data"][0], "/b"); !errors.Is(err, dirs.ErrDirCordoned) {
				t.Error(err)
			}
			if r := n.do(create).([]metadata.CreatedTopic)[0].Err; r == nil || r.Kafka != kerr.InvalidReplicationFactor {
				t.Errorf("%s: a topic was made: %v", all, r)
			}
			if r := n.do(grow).([]metadata.GrownTopic)[0].Err; r == nil || r.Kafka != kerr.InvalidReplicationFactor {
				t.Errorf("%s: a partition was made: %v", all, r)
			}
		}
		n.configure(broker, "cordoned.log.dirs", "/b,/c")
		if r := n.do(create).([]metadata.CreatedTopic)[0].Err; r != nil {
			t.Error(r)
		}
		if r := n.do(grow).([]metadata.GrownTopic)[0].Err; r != nil {
			t.Error(r)
		}
		n.stop()
	})
}

// A directory fails while the node runs. Its partitions go offline, and the others keep working. Once the directory is
// repaired, its partitions are back.
func TestDirectories_LOG_16_META_16_partitions_of_a_failed_directory_are_offline_until_it_is_repaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNodeIn(t, fs, []string{"/data", "/b", "/c"})
		n.create("a", 6)
		for i := range int32(6) {
			mustAppend(t, n.partition("a", i), fmt.Sprint("before ", i))
		}
		in := n.in("a")
		victim, neighbour := in["/c"][0], in["/c"][1]
		waiting, w := n.partition("a", neighbour), newTestWatcher()
		waiting.Watch(w)
		defer waiting.Unwatch(w)
		disk := errors.New("disk gone")
		fs.SetFault(vfs.FailWhere(below("/c"), disk))
		if _, err := n.partition("a", victim).Append(replica.AppendRequest{Batch: testBatch("lost"),
			Acks: -1}); !errors.Is(err, storage.ErrStorage) || !errors.Is(err, disk) {
			t.Fatal(err)
		}
		synctest.Wait()
		if woken, _ := w.take(); woken == 0 {
			t.Fatal("who waits for more of an offline partition isn't told")
		}
		for i := range int32(6) {
			p, info := n.partition("a", i), n.Image().Partition("a", i)
			_, appended := p.Append(replica.AppendRequest{Batch: testBatch("after"), Acks: -1})
			_, read := p.Read(replica.ReadRequest{MaxBytes: 100, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
			if slices.Contains(in["/c"], i) {
				if !errors.Is(appended, storage.ErrStorage) || !errors.Is(read, storage.ErrStorage) ||
					!errors.Is(p.Serving(), storage.ErrStorage) {
					t.Fatalf("a-%d in the failed directory: append %v, read %v", i, appended, read)
				}
				if info.Leader != -1 || info.LeaderEpoch != 1 || !slices.Equal(info.Offline, []int32{1}) {
					t.Fatalf("a-%d: %+v", i, info)
				}
				continue
			}
			if appended != nil || read != nil || info.Leader != 1 || info.LeaderEpoch != 0 || info.Offline != nil {
				t.Fatalf("a-%d in another directory: %v, %v, %+v", i, appended, read, info)
			}
		}
		if all := n.manager.Dirs(); all[0].Err != nil || all[1].Err != nil || !errors.Is(all[2].Err, disk) {
			t.Fatal(all)
		}
		if s := n.DiskStats(); s.OfflineDirs != 1 {
			t.Fatalf("%+v", s)
		}
		n.create("new", 4)
		if in := n.in("new"); len(in["/c"]) != 0 || len(in["/b"]) != 2 {
			t.Fatal(in)
		}
		if err := n.MoveReplica("a", victim, "/b"); !errors.Is(err, storage.ErrStorage) {
			t.Fatal(err)
		}
		n.remove("new")
		n.stop()

		// The directory still can't be read at the next startup.
		n = runNodeIn(t, fs, []string{"/data", "/b", "/c"})
		if p := n.Image().Partition("a", victim); p.Leader != -1 || len(p.Offline) != 1 {
			t.Fatalf("%+v", p)
		}
		if _, err := n.partition("a", victim).Append(replica.AppendRequest{Batch: testBatch("x"),
			Acks: -1}); !errors.Is(err, storage.ErrStorage) {
			t.Fatal(err)
		}
		if _, err := fs.Stat(fmt.Sprintf("/b/a-%d", victim)); err == nil {
			t.Fatal("an empty partition took the place of the one that can't be read")
		}
		mustAppend(t, n.partition("a", in["/b"][0]), "second life")
		n.stop()

		fs.SetFault(nil)
		n = runNodeIn(t, fs, []string{"/data", "/b", "/c"})
		for i := range int32(6) {
			info := n.Image().Partition("a", i)
			if info.Leader != 1 || info.Offline != nil {
				t.Fatalf("a-%d: %+v", i, info)
			}
			if got := contents(t, n.partition("a", i)); len(got) == 0 || got[0] != fmt.Sprint("before ", i) {
				t.Fatalf("a-%d has %q", i, got)
			}
			mustAppend(t, n.partition("a", i), "mended")
		}
		n.stop()
	})
}

// A topic is deleted and created again while a directory is offline. The old topic's data in that directory must not be
// taken for the new topic's.
func TestDirectories_a_topic_that_was_recreated_while_one_was_offline_gets_no_old_records(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNodeIn(t, fs, []string{"/data", "/b"})
		n.create("a", 2)
		for i := range int32(2) {
			mustAppend(t, n.partition("a", i), "old")
		}
		fs.SetFault(vfs.FailWhere(below("/b"), errors.New("disk gone")))
		_, _ = n.partition("a", n.in("a")["/b"][0]).Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1})
		synctest.Wait()
		n.remove("a")
		n.create("a", 2)
		for i := range int32(2) {
			mustAppend(t, n.partition("a", i), "new")
		}
		n.stop()
		fs.SetFault(nil)
		n = runNodeIn(t, fs, []string{"/data", "/b"})
		for i := range int32(2) {
			if got := contents(t, n.partition("a", i)); !slices.Equal(got, []string{"new"}) {
				t.Fatalf("a-%d has %q", i, got)
			}
		}
		n.stop()
	})
}

func TestDirectories_LOG_16_failure_of_the_metadata_or_last_directory_stops_the_node(t *testing.T) {
	disk := errors.New("disk gone")
	for _, c := range []struct {
		name   string
		fails  []string
		wanted error
	}{
		{"the metadata's", []string{"/data"}, errMetadataDir},
		{"another one", []string{"/b"}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := newMem()
				n := runNodeIn(t, fs, []string{"/data", "/b"})
				n.create("a", 2)
				in := n.in("a")
				for _, dir := range c.fails {
					fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool {
						return below(dir)(op) &&
							!strings.Contains(op.Name, quorum.MetadataTopic)
					}, disk))
					_, _ = n.partition("a", in[dir][0]).Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1})
					synctest.Wait()
				}
				select {
				case err := <-n.done:
					n.stopped = true
					n.cancel()
					if c.wanted == nil || !errors.Is(err, c.wanted) || !errors.Is(err, disk) ||
						!strings.Contains(err.Error(), "/data") {
						t.Fatal(err)
					}
					fs.SetFault(nil)
					_ = n.manager.Close() // reports the failed directory once more
				default:
					if c.wanted != nil {
						t.Fatal("the node goes on")
					}
					n.stop()
				}
			})
		})
	}
}

func TestDirectories_startup_fails_if_the_metadata_directory_or_all_directories_have_failed(t *testing.T) {
	disk := errors.New("disk gone")
	fs := newMem()
	n := runNodeIn(t, fs, []string{"/data", "/b"})
	n.create("a", 2)
	n.stop()
	fs.SetFault(vfs.FailWhere(below("/data"), disk))
	if n, err := newNodeIn(t, fs, []string{"/data", "/b"}); err != nil {
		t.Fatal(err)
	} else if err := n.Run(t.Context()); !errors.Is(err, errMetadataDir) || !errors.Is(err, disk) {
		t.Fatal(err)
	} else if err := n.manager.Close(); err != nil {
		t.Fatal(err)
	}
	fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return true }, disk))
	if _, err := newNodeIn(t, fs, []string{"/data", "/b"}); !errors.Is(err, disk) ||
		!strings.Contains(err.Error(), "all data directories have failed") {
		t.Fatal(err)
	}
	fs.SetFault(nil)
	runNodeIn(t, fs, []string{"/data", "/b"}).stop()
}

// The last broker that was in sync restarts with one of its two disks replaced by an empty one. It must not lead the
// partitions that were on that disk: other brokers have them.
func TestDirectories_REPL_12_replicas_in_a_replaced_directory_are_not_elected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, paths, disks := newTestNet(), []string{"/data", "/b"}, map[int32]vfs.FS{1: newMem(), 2: newMem(), 3: newMem()}
		defer net.stop()
		start := func() (nodes []*testNode) {
			for id := int32(1); id <= 3; id++ {
				nodes = append(nodes, net.startIn(t, id, disks[id], paths, 1, 2, 3))
			}
			up(t, nodes...)
			return nodes
		}
		nodes := start()
		two := "2"
		nodes[0].do(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", Partitions: 4, ReplicationFactor: 3,
			Configs: []metadata.ConfigValue{{Key: metadata.MinInsyncReplicas, Value: &two}}}}})
		awaitImage(t, nodes[2], "told of the topic", func(img *metadata.Image) bool { return img.Topic("t") != nil })
		onDisk := nodes[2].in("t")
		for _, n := range nodes {
			testkit.Check(t, n.Drain(t.Context()))
			n.stop()
			net.lose(n.NodeID())
		}
		testkit.Check(t, disks[3].RemoveAll("/b"))
		nodes = start()
		// Brokers are unfenced before they have reported their logs, and the elections wait for the reports.
		awaitImage(t, nodes[0], "past the elections", func(img *metadata.Image) bool { return !img.AwaitsElection() })
		img := nodes[0].Image()
		for dir, partitions := range onDisk {
			for _, i := range partitions {
				p := img.Partition("t", i)
				trusted := p.Leader == 3 || slices.Contains(p.ELR, 3)
				// Broker 2 was eligible too. If its report arrives first, it leads, and broker 3 catches up with it.
				overtaken := p.Leader == 2 && (slices.Contains(p.LastKnownELR, 3) || slices.Contains(p.ISR, 3))
				if dir == "/data" && !trusted && !overtaken || dir != "/data" && trusted {
					t.Errorf("t-%d, which broker 3 had in %s: %+v", i, dir, *p)
				}
			}
		}
	})
}

func TestMover_ADM_01_moves_a_log_during_appends_and_keeps_to_the_throttle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNodeIn(t, fs, []string{"/data", "/b"})
		n.create("a", 2)
		from := path.Dir(n.partition("a", 0).Dir())
		to := "/b"
		if from == to {
			to = "/data"
		}
		p := n.partition("a", 0)
		for range 40 {
			mustAppend(t, p, strings.Repeat("x", 1000))
		}
		broker := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: ""}
		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "2000")
		testkit.Check(t, n.MoveReplica("a", 0, to))
		time.Sleep(10 * time.Second) // on synctest's clock
		moves := n.manager.Moves()
		if len(moves) != 1 {
			t.Fatal("the move is over")
		}
		// About 20 batches of a little more than 1000 bytes.
		if size, lag := moves[0].Future(); size < 12_000 || size > 24_000 || lag != 40-size/1068 {
			t.Fatalf("%d bytes in 10 s at 2000 a second, %d to go", size, lag)
		}
		mustAppend(t, p, "meanwhile")
		before := contents(t, p)
		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "0")
		size, _ := moves[0].Future()
		time.Sleep(time.Minute)
		if after, _ := moves[0].Future(); after > size+2000 {
			t.Fatalf("it went on from %d to %d", size, after)
		}
		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807")
		time.Sleep(5 * time.Second)
		if len(n.manager.Moves()) != 0 || path.Dir(p.Dir()) != to {
			t.Fatal("it is in", p.Dir())
		}
		mustAppend(t, p, "afterwards")
		if got := contents(t, p); !slices.Equal(got, append(before, "afterwards")) {
			t.Fatalf("%d records, want %d", len(got), len(before)+1)
		}
		n.stop()
		n = runNodeIn(t, fs, []string{"/data", "/b"})
		if p := n.partition("a", 0); path.Dir(p.Dir()) != to || len(contents(t, p)) != 42 {
			t.Fatal(p.Dir())
		}
		n.stop()
	})
}

// The node stops in the middle of a move. The next startup continues it.
func TestMover_ADM_01_continues_after_a_restart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNodeIn(t, fs, []string{"/data", "/b"})
		n.create("a", 1)
		p := n.partition("a", 0)
		for range 20 {
			mustAppend(t, p, strings.Repeat("x", 1000))
		}
		want, to := contents(t, p), "/b"
		if path.Dir(p.Dir()) == to {
			to = "/data"
		}
		broker := metadata.ConfigResource{Type: metadata.ResourceBroker, Name: ""}
		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "2000")
		testkit.Check(t, n.MoveReplica("a", 0, to))
		time.Sleep(3 * time.Second)
		left := n.kill()
		n = runNodeIn(t, left, []string{"/data", "/b"})
		_ = contents(t, n.partition("a", 0))
		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "1000000")
		time.Sleep(5 * time.Second)
		if p := n.partition("a", 0); path.Dir(p.Dir()) != to || !slices.Equal(contents(t, p), want) {
			t.Fatal(p.Dir())
		}
		n.stop()
	})
}

func TestMoveReplica_ADM_01_rejects_unknown_directories_and_partitions(t *testing.T) {
	n := runNodeIn(t, newMem(), []string{"/data", "/b"})
	n.create("a", 1)
	for _, c := range []struct {
		topic     string
		partition int32
		dir       string
		want      error
	}{
		{"a", 0, "/elsewhere", dirs.ErrDirNotFound},
		{"a", 0, "b", dirs.ErrDirNotFound},
		{"a", 7, "/b", replica.ErrUnknownTopicOrPartition},
		{"a", -1, "/b", replica.ErrUnknownTopicOrPartition},
		{strings.Repeat("x", 230), 0, "/b", dirs.ErrDirNameTooLong},
		{"later", 0, "/b", replica.ErrUnknownTopicOrPartition},
		{"later", 1, "/b", replica.ErrUnknownTopicOrPartition},
		{"later", 2, "/b", replica.ErrUnknownTopicOrPartition},
	} {
		if err := n.MoveReplica(c.topic, c.partition, c.dir); !errors.Is(err, c.want) {
			t.Errorf("%s-%d to %s: %v, want %v", c.topic, c.partition, c.dir, err, c.want)
		}
	}
	n.create("later", 3) // in the directory that was requested
	if in := n.in("later"); len(in["/b"]) != 3 {
		t.Fatal(in)
	}
}
