package backup

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTiered_a_restore_shows_the_retention_and_the_latest_record_of_each_directory(t *testing.T) {
	t.Parallel()
	original, store := stoppedWithTier(t)
	says(t, run(t, "restore", "--from-tiered-storage", store, "--data-dir", t.TempDir(), "--keep-expired"), "MiB -1 -1")
	restored, out := restoredFromTier(t, store)
	says(t, out, "RETENTION.MS RETENTION.BYTES", "MiB 604800000 -1")
	run(t, "tier", "take-over", "--http", restored.HTTP)
	restored.Stop()

	original.Restart(t) // it still uploads, but keeps its descriptions
	latest := time.Now().Add(time.Minute).UTC()
	record := &kgo.Record{Topic: "orders", Timestamp: latest}
	testkit.Check(t, client(t, original.Addr).ProduceSync(t.Context(), record).FirstErr())
	callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
	testkit.Await(t, patience, "another object", func() bool { return len(objectsIn(store)) == 5 })
	refused(t, "latest record "+latest.Format(time.RFC3339), "restore", "--from-tiered-storage", store, "--data-dir",
		t.TempDir())
}

func TestTiered_keep_expired_does_not_rely_on_a_broker_setting(t *testing.T) {
	t.Parallel()
	_, store := stoppedWithTier(t)
	restored, _ := restoredFromTier(t, store, "--keep-expired", "--set", "log.retention.ms=-1")
	says(t, run(t, "topic", "describe", "orders", "-b", restored.Addr), " retention.ms=-1")
}
