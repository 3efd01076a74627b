package broker_test

import (
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMetrics_of_the_disk_budget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 16 << 20
		flags := map[string][]string{"data-dir": {t.TempDir()}, "disk-budget": {"16MiB"}, "disk-budget-soft": {"85"}}
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1, Flags: flags}, "segment.bytes=1048576")
		b := c.Broker(1)
		if page := get(t, b, "/metrics"); !(sampleSum(page, "kbroker_data_dir_free_bytes") <
			sampleSum(page, "kbroker_data_dir_size_bytes")) {
			t.Errorf("the data directory's free space isn't below its size:\n%s", page)
		}

		expectChanges(t, b, changes{
			"kbroker_disk_budget_bytes":              stays(budget),
			"kbroker_disk_budget_soft_bytes":         stays(budget / 100 * 85),
			"kbroker_disk_used_bytes":                rises,
			"kbroker_disk_early_dropped_bytes_total": rises,
			"kbroker_disk_full":                      stays(0),
		}, func() { produceBytes(t, cl, 20, 900_000) })

		expectChanges(t, b, changes{
			"kbroker_disk_full":                 becomes(1),
			"kbroker_disk_refused_writes_total": rises,
			`kbroker_requests_total api="Produce",result="KAFKA_STORAGE_ERROR"`: rises,
		}, func() {
			configureOrders(t, cl, "retention.ms=-1") // so that nothing is deleted early
			for range 20 {
				cl.Produce(t.Context(), kgo.SliceRecord(make([]byte, 900_000)), nil)
			}
		})
	})
}

func TestMetrics_of_a_failed_directory(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows doesn't delete a directory that is in use")
	}
	synctest.Test(t, func(t *testing.T) {
		first, second := t.TempDir(), filepath.Join(t.TempDir(), "second")
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1, Flags: map[string][]string{"data-dir": {first, second}}})

		expectChanges(t, c.Broker(1), changes{"kbroker_disk_offline_directories": becomes(1)}, func() {
			testkit.Check(t, os.RemoveAll(second))
			testkit.WriteFile(t, second, "no longer a directory")
			// One of the new partitions is placed there, so the broker may reject the request.
			_, _ = kadm.NewClient(cl).CreateTopic(t.Context(), 4, 1, nil, "more")
		})
	})
}

// corruptFirstSegment changes the record that startCluster has produced.
func corruptFirstSegment(t *testing.T, dataDir string) {
	t.Helper()
	path := filepath.Join(dataDir, "orders-0", "00000000000000000000.log")
	at := strings.Index(testkit.ReadFile(t, path), "first")
	file := testkit.Must(os.OpenFile(path, os.O_WRONLY, 0))
	defer file.Close()
	testkit.Must(file.WriteAt([]byte("FIRST"), int64(at)))
}

func rollOrders(t *testing.T, c *localcluster.Cluster) {
	t.Helper()
	testkit.Must(c.Control().RollTopic(t.Context(), control.TopicName{Topic: "orders"}))
}

func TestMetrics_of_the_scrubber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		flags := map[string][]string{"data-dir": {dir}, "scrub-rate": {"1MiB"}}
		c, _ := startCluster(t, localcluster.Spec{Brokers: 3, Flags: flags})
		b := c.Broker(1)
		rollOrders(t, c)
		expectChanges(t, b, changes{"kbroker_scrub_oldest_unverified_age_seconds": rises}, func() {})

		expectChanges(t, b, changes{
			"kbroker_scrub_verified_bytes_total":        rises,
			"kbroker_scrub_last_pass_timestamp_seconds": rises,
			"kbroker_scrub_repaired_replicas_total":     becomes(1),
		}, func() {
			corruptFirstSegment(t, filepath.Join(dir, "broker-1"))
			send(t, b, http.MethodPost, "/scrub", `{"id": "test", "repair": true}`)
		})
	})
}

func TestMetrics_of_compaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		b := c.Broker(1)
		produceBytes(t, cl, 10, 100)
		rollOrders(t, c)

		expectChanges(t, b, changes{"kbroker_log_cleaner_max_dirty_ratio": becomes(1)}, func() {
			configureOrders(t, cl, "cleanup.policy=compact", "min.cleanable.dirty.ratio=1")
		})
		expectChanges(t, b, changes{
			"kbroker_log_cleaner_runs_total":                 rises,
			"kbroker_log_cleaner_read_bytes_total":           rises,
			"kbroker_log_cleaner_written_bytes_total":        rises,
			"kbroker_log_cleaner_last_run_timestamp_seconds": rises,
			"kbroker_log_cleaner_max_dirty_ratio":            falls,
		}, func() { configureOrders(t, cl, "min.cleanable.dirty.ratio=0.1") })
	})
}

func TestMetrics_of_a_corrupt_log_without_another_copy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1, Flags: map[string][]string{"data-dir": {dir}}})
		rollOrders(t, c)

		expectChanges(t, c.Broker(1), changes{
			"kbroker_log_cleaner_uncleanable_partitions": becomes(1),
			"kbroker_log_damaged_replicas":               becomes(1),
		}, func() {
			corruptFirstSegment(t, dir)
			configureOrders(t, cl, "cleanup.policy=compact")
		})
	})
}
