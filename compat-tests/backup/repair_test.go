package backup

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// repairable is a broker with the topic orders, and a location for its backups.
type repairable struct {
	*proc.Broker
	t       *testing.T
	backups string
}

func newRepairable(t *testing.T, configs ...string) repairable {
	t.Parallel()
	r := repairable{proc.Start(t, flags()...), t, t.TempDir()}
	testkit.CreateTopic(t, client(t, r.Addr), "orders", 1, 1, configs...)
	return r
}

// newRepairableCluster is like newRepairable, with three replicas on three brokers.
func newRepairableCluster(t *testing.T) (*proc.Cluster, repairable) {
	if testing.Short() {
		t.Skip("it scrubs three brokers twice")
	}
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: flags()})
	r := repairable{c.Nodes[2], t, t.TempDir()}
	testkit.CreateTopic(t, client(t, r.Addr), "orders", 1, 3, "segment.bytes=1048576", "min.insync.replicas=3")
	return c, r
}

// writeSegments writes each value to a segment of its own.
func (r repairable) writeSegments(values ...string) {
	for _, value := range values {
		testkit.Produce(r.t, client(r.t, r.Addr), &kgo.Record{Topic: "orders", Key: []byte(value), Value: []byte(value)})
		r.roll()
	}
}

func (r repairable) roll()   { callHTTP(r.t, r.Broker, "POST", "/v1/topics/orders/roll", "{}") }
func (r repairable) backUp() { run(r.t, "backup", r.backups, "--http", r.HTTP) }

func (r repairable) segment(baseOffset int) string {
	return filepath.Join(r.Dir, "orders-0", fmt.Sprintf("%020d.log", baseOffset))
}

// corrupt flips a bit in the last batch of a segment.
func (r repairable) corrupt(baseOffset int) {
	content := testkit.Must(os.ReadFile(r.segment(baseOffset)))
	f := testkit.Must(os.OpenFile(r.segment(baseOffset), os.O_WRONLY, 0))
	defer f.Close()
	last := len(content) - 1
	testkit.Must(f.WriteAt([]byte{content[last] ^ 1}, int64(last)))
}

func (r repairable) remove(baseOffsets ...int) {
	r.Stop()
	for _, offset := range baseOffsets {
		testkit.Check(r.t, os.Remove(r.segment(offset)))
	}
	r.Restart(r.t)
}

func (r repairable) repairCommand() []string {
	return []string{"cluster", "scrub", "--from-backup", r.backups, "--http", r.HTTP}
}

func (r repairable) wantCommitted(want ...string) {
	r.t.Helper()
	out := testkit.Must(command(r.t, "consume", "orders", "--isolation-level", "read_committed", "-b", r.Addr).Output())
	var got []string
	for line := range strings.Lines(string(out)) {
		keyAndValue := strings.Fields(line)
		got = append(got, keyAndValue[len(keyAndValue)-1])
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("the committed records are %q, want %q", got, want)
	}
}

// wantRejected checks that the repair fails for the given reason, and leaves a corrupt segment as it is.
func (r repairable) wantRejected(corruptSegment int, reason string) {
	r.t.Helper()
	r.corrupt(corruptSegment)
	before := testkit.Must(os.ReadFile(r.segment(corruptSegment)))
	refused(r.t, reason, r.repairCommand()...)
	if after := testkit.Must(os.ReadFile(r.segment(corruptSegment))); !bytes.Equal(before, after) {
		r.t.Errorf("the segment has changed from %x to %x", before, after)
	}
}

func TestRepair_corrupt_and_deleted_segments(t *testing.T) {
	if testing.Short() {
		t.Skip("the manual's procedures cover the usual cases")
	}
	for name, damage := range map[string]func(repairable){
		"corrupt":        func(r repairable) { r.corrupt(1) },
		"oldest deleted": func(r repairable) { r.remove(0, 1) },
		"both":           func(r repairable) { r.remove(2); r.corrupt(0) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRepairable(t)
			r.writeSegments("a", "b", "c")
			r.backUp()
			r.writeSegments("newer")
			damage(r)
			says(t, run(t, r.repairCommand()...), "repaired orders-0 on broker 1", "Every local log is intact")
			r.wantCommitted("a", "b", "c", "newer")
			says(t, run(t, r.repairCommand()...), "Every local log is intact")
		})
	}
}

func TestRepair_a_partition_whose_segments_were_all_deleted(t *testing.T) {
	r := newRepairable(t)
	r.writeSegments("a", "b")
	testkit.Produce(t, client(t, r.Addr), &kgo.Record{Topic: "orders", Value: []byte("active")})
	r.backUp()
	r.remove(0, 1, 2)
	r.writeSegments("newer")
	run(t, r.repairCommand()...)
	r.wantCommitted("a", "b", "active", "newer")
}

func TestRepair_never_turns_a_commit_into_an_abort(t *testing.T) {
	r := newRepairable(t)
	producer := client(t, r.Addr, kgo.TransactionalID("open"))
	testkit.Check(t, producer.BeginTransaction())
	testkit.Produce(t, producer, &kgo.Record{Topic: "orders", Value: []byte("committed")})
	r.backUp()
	testkit.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	testkit.Await(t, patience, "the commit marker", func() bool {
		return strings.Contains(run(t, "log", "dump", r.segment(0)), "offsets=1..1")
	})
	r.roll()
	r.writeSegments("newer")
	later := t.TempDir()
	run(t, "backup", later, "--http", r.HTTP)

	// A restore of the first backup would have an abort marker at this offset.
	r.wantRejected(0, "offsets 1..1: no other copy has these records")
	r.backups = later
	run(t, r.repairCommand()...)
	r.wantCommitted("committed", "newer")
}

func TestRepair_rejects_the_backup_of_another_topic_with_the_same_name(t *testing.T) {
	r := newRepairable(t)
	r.writeSegments("a", "b")
	r.backUp()
	run(t, "topic", "delete", "orders", "-b", r.Addr)
	testkit.CreateTopic(t, client(t, r.Addr), "orders", 1, 1)
	r.writeSegments("a", "b")
	r.wantRejected(0, "another topic with the same name")
}

func TestRepair_rejects_the_backup_of_a_diverged_copy_and_uses_an_older_one(t *testing.T) {
	r := newRepairable(t)
	r.writeSegments("a")
	clone := repairable{proc.New(t, flags()...), t, r.backups}
	testkit.Check(t, os.CopyFS(clone.Dir, os.DirFS(snapshotOf(t, r.Broker))))
	clone.Restart(t)
	r.writeSegments("b", "c")
	clone.writeSegments("x", "y")
	r.backUp()
	clone.backUp()

	onlyClone := repairable{r.Broker, t, t.TempDir()}
	run(t, "backup", onlyClone.backups, "--http", clone.HTTP)
	onlyClone.wantRejected(1, "other records than this log at offsets 2..2")
	says(t, run(t, r.repairCommand()...), "rejected backup", "repaired orders-0")
	r.wantCommitted("a", "b", "c")
}

func TestRepair_rejects_a_corrupt_backup(t *testing.T) {
	if testing.Short() {
		t.Skip("a failed repair is retried for seconds")
	}
	r := newRepairable(t)
	r.writeSegments("a", "b")
	r.backUp()
	for _, name := range testkit.Must(filepath.Glob(r.backups + "/records/*")) {
		testkit.Check(t, os.WriteFile(name, []byte("corrupt"), 0o600))
	}
	r.wantRejected(0, "its checksum doesn't match")
}

func TestRepair_brings_no_deleted_key_back(t *testing.T) {
	r := newRepairable(t, "cleanup.policy=compact", "delete.retention.ms=0", "min.cleanable.dirty.ratio=0")
	r.writeSegments("kept", "deleted")
	r.backUp()
	testkit.Produce(t, client(t, r.Addr), &kgo.Record{Topic: "orders", Key: []byte("deleted")})
	testkit.Await(t, patience, "the removal of the tombstone", func() bool {
		r.writeSegments("last")
		callHTTP(t, r.Broker, "POST", "/v1/topics/orders/compact", "{}")
		return !strings.Contains(run(t, "consume", "orders", "--json", "-b", r.Addr), "deleted")
	})
	later := t.TempDir()
	run(t, "backup", later, "--http", r.HTTP)

	r.Stop()
	testkit.Check(t, os.Truncate(r.segment(0), 0))
	r.Restart(t)
	refused(t, "deleted or aborted records could return", r.repairCommand()...)
	r.backups = later
	run(t, r.repairCommand()...)
	r.wantCommitted("kept", "last")
}

func TestRepair_all_replicas_of_a_cluster(t *testing.T) {
	c, r := newRepairableCluster(t)
	values := produce(t, uncompressed(t, r.Broker), 12, 600<<10)
	r.backUp()
	for _, b := range c.Nodes {
		for offset := range len(values) - 2 { // more than one reply to an offer
			repairable{b, t, ""}.corrupt(offset)
		}
	}
	says(t, run(t, r.repairCommand()...), "offsets 0..9, from backup", "Every local log is intact")
	holds(t, r.Broker, values)
}

func TestRepair_an_end_that_all_replicas_have_lost(t *testing.T) {
	c, r := newRepairableCluster(t)
	values := produce(t, uncompressed(t, r.Broker), 4, 600<<10)
	r.backUp()
	for _, b := range c.Nodes {
		b.Stop()
		for _, offset := range []int{2, 3} {
			testkit.Check(t, os.Remove(repairable{b, t, ""}.segment(offset)))
		}
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Produce(t, client(t, c.Addrs()), &kgo.Record{Topic: "orders", Value: []byte("newer")})

	says(t, run(t, r.repairCommand()...), "offsets 2..3, from backup", "Every local log is intact")
	testkit.Check(t, c.AwaitMetadata(t.Context(), patience))
	says(t, run(t, "status", "--http", r.HTTP), "Healthy")
	holds(t, r.Broker, append(values, "newer"))
}

func TestRepair_a_log_that_ends_in_an_accepted_loss_can_be_backed_up(t *testing.T) {
	r := newRepairable(t)
	r.writeSegments("a", "b")
	testkit.Produce(t, client(t, r.Addr), &kgo.Record{Topic: "orders", Value: []byte("lost")})
	r.remove(2)
	run(t, "cluster", "scrub", "--accept-loss", "orders-0", "--http", r.HTTP)
	r.backUp()
	r.backUp()
	run(t, "backup", "verify", r.backups)

	restored := repairable{proc.New(t, flags()...), t, r.backups}
	run(t, "restore", r.backups, "--data-dir", restored.Dir)
	restored.Restart(t)
	for _, b := range []repairable{r, restored} {
		next := &kgo.Record{Topic: "orders", Value: []byte("next")}
		testkit.Produce(t, client(t, b.Addr), next)
		expect.Equal(t, "offset of the record after the loss", next.Offset, 3)
		b.wantCommitted("a", "b", "next")
	}
	r.backUp()
	run(t, "backup", "verify", r.backups)
}

func TestRepair_checks_its_flags_before_it_contacts_a_broker(t *testing.T) {
	t.Parallel()
	scrub := []string{"cluster", "scrub", "--http", testkit.FreeAddr(t), "--from-backup"}
	refused(t, "there are no backups", append(scrub, t.TempDir())...)
	refused(t, "Unpack an archive", append(scrub, "-")...)
	refused(t, "mutually exclusive", append(scrub, t.TempDir(), "--accept-loss", "orders-0")...)
}

func TestRestore_remembers_the_time_of_its_backup(t *testing.T) {
	r := newRepairable(t)
	r.backUp()
	b := restored(t, r.backups)
	says(t, callHTTP(t, b, "GET", "/metrics", ""), "kbroker_backup_last_success_timestamp_seconds 1")
}
