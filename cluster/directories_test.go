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
	"github.com/kbroker/kbroker/internal/testutil/expect"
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
				t.Fatalf("partitions of %s by directory: got %v, want %d in each", topic, in, want)
			}
		}
	}

	n.configure(metadata.ConfigResource{Type: metadata.ResourceBroker, Name: "1"}, "cordoned.log.dirs", "/b,/c")
	n.create("c", 4)
	expect.Equal(t, "partitions by directory while /b and /c are cordoned", n.in("c"),
		map[string][]int32{"/data": {0, 1, 2, 3}})
	all := n.manager.Dirs()
	for i, want := range []bool{false, true, true} {
		expect.Equal(t, "whether "+all[i].Path+" is cordoned", all[i].Cordoned, want)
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
			expect.ErrorIs(t, fmt.Sprintf("move of a-%d to the cordoned directory", partition),
				n.MoveReplica("a", partition, "/c"), dirs.ErrDirCordoned)
		}
		expect.ErrorIs(t, "move of a future topic to the cordoned directory", n.MoveReplica("not.yet.made", 0, "/c"),
			dirs.ErrDirCordoned)

		expect.RequireNoError(t, "move out of the cordoned directory", n.MoveReplica("a", in["/c"][0], "/b"))
		time.Sleep(time.Minute)
		synctest.Wait()
		if now := n.in("a"); len(now["/c"]) != 0 || len(now["/b"]) != 2 {
			t.Fatalf("partitions by directory after the move: got %v, want none in /c and 2 in /b", now)
		}

		create := metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "new", Partitions: 1, ReplicationFactor: 1}}}
		grow := metadata.CreatePartitions{Topics: []metadata.MorePartitions{{Topic: "a", Total: 4}}}
		for _, all := range []string{dirs.AllDirs, "/c,/b,/data"} {
			n.configure(broker, "cordoned.log.dirs", all)
			when := " with cordoned.log.dirs=" + all
			for _, d := range n.manager.Dirs() {
				expect.Equal(t, "whether "+d.Path+" is cordoned"+when, d.Cordoned, true)
			}
			expect.ErrorIs(t, "move"+when, n.MoveReplica("a", in["/data"][0], "/b"), dirs.ErrDirCordoned)
			if r := n.do(create).([]metadata.CreatedTopic)[0].Err; r == nil || r.Kafka != kerr.InvalidReplicationFactor {
				t.Errorf("CreateTopics%s: got %v, want INVALID_REPLICATION_FACTOR", when, r)
			}
			if r := n.do(grow).([]metadata.GrownTopic)[0].Err; r == nil || r.Kafka != kerr.InvalidReplicationFactor {
				t.Errorf("CreatePartitions%s: got %v, want INVALID_REPLICATION_FACTOR", when, r)
			}
		}

		n.configure(broker, "cordoned.log.dirs", "/b,/c")
		if r := n.do(create).([]metadata.CreatedTopic)[0].Err; r != nil {
			t.Errorf("CreateTopics with one usable directory: got %v, want no error", r)
		}
		if r := n.do(grow).([]metadata.GrownTopic)[0].Err; r != nil {
			t.Errorf("CreatePartitions with one usable directory: got %v, want no error", r)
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
		_, err := n.partition("a", victim).Append(replica.AppendRequest{Batch: testBatch("lost"), Acks: -1})
		expect.RequireErrorIs(t, "append that meets the failure", err, storage.ErrStorage)
		expect.RequireErrorIs(t, "append that meets the failure", err, disk)
		synctest.Wait()
		if woken, _ := w.take(); woken == 0 {
			t.Fatal("wake-ups of a reader of another partition in the failed directory: got 0, want at least 1")
		}

		for i := range int32(6) {
			p, info := n.partition("a", i), n.Image().Partition("a", i)
			_, appended := p.Append(replica.AppendRequest{Batch: testBatch("after"), Acks: -1})
			_, read := p.Read(replica.ReadRequest{MaxBytes: 100, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
			if slices.Contains(in["/c"], i) {
				of := fmt.Sprintf(" a-%d in the failed directory", i)
				expect.ErrorIs(t, "append to"+of, appended, storage.ErrStorage)
				expect.ErrorIs(t, "read of"+of, read, storage.ErrStorage)
				expect.ErrorIs(t, "Serving of"+of, p.Serving(), storage.ErrStorage)
				expect.Equal(t, "leader of"+of, info.Leader, -1)
				expect.Equal(t, "leader epoch of"+of, info.LeaderEpoch, 1)
				expect.Equal(t, "offline replicas of"+of, info.Offline, []int32{1})
				continue
			}
			of := fmt.Sprintf(" a-%d in a working directory", i)
			expect.ErrorIs(t, "append to"+of, appended, nil)
			expect.ErrorIs(t, "read of"+of, read, nil)
			expect.Equal(t, "leader of"+of, info.Leader, 1)
			expect.Equal(t, "leader epoch of"+of, info.LeaderEpoch, 0)
			expect.Equal(t, "offline replicas of"+of, info.Offline, nil)
		}

		all := n.manager.Dirs()
		for i, want := range []error{nil, nil, disk} {
			expect.ErrorIs(t, "failure of "+all[i].Path, all[i].Err, want)
		}
		expect.RequireEqual(t, "offline directories", n.DiskStats().OfflineDirs, 1)

		n.create("new", 4)
		if in := n.in("new"); len(in["/c"]) != 0 || len(in["/b"]) != 2 {
			t.Fatalf("partitions of a new topic by directory: got %v, want none in /c and 2 in /b", in)
		}
		expect.RequireErrorIs(t, "move of an offline partition", n.MoveReplica("a", victim, "/b"), storage.ErrStorage)
		n.remove("new")
		n.stop()

		// The directory still can't be read at the next startup.
		n = runNodeIn(t, fs, []string{"/data", "/b", "/c"})
		offline := n.Image().Partition("a", victim)
		expect.Equal(t, "leader of the offline partition after a restart", offline.Leader, -1)
		expect.Equal(t, "offline replicas after a restart", offline.Offline, []int32{1})
		_, err = n.partition("a", victim).Append(replica.AppendRequest{Batch: testBatch("x"), Acks: -1})
		expect.RequireErrorIs(t, "append to the offline partition after a restart", err, storage.ErrStorage)
		if _, err := fs.Stat(fmt.Sprintf("/b/a-%d", victim)); err == nil {
			t.Fatalf("/b/a-%d exists, want no empty log in place of the one that can't be read", victim)
		}
		mustAppend(t, n.partition("a", in["/b"][0]), "second life")
		n.stop()

		fs.SetFault(nil)
		n = runNodeIn(t, fs, []string{"/data", "/b", "/c"})
		for i := range int32(6) {
			info := n.Image().Partition("a", i)
			expect.Equal(t, fmt.Sprintf("leader of a-%d after the repair", i), info.Leader, 1)
			expect.Equal(t, fmt.Sprintf("offline replicas of a-%d after the repair", i), info.Offline, nil)
			if got := contents(t, n.partition("a", i)); len(got) == 0 || got[0] != fmt.Sprint("before ", i) {
				t.Fatalf("records of a-%d after the repair: got %q, want \"before %d\" first", i, got, i)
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
			expect.Equal(t, fmt.Sprint("records of a-", i), contents(t, n.partition("a", i)), []string{"new"})
		}
		n.stop()
	})
}

func TestDirectories_LOG_16_only_a_failure_of_the_metadata_directory_stops_the_node(t *testing.T) {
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
					if c.wanted == nil {
						t.Fatalf("the node exited with %v, want it to keep running", err)
					}
					expect.ErrorIs(t, "exit of the node", err, c.wanted)
					expect.ErrorIs(t, "exit of the node", err, disk)
					expect.ErrorContains(t, "exit of the node", err, "/data")
					fs.SetFault(nil)
					_ = n.manager.Close() // reports the failed directory once more
				default:
					if c.wanted != nil {
						t.Fatalf("the node keeps running, want it to exit with %v", c.wanted)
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
	n, err := newNodeIn(t, fs, []string{"/data", "/b"})
	expect.RequireNoError(t, "opening the directories while /data fails", err)
	err = n.Run(t.Context())
	expect.ErrorIs(t, "startup while /data fails", err, errMetadataDir)
	expect.ErrorIs(t, "startup while /data fails", err, disk)
	expect.RequireNoError(t, "closing the directories", n.manager.Close())

	fs.SetFault(vfs.FailWhere(func(op vfs.Op) bool { return true }, disk))
	_, err = newNodeIn(t, fs, []string{"/data", "/b"})
	expect.RequireErrorIs(t, "opening the directories while all fail", err, disk)
	expect.ErrorContains(t, "opening the directories while all fail", err, "all data directories have failed")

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
		awaitTopic(t, nodes[2], "t")
		onDisk := nodes[2].in("t")

		for _, n := range nodes {
			testkit.Check(t, n.Drain(t.Context()))
			n.stop()
			net.lose(n.NodeID())
		}
		testkit.Check(t, disks[3].RemoveAll("/b"))
		nodes = start()
		// Brokers are unfenced before they have reported their logs, and the elections wait for the reports.
		awaitImage(t, nodes[0], "no pending election", func(img *metadata.Image) bool { return !img.AwaitsElection() })

		img := nodes[0].Image()
		for dir, partitions := range onDisk {
			for _, i := range partitions {
				p := img.Partition("t", i)
				trusted := p.Leader == 3 || slices.Contains(p.ELR, 3)
				// Broker 2 was eligible too. If its report arrives first, it leads, and broker 3 catches up with it.
				overtaken := p.Leader == 2 && (slices.Contains(p.LastKnownELR, 3) || slices.Contains(p.ISR, 3))
				if dir == "/data" && !trusted && !overtaken {
					t.Errorf("t-%d, which broker 3 still has: got %+v, want broker 3 eligible or behind leader 2", i, *p)
				}
				if dir != "/data" && trusted {
					t.Errorf("t-%d, which broker 3 has lost: got %+v, want broker 3 neither leader nor eligible", i, *p)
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
		expect.RequireEqual(t, "moves in progress after 10 s", len(moves), 1)
		// About 20 batches of a little more than 1000 bytes.
		size, lag := moves[0].Future()
		if size < 12_000 || size > 24_000 {
			t.Fatalf("bytes copied in 10 s at 2,000 per second: got %d, want 12,000 to 24,000", size)
		}
		expect.RequireEqual(t, "lag of the future replica", lag, 40-size/1068)

		mustAppend(t, p, "meanwhile")
		before := contents(t, p)
		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "0")
		size, _ = moves[0].Future()
		time.Sleep(time.Minute)
		if after, _ := moves[0].Future(); after > size+2000 {
			t.Fatalf("bytes copied in a minute at a rate of 0: got %d, want at most 2,000", after-size)
		}

		n.configure(broker, "replica.alter.log.dirs.io.max.bytes.per.second", "9223372036854775807")
		time.Sleep(5 * time.Second)
		expect.RequireEqual(t, "moves in progress after the throttle was lifted", len(n.manager.Moves()), 0)
		expect.RequireEqual(t, "directory after the move", path.Dir(p.Dir()), to)
		mustAppend(t, p, "afterwards")
		expect.RequireEqual(t, "records after the move", contents(t, p), append(before, "afterwards"))

		n.stop()
		n = runNodeIn(t, fs, []string{"/data", "/b"})
		p = n.partition("a", 0)
		expect.Equal(t, "directory after a restart", path.Dir(p.Dir()), to)
		expect.Equal(t, "records after a restart", len(contents(t, p)), 42)
		n.stop()
	})
}

func TestMover_ADM_01_copies_at_the_rate_of_its_throttle(t *testing.T) {
	const megabytes = 8
	for _, perSecond := range []int{1e6, 40e6, 1e9} {
		synctest.Test(t, func(t *testing.T) {
			n := runNodeIn(t, newMem(), []string{"/data", "/b"})
			defer n.stop()
			n.create("a", 1)
			p, to := n.partition("a", 0), "/b"
			if path.Dir(p.Dir()) == to {
				to = "/data"
			}
			for range 10 * megabytes {
				mustAppend(t, p, strings.Repeat("x", 100_000))
			}
			n.configure(metadata.ConfigResource{Type: metadata.ResourceBroker},
				"replica.alter.log.dirs.io.max.bytes.per.second", fmt.Sprint(perSecond))
			due := megabytes * 1e6 * time.Second / time.Duration(perSecond)

			testkit.Check(t, n.MoveReplica("a", 0, to))
			time.Sleep(due * 3 / 4) // on synctest's clock
			expect.Equal(t, fmt.Sprintf("moves after 3/4 of %v", due), len(n.manager.Moves()), 1)
			time.Sleep(due / 2)
			expect.Equal(t, fmt.Sprintf("directory after 5/4 of %v", due), path.Dir(p.Dir()), to)
		})
	}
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
		p = n.partition("a", 0)
		expect.Equal(t, "directory after the restart", path.Dir(p.Dir()), to)
		expect.Equal(t, "records after the restart", contents(t, p), want)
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
		what := fmt.Sprintf("move of %s-%d to %s", c.topic, c.partition, c.dir)
		expect.ErrorIs(t, what, n.MoveReplica(c.topic, c.partition, c.dir), c.want)
	}

	n.create("later", 3) // in the directory that was requested
	expect.Equal(t, "partitions of the later topic by directory", n.in("later"), map[string][]int32{"/b": {0, 1, 2}})
}
