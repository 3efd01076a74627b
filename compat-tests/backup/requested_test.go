package backup

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// moment returns a value for --until that separates earlier timestamps from later ones.
func moment() string {
	now := time.Now()
	time.Sleep(2 * time.Millisecond)
	return now.Format(time.RFC3339Nano)
}

func TestUntil_names_the_partitions_that_a_future_timestamp_ends(t *testing.T) {
	t.Parallel()
	b, backups := proc.Start(t, "--topic", "orders:1", "--topic", "batched:1"), t.TempDir()
	ahead := time.Now().Add(10 * time.Minute)
	c := client(t, b.Addr)
	testkit.Produce(t, c, &kgo.Record{Topic: "orders", Timestamp: ahead})
	produce(t, c, 99, 10)
	batching := client(t, b.Addr, kgo.ManualFlushing())
	batching.Produce(t.Context(), &kgo.Record{Topic: "batched", Timestamp: ahead}, nil)
	for range 99 {
		batching.Produce(t.Context(), &kgo.Record{Topic: "batched"}, nil)
	}
	testkit.Check(t, batching.Flush(t.Context()))
	until := moment()
	run(t, "backup", backups, "--http", b.HTTP)

	restore := []string{"restore", backups, "--until", until, "--data-dir", t.TempDir()}
	for _, words := range []string{"orders-0: a timestamp", "batched-0: a timestamp", "a replay", "--accept-loss"} {
		refused(t, words, restore...)
	}
	says(t, run(t, append(restore, "--accept-loss")...), "among offsets 0 to 99")
}

func TestRestore_creates_private_directories(t *testing.T) {
	t.Parallel()
	b, c := shop(t)
	values, backups, root := produce(t, c, 1, 10), t.TempDir(), t.TempDir()
	run(t, "backup", backups, "--http", b.HTTP)
	existing, created, metadata := root+"/existing", root+"/created", root+"/metadata"
	testkit.Check(t, os.Mkdir(existing, 0o700))
	testkit.Check(t, os.Chmod(existing, 0o755))

	// With a umask that lets the group write, the group keeps its access.
	proc.Run(t, "sh", "-c", `umask 022 && exec "$@"`, "sh", proc.Binary(t), "restore", backups,
		"--data-dir", existing+","+created, "--set", "metadata.log.dir="+metadata)
	testkit.Check(t, filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.IsDir() && name != root {
			expect.Equal(t, "whether "+name+" is private", testkit.Private(testkit.Must(e.Info())), name != existing)
		}
		return err
	}))
	holds(t, proc.Start(t, "--data-dir", existing+","+created, "--set", "metadata.log.dir="+metadata), values)
}

func TestRestore_ends_a_promoted_partition_for_its_link_too(t *testing.T) {
	t.Parallel()
	source, backups := proc.Start(t, "--topic", "orders:1"), t.TempDir()
	c := client(t, source.Addr)
	values := produce(t, c, 4, 10)
	until := moment()
	produce(t, c, 6, 10)
	run(t, "consume", "orders", "--group", "billing", "--count", "8", "-b", source.Addr)
	original := proc.Start(t)
	run(t, "follow", "start", "prod", "--from", source.Addr, "--http", original.HTTP)
	run(t, "follow", "promote", "prod", "--quiet", "100ms", "--http", original.HTTP)
	produce(t, c, 2, 10)
	run(t, "follow", "recover", "prod", "--http", original.HTTP)
	run(t, "backup", backups, "--http", original.HTTP)
	original.Kill()

	b := restored(t, backups, "--until", until)
	holds(t, b, values)
	run(t, "follow", "resume", "prod", "--http", b.HTTP)
	admin := kadm.NewClient(client(t, b.Addr))
	var committed kadm.OffsetResponse
	testkit.Await(t, patience, "the group's offset", func() (found bool) {
		offsets, _ := admin.FetchOffsets(t.Context(), "billing")
		committed, found = offsets.Lookup("orders", 0)
		return found
	})
	expect.Equal(t, "the group's offset", committed.At, 4)
	refused(t, "only at the source (partition 0: 4 to 11)", "follow", "status", "prod", "--http", b.HTTP)
}

func TestTiered_a_restore_rejects_the_directory_of_an_empty_start(t *testing.T) {
	t.Setenv("CLUSTER_ID", "fixed")
	store, backups := t.TempDir(), t.TempDir()
	directories := func() (names []string) {
		for _, e := range testkit.Must(os.ReadDir(store + "/clusters")) {
			names = append(names, e.Name())
		}
		return names
	}
	b := proc.Start(t, tieredFlags(store)...)
	values := fillTier(t, b.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	run(t, "backup", backups, "--http", b.HTTP)
	values = append(values, produce(t, uncompressed(t, b), 3, 600<<10)...)
	awaitLocalStart(t, b.Addr, 7)
	own := directories()[0]

	b.Kill()
	testkit.Check(t, os.RemoveAll(b.Dir))
	b.Restart(t)
	testkit.CreateTopic(t, client(t, b.Addr), "clicks", 1, 1, "remote.storage.enable=true")
	awaitDescribed(t, store, `"clicks"`, `"never"`)
	testkit.Await(t, patience, "the second directory", func() bool { return len(directories()) == 2 })
	b.Kill()
	other := strings.Replace(strings.Join(directories(), ""), own, "", 1)

	restore := func(more ...string) []string {
		return append([]string{"restore", backups, "--from-tiered-storage", store, "--data-dir", t.TempDir()}, more...)
	}
	advice := fmt.Sprintf("Pass --tiered-directory %s, the backup's directory", own)
	refused(t, advice, restore("--tiered-directory", other)...)
	refused(t, advice, restore("--tiered-directory", other, "--only-topic", "orders")...)
	refused(t, "a start with empty data directories", restore()...)
	says(t, run(t, restore("--tiered-directory", other, "--accept-loss")...), "the backup's directory "+own)
	again, _ := restoredFromTier(t, store, backups, "--tiered-directory", own)
	holds(t, again, values[:7])
}

func TestTiered_a_restore_accepts_the_directory_of_an_earlier_restore(t *testing.T) {
	t.Parallel()
	store, backups := t.TempDir(), t.TempDir()
	original := proc.Start(t, append(tieredFlags(store), "--topic", "local:1")...)
	values := fillTier(t, original.Addr, 1)
	awaitDescribed(t, store, `"orders"`, `"never"`)
	run(t, "backup", backups, "--http", original.HTTP)
	original.Kill()
	own := testkit.Must(os.ReadDir(store + "/clusters"))[0].Name()

	b, _ := restoredFromTier(t, store, backups)
	values = append(values, produce(t, uncompressed(t, b), 3, 600<<10)...)
	awaitLocalStart(t, b.Addr, 7)
	var later string
	testkit.Await(t, patience, "the restored broker's description", func() bool {
		for _, name := range testkit.Must(filepath.Glob(store + "/*/topics/*.json")) {
			if dir := filepath.Base(filepath.Dir(filepath.Dir(name))); dir != own {
				later = dir
			}
		}
		return later != ""
	})
	b.Kill()

	restoredFromTier(t, store, backups, "--tiered-directory", later, "--only-topic", "local")
	again, _ := restoredFromTier(t, store, backups, "--tiered-directory", later)
	holds(t, again, values[:7])
}
