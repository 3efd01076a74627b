package backup

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// restoredFromTier starts a broker from tiered storage. It also returns what the restore has printed.
func restoredFromTier(t *testing.T, store string, args ...string) (*proc.Broker, string) {
	t.Helper()
	b := proc.New(t, tieredFlags(store)...)
	out := run(t, append([]string{"restore", "--from-tiered-storage", store, "--data-dir", b.Dir}, args...)...)
	run(t, "log", "verify", b.Dir, "--tiered-storage", store)
	b.Restart(t)
	return b, out
}

// awaitDescribed waits until the descriptions of the topics in a store mention one name and not the other.
func awaitDescribed(t *testing.T, store, present, absent string) {
	t.Helper()
	testkit.Await(t, patience, "the descriptions", func() bool {
		all := ""
		for _, name := range testkit.Must(filepath.Glob(store + "/*/topics/*.json")) {
			content, _ := os.ReadFile(name)
			all += string(content)
		}
		return strings.Contains(all, present) && !strings.Contains(all, absent)
	})
}

func uncompressed(t *testing.T, b *proc.Broker) *kgo.Client {
	return client(t, b.Addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
}

func filesIn(t *testing.T, dir string) map[string]string {
	files := map[string]string{}
	testkit.Check(t, filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			files[name] = testkit.ReadFile(t, name)
		}
		return err
	}))
	return files
}

func awaitTierStatus(t *testing.T, b *proc.Broker, text string) {
	t.Helper()
	testkit.Await(t, patience, "a status with "+text, func() bool {
		out, _ := b.Command(t, "status", b.HTTP)
		return strings.Contains(strings.Join(strings.Fields(out), " "), text)
	})
}

func TestTiered_the_store_alone_restores_the_topics(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, append(tieredFlags(store), "--set", "log.retention.ms=-1")...)
	values := fillTier(t, original.Addr, 1)
	admin := kadm.NewClient(client(t, original.Addr))
	var before kadm.Offsets
	before.AddOffset("orders", 0, 1, -1)
	testkit.Must(admin.DeleteRecords(t.Context(), before))
	testkit.CreateTopic(t, client(t, original.Addr), "deleted", 2, 1, "remote.storage.enable=true")
	awaitDescribed(t, store, `"deleted"`, `"never"`)
	run(t, "topic", "delete", "deleted", "--broker", original.Addr)
	awaitDescribed(t, store, `"start":1`, `"deleted"`)
	testkit.Await(t, patience, "the deletion of an object", func() bool { return len(objectsIn(store)) == 3 })
	original.Kill()
	says(t, run(t, "log", "dump", objectsIn(store)[0]), "remote-segment", "offsets=1..1", "footer")

	dir := filepath.Dir(filepath.Dir(filepath.Dir(objectsIn(store)[0])))
	files := filesIn(t, dir)
	b, out := restoredFromTier(t, store)
	says(t, out, "with 1 partition", "orders 0 1 4", "3 objects", "Don't delete the directory "+filepath.Base(dir))
	says(t, run(t, "topic", "describe", "orders", "--broker", b.Addr), "retention.ms", "local.retention.bytes")
	holds(t, b, values[1:4])
	values = append(values[1:4], produce(t, uncompressed(t, b), 3, 600<<10)...)
	awaitLocalStart(t, b.Addr, 6)
	awaitDescribed(t, store, `"Origin"`, `"never"`)
	b.Kill()

	// A second disaster finds the objects of both clusters.
	refused(t, "--tiered-directory", "restore", "--from-tiered-storage", store, "--data-dir", t.TempDir())
	second := ""
	for _, entry := range testkit.Must(os.ReadDir(store + "/clusters")) {
		if entry.Name() != filepath.Base(dir) {
			second = entry.Name()
		}
	}
	b, _ = restoredFromTier(t, store, "--tiered-directory", second)
	holds(t, b, values[:5])
	before.AddOffset("orders", 0, 3, -1)
	testkit.Must(kadm.NewClient(client(t, b.Addr)).DeleteRecords(t.Context(), before))
	callHTTP(t, b, "POST", "/v1/clock", `{"advance": "1h"}`)
	if !maps.Equal(files, filesIn(t, dir)) {
		t.Error("a restored cluster has changed the directory of the original")
	}
	refused(t, "--drop-expired", "tier", "take-over", "--http", b.HTTP)
	run(t, "tier", "take-over", "--drop-expired", "--http", b.HTTP)
	testkit.Await(t, patience, "the deletion of the expired objects", func() bool { return len(objectsIn(store)) == 3 })
	holds(t, b, values[2:5])
}

func TestTiered_a_check_finds_the_loss_of_an_inherited_object(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	original.Kill()
	restored, _ := restoredFromTier(t, store)
	run(t, "tier", "check", "--http", restored.HTTP)
	testkit.Check(t, os.Remove(objectsIn(store)[0]))
	refused(t, "the store lacks 1 object", "tier", "check", "--http", restored.HTTP)
	if out, _ := restored.Command(t, "status", restored.HTTP); strings.Contains(out, "Healthy.") {
		t.Errorf("the status is:\n%s", out)
	}
}

func TestTiered_a_take_over_fences_the_former_owner(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	values := fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	restored, _ := restoredFromTier(t, store)
	refused(t, "another cluster is running", "tier", "take-over", "--http", restored.HTTP)
	original.Kill()
	run(t, "tier", "take-over", "--http", restored.HTTP)
	// An older copy of the store lacks the owner's mark.
	testkit.Check(t, os.Remove(testkit.Must(filepath.Glob(store + "/*/claims/owner-*"))[0]))
	run(t, "tier", "check", "--http", restored.HTTP)

	original.Restart(t)
	var before kadm.Offsets
	before.AddOffset("orders", 0, 1, -1)
	testkit.Must(kadm.NewClient(client(t, original.Addr)).DeleteRecords(t.Context(), before))
	awaitTierStatus(t, original, "has taken over")
	refused(t, "has taken over", "tier", "discard", "--http", original.HTTP)
	refused(t, "--drop-expired", "tier", "take-over", "--http", original.HTTP) // before it watches the other cluster
	refused(t, "another cluster is running", "tier", "take-over", "--drop-expired", "--http", original.HTTP)
	holds(t, restored, values[:4])

	restored.Kill()
	refused(t, "--drop-expired", "tier", "take-over", "--http", original.HTTP)
	run(t, "tier", "take-over", "--drop-expired", "--http", original.HTTP)
	testkit.Await(t, patience, "the deletion of an object", func() bool { return len(objectsIn(store)) == 3 })
	restored.Restart(t)
	refused(t, "has taken over", "tier", "check", "--http", restored.HTTP)
}

func TestTiered_a_later_restore_overlooks_no_directory(t *testing.T) {
	t.Parallel()
	store, backup := t.TempDir(), t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	run(t, "backup", backup, "--http", original.HTTP)
	trial, _ := restoredFromTier(t, store)
	awaitDescribed(t, store, `"Origin"`, `"never"`)
	uploaded := len(objectsIn(store))
	produce(t, uncompressed(t, original), 3, 600<<10)
	testkit.Await(t, patience, "another object", func() bool { return len(objectsIn(store)) > uploaded })
	original.Kill()

	says(t, run(t, "tier", "take-over", "--http", trial.HTTP), "that this cluster doesn't use")
	refused(t, "--tiered-directory", "restore", "--from-tiered-storage", store, "--data-dir", t.TempDir())
	refused(t, "an earlier restore", "restore", backup, "--from-tiered-storage", store, "--data-dir", t.TempDir())
}

func TestTiered_a_restore_keeps_the_outcomes_of_transactions(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	testkit.CreateTopic(t, client(t, original.Addr), "orders", 1, 1, "remote.storage.enable=true",
		"local.retention.bytes=1")
	var committed []string
	var producers []*kgo.Client
	for n, id := range []string{"commits", "aborts"} {
		c := client(t, original.Addr, kgo.TransactionalID(id))
		testkit.Check(t, c.BeginTransaction())
		if values := produce(t, c, 2, 10); n == 0 {
			committed = values
		}
		producers = append(producers, c)
	}
	callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}") // the markers will never be uploaded
	testkit.Check(t, producers[0].EndTransaction(t.Context(), kgo.TryCommit))
	testkit.Check(t, producers[1].EndTransaction(t.Context(), kgo.TryAbort))
	awaitLocalStart(t, original.Addr, 4)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	original.Kill()

	beforeRestore := time.Now().UTC().Format(time.RFC3339Nano)
	b, _ := restoredFromTier(t, store)
	backups, rewound := t.TempDir(), proc.New(t, tieredFlags(store)...)
	run(t, "backup", backups, "--http", b.HTTP)
	run(t, "restore", backups, "--until", beforeRestore, "--data-dir", rewound.Dir)
	rewound.Restart(t)
	for _, b := range []*proc.Broker{b, rewound} {
		added := produce(t, client(t, b.Addr), 1, 10)
		holds(t, b, slices.Concat(committed, added), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
}

func TestTiered_a_restore_adds_what_was_uploaded_after_the_backup(t *testing.T) {
	t.Parallel()
	store, backups := t.TempDir(), t.TempDir()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: tieredFlags(store)})
	original := c.Nodes[0]
	values := fillTier(t, original.Addr, 2)
	producer := uncompressed(t, original)
	testkit.CreateTopic(t, producer, "local", 1, 2)
	run(t, "backup", backups, "--http", original.HTTP)
	directory := filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(objectsIn(store)[0]))))
	_, out := restoredFromTier(t, store, backups, "--standalone")
	says(t, out, "orders 0 0 5 - backup")

	values = append(values, produce(t, producer, 3, 600<<10)...)
	awaitLocalStart(t, original.Addr, 7)
	testkit.CreateTopic(t, producer, "later", 2, 3, "remote.storage.enable=true")
	awaitDescribed(t, store, `"later"`, `"never"`)
	for _, b := range c.Nodes {
		b.Kill()
	}
	again := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Args: tieredFlags(store)})
	for n, b := range again.Nodes {
		out := run(t, "restore", backups, "--from-tiered-storage", store, "--data-dir", b.Dir, "--node-id",
			strconv.Itoa(n+1), "--tiered-directory", directory) // the first restore has a directory too
		says(t, out, "orders 0 0 7", "later 1 0 0")
	}
	proc.StartTogether(t, again.Nodes...)
	values = append(values[:7], produce(t, client(t, again.Nodes[0].Addr), 1, 10)...)
	holds(t, again.Nodes[0], values)
	says(t, run(t, "topic", "list", "--broker", again.Nodes[0].Addr), "local", "later")
}

// The backup has offsets 0 to 4, and the store had one object for each of the offsets 0 to 7.
func TestTiered_a_restore_fills_a_hole_in_the_store_from_the_backup(t *testing.T) {
	t.Parallel()
	complete := t.TempDir()
	backups := t.TempDir()
	original := proc.Start(t, tieredFlags(complete)...)
	values := fillTier(t, original.Addr, 1)
	run(t, "backup", backups, "--http", original.HTTP)
	values = append(values, produce(t, uncompressed(t, original), 4, 600<<10)...)
	awaitLocalStart(t, original.Addr, 8)
	original.Stop()
	original.Restart(t)
	awaitDescribed(t, complete, `"end":8`, `"never"`)
	original.Kill()
	for name, c := range map[string]struct {
		lost []int
		end  int
	}{
		"in the middle":           {lost: []int{2}, end: 8},
		"at the start":            {lost: []int{0}, end: 8},
		"as long as the backup":   {lost: []int{0, 1, 2, 3, 4}, end: 8},
		"and one after it":        {lost: []int{2, 6}, end: 6},
		"beyond the backup's end": {lost: []int{4, 5, 6, 7}, end: 5},
		"of all objects":          {lost: []int{0, 1, 2, 3, 4, 5, 6, 7}, end: 5},
	} {
		t.Run(name, func(t *testing.T) {
			store := t.TempDir()
			testkit.Check(t, os.CopyFS(store, os.DirFS(complete)))
			objects := objectsIn(store)
			for _, n := range c.lost {
				testkit.Check(t, os.Remove(objects[n]))
			}
			args := []string{backups}
			if c.end < len(objects) {
				refused(t, "neither source has offset "+strconv.Itoa(c.end), "restore", backups,
					"--from-tiered-storage", store, "--data-dir", t.TempDir())
				args = append(args, "--accept-loss")
			}
			b, out := restoredFromTier(t, store, args...)
			says(t, out, "orders 0 0 "+strconv.Itoa(c.end))
			added := produce(t, uncompressed(t, b), 1, 600<<10)
			awaitLocalStart(t, b.Addr, int64(c.end))
			holds(t, b, append(values[:c.end:c.end], added...))
			run(t, "tier", "check", "--http", b.HTTP)
		})
	}
}

func TestTiered_an_operator_reattaches_objects_after_a_rollback(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	testkit.Await(t, patience, "a tested store", func() bool { _, err := os.Stat(store + "/probes"); return err == nil })
	testkit.CreateTopic(t, client(t, original.Addr), "first", 1, 1, "remote.storage.enable=true")
	awaitDescribed(t, store, `"first"`, `"never"`)
	original.Stop()
	copied := proc.New(t, tieredFlags(store)...)
	testkit.Check(t, os.CopyFS(copied.Dir, os.DirFS(original.Dir)))
	original.Restart(t)
	values := fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	original.Stop()

	copied.Restart(t)
	awaitTierStatus(t, copied, "rolled back")
	refused(t, "orders-0: the metadata can't explain 4 objects", "tier", "check", "--http", copied.HTTP)
	says(t, run(t, "tier", "reattach", "--http", copied.HTTP), "orders-0: reattached 4 objects with offsets 0 to 3")
	holds(t, copied, values[:4])

	copied.Stop()
	copied.Drop("--tiered-storage")
	copied.With("--tiered-storage", t.TempDir())
	copied.Restart(t)
	awaitTierStatus(t, copied, "Start all brokers with the --tiered-storage location")
}

func TestTiered_discarding_spares_the_objects_of_a_restored_cluster(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	testkit.CreateTopic(t, client(t, original.Addr), "first", 1, 1, "remote.storage.enable=true")
	awaitDescribed(t, store, `"first"`, `"never"`)
	original.Stop()
	rolledBack := proc.New(t, tieredFlags(store)...)
	testkit.Check(t, os.CopyFS(rolledBack.Dir, os.DirFS(original.Dir)))
	original.Restart(t)
	values := fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	original.Stop()
	restored, _ := restoredFromTier(t, store)
	awaitDescribed(t, store, `"Origin"`, `"never"`)

	rolledBack.Restart(t)
	refused(t, "Delete its topic orders first", "tier", "discard", "--http", rolledBack.HTTP)
	holds(t, restored, values[:4])
	run(t, "topic", "delete", "orders", "--broker", restored.Addr)
	awaitDescribed(t, store, `"first"`, `"Origin"`)
	says(t, run(t, "tier", "discard", "--http", rolledBack.HTTP), "scheduled the deletion of 4 objects")
}

func TestTiered_objects_of_the_last_release_can_be_restored_after_an_upgrade(t *testing.T) {
	released := releasedBinary(t)
	t.Parallel()
	store := t.TempDir()
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Args: tieredFlags(store)})
	for _, b := range c.Nodes {
		b.Use(released)
	}
	proc.StartTogether(t, c.Nodes...)
	values := fillTier(t, c.Nodes[0].Addr, 3)
	restore := []string{"restore", "--from-tiered-storage", store, "--data-dir", t.TempDir()}
	if len(testkit.Must(filepath.Glob(store+"/*/topics"))) == 0 { // before format version 9
		refused(t, "describes no tiered topics", restore...)
	} else {
		awaitDescribed(t, store, `"end":4`, `"never"`)
		says(t, run(t, restore...), "orders 0 0 4")
	}
	for _, b := range c.Nodes {
		b.Stop()
		b.Use(proc.Binary(t))
		b.Restart(t)
		values = append(values, produce(t, uncompressed(t, b), 2, 600<<10)...)
		awaitLocalStart(t, b.Addr, int64(len(values)-1))
	}
	awaitDescribed(t, store, `"orders"`, `"never"`)
	for _, b := range c.Nodes {
		run(t, "tier", "check", "--http", b.HTTP)
	}
	b, _ := restoredFromTier(t, store)
	holds(t, b, values[:len(values)-1])
}

func TestTiered_a_backup_copies_records_that_have_returned_to_a_hole(t *testing.T) {
	t.Parallel()
	store, damaged, backups := t.TempDir(), t.TempDir(), t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	values := fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"end":4`, `"never"`)
	original.Kill()
	testkit.Check(t, os.CopyFS(damaged, os.DirFS(store)))
	testkit.Check(t, os.Remove(objectsIn(damaged)[1]))
	for _, from := range []string{damaged, store} {
		b, _ := restoredFromTier(t, from, "--accept-loss")
		run(t, "backup", backups, "--http", b.HTTP)
	}
	b := proc.New(t, tieredFlags(t.TempDir())...)
	restoreInto(t, b, backups)
	b.Restart(t)
	holds(t, b, values[:4])
}
