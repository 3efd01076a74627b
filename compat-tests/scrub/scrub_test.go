// Package scrub damages the segments of real brokers, and checks that they are repaired or reported.
package scrub

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	timeout = 2 * time.Minute
	// With two records of this size in each segment, a topic has five closed segments.
	records, recordBytes = 12, 400 << 10
	smallSegments        = "segment.bytes=1048576"
)

func TestMain(m *testing.M) { proc.Main(m) }

func record(topic string, i int) *kgo.Record {
	key := strconv.Itoa(i)
	return &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(strings.Repeat(key, recordBytes)[:recordBytes])}
}

func client(t *testing.T, addrs string, opts ...kgo.Opt) *kgo.Client {
	return testkit.ClientOf(t, addrs, append(opts, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// fill creates a topic and writes the records. It returns their keys.
func fill(t *testing.T, addrs, topic string, replicas int16, settings ...string) (keys []string) {
	cl := client(t, addrs)
	testkit.CreateTopic(t, cl, topic, 1, replicas, append(settings, smallSegments)...)
	for i := range records {
		testkit.Produce(t, cl, record(topic, i))
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

// wantRecords reads the committed records of a topic, and compares them with the keys.
func wantRecords(t *testing.T, addrs, topic string, keys []string, opts ...kgo.Opt) {
	t.Helper()
	cl := client(t, addrs, append(opts, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
	var got []string
	for ctx := testkit.Within(t, timeout); ctx.Err() == nil && !slices.Contains(got, keys[len(keys)-1]); {
		for r := range cl.PollFetches(ctx).RecordsAll() {
			got = append(got, string(r.Key))
		}
	}
	if !slices.Equal(got, keys) {
		t.Errorf("%s has the keys %v, want %v", topic, got, keys)
	}
}

func segment(t *testing.T, b *proc.Broker, partition string, i int) string {
	t.Helper()
	all := testkit.Must(filepath.Glob(filepath.Join(b.Dir, partition, "*.log")))
	if len(all) < i+2 {
		t.Fatalf("%s has no closed segment %d: %v", partition, i, all)
	}
	return all[i]
}

// corrupt overwrites four bytes near the end of a file. It keeps the modification time, as a failing disk would.
func corrupt(t *testing.T, path string) {
	info := testkit.Must(os.Stat(path))
	f := testkit.Must(os.OpenFile(path, os.O_RDWR, 0))
	testkit.Must(f.WriteAt([]byte("oops"), info.Size()-8))
	testkit.Check(t, f.Close())
	testkit.Check(t, os.Chtimes(path, info.ModTime(), info.ModTime()))
}

// removeSegment removes all files of a segment.
func removeSegment(t *testing.T, path string) {
	for _, file := range testkit.Must(filepath.Glob(strings.TrimSuffix(path, "log") + "*")) {
		testkit.Check(t, os.Remove(file))
	}
}

// run runs a command, and returns an error unless it has the expected outcome and prints all the texts.
func run(t *testing.T, b *proc.Broker, succeeds bool, command string, texts ...string) error {
	args := strings.Fields(command)
	if args[0] != "log" {
		args = append(args, "--http", b.HTTP)
	}
	out, err := b.Command(t, args...)
	if (err == nil) != succeeds || slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(out, s) }) {
		//nolint:errorlint // err may be nil
		return fmt.Errorf("kbroker %s ended with %v, and should print %q:\n%s", command, err, texts, out)
	}
	return nil
}

func killAll(c *proc.Cluster) {
	for _, b := range c.Nodes {
		b.Kill()
	}
}

func TestScrub_repairs_three_replicas_that_are_each_corrupt_in_another_segment(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set", "offsets.topic.num.partitions=1",
		"--set", "transaction.state.log.num.partitions=1"}})
	keys := map[string][]string{"plain": fill(t, c.Addrs(), "plain", 3),
		"compacted": fill(t, c.Addrs(), "compacted", 3, "cleanup.policy=compact")}
	cl := client(t, c.Addrs(), kgo.TransactionalID("tx"))
	testkit.CreateTopic(t, cl, "transactional", 1, 3, smallSegments)
	for i := range records {
		testkit.Transact(t, cl, kgo.TransactionEndTry(i%2 == 1), record("transactional", i))
		if i%2 == 1 {
			keys["transactional"] = append(keys["transactional"], strconv.Itoa(i))
		}
	}
	admin := kadm.NewClient(client(t, c.Addrs()))
	commit := func(group string) {
		var offsets kadm.Offsets
		offsets.AddOffset("plain", 0, 7, -1)
		testkit.Eventually(t, timeout, func() error { return admin.CommitAllOffsets(t.Context(), group, offsets) })
	}
	commit("first")
	testkit.Must(admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "segment.ms", Value: new("1")},
		{Name: "min.compaction.lag.ms", Value: new("3600000")}}, "__consumer_offsets"))
	groups := 0
	testkit.Await(t, timeout, "closed segments of committed offsets", func() bool {
		groups++
		commit(strconv.Itoa(groups))
		return !slices.ContainsFunc(c.Nodes, func(b *proc.Broker) bool {
			return len(testkit.Must(filepath.Glob(filepath.Join(b.Dir, "__consumer_offsets-0", "*.log")))) < 5
		})
	})
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))

	var repaired []string
	for _, partition := range []string{"plain-0", "compacted-0", "transactional-0", "__consumer_offsets-0"} {
		for i, b := range c.Nodes {
			corrupt(t, segment(t, b, partition, i))
			repaired = append(repaired, fmt.Sprintf("repaired  %s on broker %d: offsets ", partition, i+1))
		}
	}
	testkit.Check(t, run(t, c.Nodes[0], true, "cluster scrub", repaired...))

	c.Nodes[2].Stop()
	testkit.Check(t, run(t, c.Nodes[0], false, "cluster scrub", "unknown   broker 3"))
	c.Nodes[1].Stop()
	c.Nodes[0].Stop()
	for _, b := range c.Nodes {
		testkit.Check(t, run(t, b, true, "log verify "+b.Dir))
	}
	proc.StartTogether(t, c.Nodes...)
	for topic, want := range keys {
		wantRecords(t, c.Addrs(), topic, want)
	}
	testkit.Eventually(t, timeout, func() error {
		offsets, err := kadm.NewClient(client(t, c.Addrs())).FetchOffsets(t.Context(), "first")
		if o, _ := offsets.Lookup("plain", 0); err == nil && o.At != 7 {
			t.Fatalf("the committed offset is %+v", o)
		}
		return err
	})
}

func TestHoles_in_all_replicas_are_repaired_without_an_operator(t *testing.T) {
	t.Parallel()
	t.Run("fsync", func(t *testing.T) { repairsHoles(t, "fsync") })
	if runtime.GOOS == "linux" { // elsewhere, a kill can't be told from a power failure
		t.Run("os", func(t *testing.T) { repairsHoles(t, "os") })
	}
}

func repairsHoles(t *testing.T, durability string) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--durability", durability}})
	keys := fill(t, c.Addrs(), "t", 3)
	killAll(c)
	removeSegment(t, segment(t, c.Nodes[0], "t-0", 0))
	testkit.Check(t, os.Truncate(segment(t, c.Nodes[1], "t-0", 1), 0))
	corrupt(t, segment(t, c.Nodes[2], "t-0", 2))
	for _, b := range c.Nodes {
		testkit.Check(t, run(t, b, false, "log verify "+b.Dir, "hole"))
	}
	proc.StartTogether(t, c.Nodes...)
	wantRecords(t, c.Addrs(), "t", keys)
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))
	for _, b := range c.Nodes {
		testkit.Eventually(t, timeout, func() error { return run(t, b, true, "log verify "+b.Dir) })
	}
}

func TestStandalone_can_stop_at_a_hole_until_its_loss_is_accepted(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--set", "kbroker.stop.on.data.loss=true")
	keys := fill(t, b.Addr, "t", 1)
	b.Stop()
	removeSegment(t, segment(t, b, "t-0", 1))
	b.Restart(t)
	testkit.Eventually(t, timeout, func() error {
		return run(t, b, false, "status", "t-0 is damaged on broker 1 (offsets 2..3", "kbroker cluster scrub")
	})
	if _, page := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTP+"/metrics", ""); !strings.Contains(page,
		"\nkbroker_log_damaged_replicas 1\n") {
		t.Error("the metrics don't count the damaged replica")
	}
	response := testkit.Must(testkit.Exchange(testkit.Dial(t, b.Addr), testkit.FetchRequest("t", 2)))
	if p := response.(*kmsg.FetchResponse).Topics[0].Partitions[0]; p.ErrorCode != kerr.KafkaStorageError.Code {
		t.Errorf("a fetch in the hole returned error %d and %d bytes", p.ErrorCode, len(p.RecordBatches))
	}
	testkit.Check(t, run(t, b, false, "cluster scrub", "damaged   t-0 on broker 1: offsets 2..3", "--accept-loss t-0"))
	testkit.Check(t, run(t, b, false, "cluster scrub --accept-loss t", `there is no partition "t"`))
	testkit.Check(t, run(t, b, true, "cluster scrub --accept-loss t-0", "lost      t-0 on broker 1: offsets 2..3"))
	testkit.Check(t, run(t, b, true, "cluster status"))
	wantRecords(t, b.Addr, "t", slices.Delete(keys, 2, 4))
}

func TestOnlyReplica_reports_its_lost_end_and_reuses_no_offset(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fill(t, c.Addrs(), "t", 1)
	bad := c.Nodes[slices.IndexFunc(c.Nodes, func(b *proc.Broker) bool { return logBytes(t, b) > 0 })]
	bad.Stop()
	testkit.Check(t, os.Truncate(filepath.Join(bad.Dir, "t-0", "00000000000000000010.log"), 0))
	proc.StartTogether(t, bad)
	testkit.Eventually(t, timeout, func() error { return run(t, bad, false, "cluster status", "lost records in t-0") })
	wantRecords(t, c.Addrs(), "t", keys[:10])
	next := record("t", records)
	testkit.Produce(t, client(t, c.Addrs()), next)
	if next.Offset != records {
		t.Errorf("the next record has offset %d", next.Offset)
	}
	testkit.Check(t, run(t, bad, false, "cluster scrub", "offsets 10..11", "--accept-loss t-0"))
	testkit.Check(t, run(t, bad, true, "cluster scrub --accept-loss t-0", "offsets 10..11"))
	wantRecords(t, c.Addrs(), "t", append(keys[:10], string(next.Key)))
}

func TestStandalone_repairs_a_tiered_topic_from_the_object_store(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--tiered-storage", t.TempDir(), "--set", "remote.log.manager.task.interval.ms=100")
	keys := fill(t, b.Addr, "t", 1, "remote.storage.enable=true")
	testkit.Await(t, timeout, "the copies", func() bool {
		listed, _ := kadm.NewClient(client(t, b.Addr)).ListLatestRemoteOffsets(t.Context(), "t")
		last, _ := listed.Lookup("t", 0)
		return last.Offset >= 7
	})
	corrupt(t, segment(t, b, "t-0", 0))
	testkit.Check(t, os.Truncate(segment(t, b, "t-0", 2), 0))
	testkit.Check(t, run(t, b, true, "cluster scrub", "repaired  t-0 on broker 1"))
	wantRecords(t, b.Addr, "t", keys)
}

func TestSegments_that_are_lost_with_the_manifest_are_repaired(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string]int{"the first": 0, "a later one": 1} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--durability", "fsync"}})
			keys := fill(t, c.Addrs(), "t", 3)
			killAll(c)
			bad := c.Nodes[0]
			removeSegment(t, segment(t, bad, "t-0", lost))
			testkit.Check(t, os.Remove(filepath.Join(bad.Dir, "t-0", "segment-manifest.tmp")))
			proc.StartTogether(t, c.Nodes...)
			wantRecords(t, c.Addrs(), "t", keys)
			testkit.Eventually(t, timeout, func() error {
				if got, want := logBytes(t, bad), logBytes(t, c.Nodes[1]); got != want {
					return fmt.Errorf("the replica has %d of %d bytes", got, want)
				}
				return nil
			})
			testkit.Check(t, c.AwaitWell(t.Context(), timeout))
			wantRecords(t, c.Addrs(), "t", keys)
		})
	}
}

// logBytes returns the size of a broker's segments of partition t-0.
func logBytes(t *testing.T, b *proc.Broker) (n int64) {
	for _, path := range testkit.Must(filepath.Glob(filepath.Join(b.Dir, "t-0", "*.log"))) {
		if info, err := os.Stat(path); err == nil { // a repair may be replacing the file
			n += info.Size()
		}
	}
	return n
}

func TestActiveSegment_with_a_wrong_name_is_repaired(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fill(t, c.Addrs(), "t", 3)
	bad := c.Nodes[0]
	bad.Stop()
	prefix := filepath.Join(bad.Dir, "t-0", "00000000000000000")
	testkit.Check(t, os.Rename(prefix+"010.log", prefix+"900.log"))
	proc.StartTogether(t, bad)
	testkit.Eventually(t, timeout, func() error { return run(t, bad, true, "cluster scrub") })
	wantRecords(t, c.Addrs(), "t", keys)
}

func TestCorruptLeaderEpoch_is_repaired(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fill(t, c.Addrs(), "t", 3)
	bad := c.Nodes[0]
	bad.Stop()
	epochs := filepath.Join(bad.Dir, "t-0", "leader-epoch-checkpoint")
	testkit.Check(t, os.WriteFile(epochs, []byte("0\n1\n80 0\n"), 0o600))
	proc.StartTogether(t, bad)
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))
	if got, want := logBytes(t, bad), logBytes(t, c.Nodes[1]); got != want {
		t.Errorf("the replica has %d of %d bytes", got, want)
	}
	wantRecords(t, c.Addrs(), "t", keys)
}

func TestForeignSegments_are_outvoted_or_reported(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fill(t, c.Addrs(), "t", 3)
	fill(t, c.Addrs(), "pair", 2)
	fill(t, c.Addrs(), "other", 3) // only the producer ID and the timestamps differ
	files := func(b *proc.Broker, pattern string) []string {
		return testkit.Must(filepath.Glob(filepath.Join(b.Dir, pattern)))
	}
	bad := c.Nodes[slices.IndexFunc(c.Nodes, func(b *proc.Broker) bool { return len(files(b, "pair-0")) > 0 })]
	bad.Stop()
	original := map[string][]byte{}
	for _, i := range []int{1, 5} { // a closed segment, and the active one
		foreign := testkit.Must(os.ReadFile(files(bad, "other-0/*.log")[i]))
		path := files(bad, "t-0/*.log")[i]
		original[path] = testkit.Must(os.ReadFile(path))
		testkit.Check(t, os.WriteFile(path, foreign, 0o600))
		testkit.Check(t, os.WriteFile(files(bad, "pair-0/*.log")[i], foreign, 0o600))
	}
	proc.StartTogether(t, bad)
	for path, want := range original {
		testkit.Await(t, timeout, "the repair of "+path, func() bool {
			got, _ := os.ReadFile(path) // a repair may be replacing the file
			return slices.Equal(got, want)
		})
	}
	if kept := files(bad, "t-0/*.cut"); len(kept) != 2 {
		t.Errorf("the replaced batches are in %v", kept)
	}
	wantRecords(t, c.Addrs(), "t", keys)
	testkit.Eventually(t, timeout, func() error { return run(t, bad, false, "cluster status", "pair-0 is damaged") })
	testkit.Eventually(t, timeout, func() error { return run(t, bad, false, "cluster scrub", "of pair-0 differ") })

	bad.Stop()
	testkit.Check(t, os.RemoveAll(filepath.Join(bad.Dir, "pair-0")))
	proc.StartTogether(t, bad)
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))
	testkit.Check(t, run(t, bad, true, "cluster scrub"))
}

func TestReassignment_verifies_the_last_copy_before_it_removes_the_others(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fill(t, c.Addrs(), "t", 3)
	corrupt(t, segment(t, c.Nodes[0], "t-0", 1))
	admin := kadm.NewClient(client(t, c.Addrs()))
	testkit.Must(admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {1}}}))
	testkit.Await(t, timeout, "the removal of the others", func() bool {
		return logBytes(t, c.Nodes[1])+logBytes(t, c.Nodes[2]) == 0
	})
	wantRecords(t, c.Addrs(), "t", keys)
}

func TestAdopt_prefers_the_intact_survivor_of_a_crash(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	fill(t, c.Addrs(), "shortened", 3)
	fill(t, c.Addrs(), "corrupt", 3)
	killAll(c)
	bad := c.Nodes[0]
	removeSegment(t, segment(t, bad, "shortened-0", 0))
	corrupt(t, segment(t, bad, "corrupt-0", 1))
	adopt := []string{"adopt", "--node-id", "1", "--data-dir", t.TempDir(), "--from", bad.Dir}
	if out, err := bad.Command(t, adopt...); err == nil || !strings.Contains(out, "--accept-loss") {
		t.Fatalf("adopting only the corrupt replica: want a failure that names --accept-loss, got error %v and:\n%s", err,
			out)
	}
	out, err := bad.Command(t, append(adopt, "--from", c.Nodes[1].Dir)...)
	if err != nil || strings.Count(out, "-0: offsets 0 to 12") != 2 {
		t.Errorf("adopting both replicas: want offsets 0 to 12 in both partitions, got error %v and:\n%s", err, out)
	}
}
