package backup

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// tieredFlags make a broker copy to a directory, and delete, without delay.
func tieredFlags(store string) []string {
	return append(flags(), "--tiered-storage", store, "--set", "remote.log.manager.task.interval.ms=100",
		"--set", "log.retention.check.interval.ms=100", "--set", "log.segment.delete.delay.ms=0")
}

// fillTier creates the topic orders with one segment per record, and waits until four of the five are only in the tier.
func fillTier(t *testing.T, addr string, replicas int16) (values []string) {
	c := client(t, addr, kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.CreateTopic(t, c, "orders", 1, replicas, "remote.storage.enable=true", "segment.bytes=1048576",
		"local.retention.bytes=1")
	values = produce(t, c, 5, 600<<10)
	awaitLocalStart(t, addr, 4)
	return values
}

func awaitLocalStart(t *testing.T, addr string, want int64) {
	t.Helper()
	admin := kadm.NewClient(client(t, addr))
	testkit.Await(t, patience, "local retention", func() bool {
		listed, _ := admin.ListLocalLogStartOffsets(t.Context(), "orders")
		o, _ := listed.Lookup("orders", 0)
		return o.Err == nil && o.Offset == want
	})
}

func objectsIn(store string) []string { return testkit.Must(filepath.Glob(store + "/*/*/*/*.segment")) }

// callHTTP sends a request that has to succeed, and returns the response's body.
func callHTTP(t *testing.T, b *proc.Broker, method, path, body string) string {
	t.Helper()
	request := testkit.Must(http.NewRequestWithContext(t.Context(), method, "http://"+b.HTTP+path,
		strings.NewReader(body)))
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	testkit.Check(t, err)
	defer response.Body.Close()
	if response.StatusCode >= http.StatusMultipleChoices {
		t.Fatalf("HTTP request for %s: got %s, want success", path, response.Status)
	}
	return string(testkit.Must(io.ReadAll(response.Body)))
}

func says(t *testing.T, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			t.Errorf("want %q in:\n%s", text, out)
		}
	}
}

func TestTiered_backup_has_all_records_and_its_restore_has_other_objects(t *testing.T) {
	t.Parallel()
	store, backups := t.TempDir(), t.TempDir()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: tieredFlags(store)})
	original := c.Nodes[0]
	values := fillTier(t, original.Addr, 2)
	says(t, run(t, "backup", backups, "--http", original.HTTP), "2.9 MiB, of which 2.9 MiB are new")
	says(t, run(t, "backup", backups, "--http", c.Nodes[1].HTTP), "of which 0 B are new")

	b := proc.New(t, tieredFlags(store)...)
	says(t, run(t, "restore", backups, "--standalone", "--data-dir", b.Dir), "needs --tiered-storage",
		"Keep the former cluster's directory")
	refused(t, "--tiered-storage", "--data-dir", b.Dir, "--listen", "127.0.0.1:0", "--http", "off")
	b.Restart(t)
	awaitLocalStart(t, b.Addr, 4)
	holds(t, b, values)
	testkit.Await(t, patience, "the objects of both clusters", func() bool { return len(objectsIn(store)) == 8 })
	run(t, "topic", "delete", "orders", "--broker", b.Addr)
	testkit.Await(t, patience, "the deletion of the copy's objects", func() bool { return len(objectsIn(store)) == 4 })
	holds(t, original, values)
}

func TestTiered_commands_show_both_tiers_and_report_damage(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	b := proc.Start(t, tieredFlags(store)...)
	fillTier(t, b.Addr, 1)
	says(t, run(t, "topic", "describe", "orders", "--broker", b.Addr),
		"START END LOCAL START REMOTE END SIZE 0 1 1 1 0 5 4 4")
	status, _ := b.Command(t, "status", b.HTTP) // the machine's disk may be nearly full
	says(t, status, "tier 2.3 MiB of 1 partition in the object store, 0 B to copy")
	says(t, callHTTP(t, b, http.MethodGet, "/ui/api/topic?topic=orders", ""), `"records":5,`, `"remote":{"records":4,`,
		`"localStart":4`)

	awaitDescribed(t, store, `"orders"`, `"never"`)
	b.Stop()
	says(t, run(t, "log", "verify", b.Dir), "offsets 0 to 3 are in 4 segments in tiered storage", "remote_unchecked=4")
	says(t, run(t, "log", "verify", b.Dir, "--tiered-storage", store), "remote_segments=4")
	testkit.Check(t, os.RemoveAll(testkit.Must(filepath.Glob(store + "/*/topics"))[0]))
	refused(t, "remote-undescribed", "log", "verify", b.Dir, "--tiered-storage", store)
	objects := objectsIn(store)
	data := testkit.Must(os.ReadFile(objects[1]))
	data[1000] ^= 1
	testkit.Check(t, os.WriteFile(objects[1], data, 0o600))
	testkit.Check(t, os.Remove(objects[2]))
	for _, finding := range []string{"remote-corrupt", "offsets 2 to 2 is missing"} {
		refused(t, finding, "log", "verify", b.Dir, "--tiered-storage", store)
	}

	b.Restart(t)
	refused(t, "the copy lacks offsets 1 to 4,", "backup", t.TempDir(), "--http", b.HTTP, "--wait", "20s")
	refused(t, "objects of orders are missing or corrupt", "status", b.HTTP)
	refused(t, "corrupt data in 1 object among offsets 1 to 1", "tier", "check", "--http", b.HTTP)
}

func TestTiered_copy_of_a_data_directory_deletes_no_objects(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	original := proc.Start(t, tieredFlags(store)...)
	values := fillTier(t, original.Addr, 1)
	original.Stop()
	copied := proc.New(t, tieredFlags(store)...)
	testkit.Check(t, os.CopyFS(copied.Dir, os.DirFS(original.Dir)))
	original.Restart(t)
	copied.Restart(t)
	holds(t, copied, values)
	for _, b := range []*proc.Broker{copied, original} {
		testkit.Await(t, patience, "a warning in the status", func() bool {
			out, _ := b.Command(t, "status", b.HTTP)
			return strings.Contains(out, "a copy of this cluster")
		})
	}
	run(t, "topic", "delete", "orders", "--broker", copied.Addr)
	callHTTP(t, copied, http.MethodPost, "/v1/clock", `{"advance": "1h"}`)
	callHTTP(t, copied, http.MethodPost, "/v1/reset", "{}")
	copied.Stop()
	holds(t, original, values)
}
