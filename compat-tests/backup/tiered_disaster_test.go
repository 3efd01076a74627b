package backup

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// recoveryCommands returns the commands of the manual's procedure.
func recoveryCommands(t *testing.T) (commands []string) {
	_, section, _ := strings.Cut(testkit.ReadFile(t, "../../docs/running/tiered-storage.md"),
		"## Restoring from the object store")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile(`(?m)^ {4,}kbroker (.*)$`).FindAllStringSubmatch(section, -1) {
		commands = append(commands, m[1])
	}
	if len(commands) != 6 {
		t.Fatalf("the procedure has the commands %q", commands)
	}
	return commands
}

// bank is a cluster with the tiered topic orders, whose records are in Avro.
type bank struct {
	*proc.Cluster
	t *testing.T
}

func newBank(t *testing.T) bank {
	args := append(tieredFlags("s3://my-bucket/kbroker"), "--registry", "on")
	return bank{proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Args: args}), t}
}

// register adds a schema with two fields, and returns its ID.
func (b bank) register(subject, first, second string) uint32 {
	schema := fmt.Sprintf(`{"type":"record","name":"P","fields":[{"name":%q,"type":"long"},{"name":%q,"type":"long"}]}`,
		first, second)
	var response struct{ ID uint32 }
	body := callHTTP(b.t, b.Nodes[0], "POST", "/registry/subjects/"+subject+"/versions",
		fmt.Sprintf(`{"schema":%q}`, schema))
	testkit.Check(b.t, json.Unmarshal([]byte(body), &response))
	return response.ID
}

// pay commits one record and aborts another, and waits until both are uploaded.
func (b bank) pay(partition int32, schemaID uint32, first, second int64) {
	t := b.t
	c := client(t, b.Nodes[0].Addr, kgo.TransactionalID("payments"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var r *kgo.Record
	for n, outcome := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		value := binary.AppendVarint(binary.BigEndian.AppendUint32([]byte{0}, schemaID), first)
		r = &kgo.Record{Topic: "orders", Partition: partition, Value: binary.AppendVarint(value, second*int64(n))}
		testkit.Check(t, c.BeginTransaction())
		testkit.Produce(t, c, r)
		testkit.Check(t, c.EndTransaction(t.Context(), outcome))
	}
	testkit.Await(t, patience, "the upload", func() bool {
		listed, _ := kadm.NewClient(c).ListLocalLogStartOffsets(t.Context(), "orders")
		o, _ := listed.Lookup("orders", partition)
		return o.Err == nil && o.Offset > r.Offset+1
	})
}

func (b bank) consume() string {
	out, _ := command(b.t, "consume", "orders", "--isolation-level", "read_committed", "--broker", b.Nodes[1].Addr,
		"--registry-url", "http://"+b.Nodes[2].HTTP+"/registry").Output() // the caller compares the records
	return strings.Join(slices.Sorted(strings.FieldsSeq(string(out))), " ")
}

// follow runs one of the manual's commands for a broker.
func (b bank) follow(line string, n int) {
	local := strings.NewReplacer("--node-id 1", fmt.Sprint("--node-id ", n+1), "/var/lib/kbroker", b.Nodes[n].Dir,
		"broker-1:9644", b.Nodes[n].HTTP)
	out := run(b.t, strings.Fields(local.Replace(line))...)
	b.t.Logf("kbroker %s\n%s", line, out)
}

// loseBank runs a cluster on a new bucket, backs it up halfway, and kills it.
func loseBank(t *testing.T) objectstore.Store {
	proc.StartMinIO(t, "my-bucket")
	bucket := testkit.Must(s3store.Open(t.Context(), "s3://my-bucket", objectstore.S3Options{}))
	testkit.Eventually(t, patience, func() error { return bucket.Put(t.Context(), "ready", nil) })
	b := newBank(t)
	proc.StartTogether(t, b.Nodes...)
	testkit.Check(t, b.AwaitWell(t.Context(), patience))
	testkit.CreateTopic(t, client(t, b.Nodes[0].Addr), "orders", 2, 3, "remote.storage.enable=true",
		"local.retention.ms=200")
	id := b.register("orders-value", "account", "cents")
	b.pay(0, id, 7, 1999)
	b.pay(1, id, 8, 5) // the backup has all of this partition
	run(t, "backup", "s3://my-bucket/backups", "--http", b.Nodes[0].HTTP)
	b.pay(0, b.register("later", "account", "euros"), 9, 20)
	for _, n := range b.Nodes {
		n.Kill()
	}
	return bucket
}

// recoverBank follows the manual, with one of its two restore commands.
func recoverBank(t *testing.T, restore string) bank {
	b := newBank(t)
	for n := range b.Nodes {
		b.follow(restore, n)
	}
	proc.StartTogether(t, b.Nodes...)
	testkit.Check(t, b.AwaitWell(t.Context(), patience))
	for _, line := range recoveryCommands(t)[2:] {
		b.follow(line, 0)
	}
	return b
}

func (b bank) wantEmptiedByDeletion(bucket objectstore.Store) {
	t := b.t
	run(t, "topic", "delete", "orders", "--broker", b.Nodes[0].Addr)
	testkit.Eventually(t, patience, func() error {
		objects, err := bucket.List(t.Context(), "kbroker")
		for _, o := range objects {
			if strings.HasSuffix(o.Name, ".segment") {
				return fmt.Errorf("the bucket still has %s", o.Name)
			}
		}
		return err
	})
	testkit.Check(t, b.AwaitWell(t.Context(), patience))
	if clusters := testkit.Must(bucket.List(t.Context(), "kbroker/clusters")); len(clusters) != 1 {
		t.Errorf("the next restore has to choose among %v", clusters)
	}
	for _, n := range b.Nodes {
		if strings.Contains(n.Output(), "rejected this node") {
			t.Errorf("a broker has logged:\n%s", n.Output())
		}
	}
}

func TestTiered_the_manual_recovers_a_cluster(t *testing.T) {
	if testing.Short() {
		t.Skip("it installs MinIO, and starts twelve brokers")
	}
	for n, name := range []string{"with a backup", "without a backup"} {
		t.Run(name, func(t *testing.T) {
			bucket := loseBank(t)
			out := run(t, "restore", "--from-tiered-storage", "s3://my-bucket/kbroker", "--node-id", "2",
				"--data-dir", t.TempDir())
			if !strings.Contains(out, "--broker-ids 1,2,3") {
				t.Errorf("restoring one broker of a cluster gave no warning:\n%s", out)
			}
			b := recoverBank(t, recoveryCommands(t)[n])
			for _, topic := range testkit.Must(kadm.NewClient(client(t, b.Nodes[0].Addr)).ListTopics(t.Context())) {
				if p := topic.Partitions[0]; len(p.ISR) != 3 {
					t.Errorf("not replicated: %+v", p)
				}
			}
			described := run(t, "kafka-topics", "--bootstrap-server", b.Nodes[0].Addr, "--describe")
			if !strings.Contains(described, "min.insync.replicas=2") || strings.Contains(described, "min.insync.replicas=1") {
				t.Errorf("acknowledged records aren't on two replicas:\n%s", described)
			}
			b.pay(1, b.register("swapped", "cents", "account"), 1, 2)
			want := `{"account":7,"cents":1999} {"account":8,"cents":5} {"account":9,"euros":20} {"cents":1,"account":2}`
			if got := b.consume(); got != want {
				t.Errorf("consumed %s\nwant     %s", got, want)
			}
			b.wantEmptiedByDeletion(bucket)
		})
	}
}

func TestTiered_a_store_without_schemas_reserves_their_IDs(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"end":4`, `"never"`)
	original.Kill()
	testkit.Check(t, os.RemoveAll(testkit.Must(filepath.Glob(store + "/*/schemas"))[0]))
	restored, out := restoredFromTier(t, store)
	says(t, out, "Warning: tiered storage has no current copy of the schema registry")
	for _, subject := range []string{"a", ":.context:a"} {
		if id := (bank{&proc.Cluster{Nodes: []*proc.Broker{restored}}, t}).register(subject, "a", "b"); id <= 1e9 {
			t.Errorf("%s gets the ID %d", subject, id)
		}
	}
}

func TestTiered_a_take_over_deletes_what_the_former_cluster_was_about_to_delete(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, append(tieredFlags(store), "--set", "log.segment.delete.delay.ms=3600000")...)
	fillTier(t, original.Addr, 1)
	run(t, "topic", "delete", "orders", "--broker", original.Addr)
	values := fillTier(t, original.Addr, 1)
	var before kadm.Offsets
	before.AddOffset("orders", 0, 1, -1)
	testkit.Must(kadm.NewClient(client(t, original.Addr)).DeleteRecords(t.Context(), before))
	awaitDescribed(t, store, `"start":1`, `"start":0`)
	original.Kill()
	b, _ := restoredFromTier(t, store)
	if got := len(objectsIn(store)); got != 8 {
		t.Fatalf("the store has %d objects", got)
	}
	run(t, "tier", "take-over", "--http", b.HTTP)
	testkit.Await(t, patience, "the deletions", func() bool { return len(objectsIn(store)) == 3 })
	holds(t, b, values[1:4])
}

func TestTiered_every_status_and_backup_reports_a_failed_check(t *testing.T) {
	t.Parallel()
	store, backups := t.TempDir(), t.TempDir()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: tieredFlags(store), NodeArgs: func(i int) []string {
		return []string{"--set", fmt.Sprint("log.retention.hours=", 100+i)}
	}})
	first, last := c.Nodes[0], c.Nodes[2]
	values := fillTier(t, first.Addr, 3)
	awaitTierStatus(t, first, "default retentions differ")
	run(t, "backup", backups, "--http", first.HTTP)
	name := objectsIn(store)[1]
	data := []byte(testkit.ReadFile(t, name))
	data[1000] ^= 1
	testkit.Check(t, os.WriteFile(name, data, 0o600))
	refused(t, "corrupt data", "tier", "check", "--http", last.HTTP)
	testkit.Check(t, c.AwaitMetadata(t.Context(), patience))
	refused(t, "a check of tiered storage has failed (broker 3", "status", first.HTTP)
	refused(t, "the backup was stored, but", "backup", backups, "--http", first.HTTP)

	if out := run(t, "tier", "accept-loss", "--http", first.HTTP); strings.Contains(out, "skip offsets 1 to 1") {
		values = slices.Delete(values, 1, 2) // otherwise a follower still had the record
	}
	holds(t, first, values)
	testkit.Await(t, patience, "a status without the problem", func() bool {
		out, _ := last.Command(t, "status", last.HTTP)
		return !strings.Contains(out, "tier check")
	})
	run(t, "backup", t.TempDir(), "--http", first.HTTP)
}
