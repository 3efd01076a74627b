package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// All brokers are killed while their checkpointed high watermark lies within a transaction that has since been
// committed and compacted. The followers are intact, and must keep their logs.
func TestAllAtOnce_followers_keep_a_compacted_log_with_a_stale_high_watermark(t *testing.T) {
	t.Parallel()
	// The long session lets the leader append while its followers are paused. Its recovery point shows what it has synced.
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Key: key,
		Args: []string{"--durability", "fsync", "--set", "log.cleaner.backoff.ms=100",
			"--set", "replica.high.watermark.checkpoint.interval.ms=100", "--set", "broker.session.timeout.ms=30000"},
		NodeArgs: func(i int) []string {
			if i > 0 {
				return nil
			}
			return []string{"--set", "log.flush.offset.checkpoint.interval.ms=100"}
		}})
	leader, followers := c.Nodes[0], c.Nodes[1:]
	cl := client(t, c, kgo.TransactionalID("writer"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateAssignedTopic(t, cl, "t", [][]int32{{1, 2, 3}}, "cleanup.policy=compact", "segment.bytes=1048576",
		"min.cleanable.dirty.ratio=0.01")
	halfSegment := func(key string) *kgo.Record {
		return &kgo.Record{Topic: "t", Key: []byte(key), Value: make([]byte, 600_000)}
	}

	testkit.Check(t, cl.BeginTransaction())
	testkit.Produce(t, cl, halfSegment("first"))
	stale := map[*proc.Broker]string{}
	for _, b := range c.Nodes {
		stale[b] = awaitCheckpoint(t, b, "replication-offset-checkpoint", "t 0 1")
	}
	testkit.Produce(t, cl, halfSegment("second"))
	testkit.Check(t, cl.EndTransaction(t.Context(), kgo.TryCommit))
	for _, b := range c.Nodes {
		awaitCheckpoint(t, b, "cleaner-offset-checkpoint", "t 0 1")
	}

	alone := client(t, c, kgo.SeedBrokers(leader.Addr), kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.Produce(t, alone, &kgo.Record{Topic: "t", Key: []byte("third")})
	awaitCheckpoint(t, leader, "replication-offset-checkpoint", "t 0 4") // so the followers have synced their manifests
	for _, b := range followers {
		testkit.Check(t, b.Pause())
	}
	testkit.Produce(t, alone, &kgo.Record{Topic: "t", Key: []byte("in flight")}) // completes their parked fetches
	testkit.Produce(t, alone, halfSegment("unreplicated"))
	awaitCheckpoint(t, leader, "recovery-point-offset-checkpoint", "t 0 6")
	for _, b := range c.Nodes {
		b.Kill()
		// A test can't time the kill, so it undoes the later checkpoints.
		testkit.WriteFile(t, filepath.Join(b.Dir, "replication-offset-checkpoint"), stale[b])
		b.With("--set", "log.cleaner.enable=false")
	}

	held := map[string]*os.File{} // an open file's inode isn't reused
	for _, b := range followers {
		path := filepath.Join(b.Dir, "t-0", fmt.Sprintf("%020d.log", 0))
		held[path] = testkit.Must(os.Open(path))
		t.Cleanup(func() { _ = held[path].Close() })
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	for path, f := range held {
		if now, err := os.Stat(path); err != nil || !os.SameFile(now, testkit.Must(f.Stat())) {
			t.Errorf("%s was deleted after the restart", path)
		}
	}

	leader.Kill()
	var keys []string
	for _, r := range readAll(t, c, "t") {
		keys = append(keys, string(r.Key))
	}
	if !slices.Contains(keys, "first") || !slices.Contains(keys, "second") {
		t.Errorf("keys after the leader's second crash: got %q, want the transaction's first and second", keys)
	}
}

// awaitCheckpoint returns the contents of a broker's checkpoint file once it has the line.
func awaitCheckpoint(t *testing.T, b *proc.Broker, name, line string) (contents string) {
	t.Helper()
	testkit.Await(t, patience, fmt.Sprintf("%s has the line %q", name, line), func() bool {
		read, _ := os.ReadFile(filepath.Join(b.Dir, name)) // it may not exist yet
		contents = string(read)
		return strings.Contains(contents, "\n"+line+"\n")
	})
	return contents
}
