package backup

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTiered_a_restore_judges_expiry_by_a_retention_raised_after_the_backup(t *testing.T) {
	t.Parallel()
	store, backups := t.TempDir(), t.TempDir()
	b := proc.Start(t, tieredFlags(store)...)
	c := client(t, b.Addr)
	testkit.CreateTopic(t, c, "orders", 1, 1, "remote.storage.enable=true", "retention.ms=-1")
	// The recent record keeps the old one's segment from expiring.
	for _, age := range []time.Duration{3 * time.Hour, 0} {
		record := &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-age)}
		testkit.Check(t, c.ProduceSync(t.Context(), record).FirstErr())
	}
	retain := func(millis string) {
		run(t, "kafka-configs", "--bootstrap-server", b.Addr, "--alter", "--topic", "orders", "--add-config",
			"retention.ms="+millis)
		awaitDescribed(t, store, `"`+millis+`"`, `"never"`)
	}
	retain("3600000")
	run(t, "backup", backups, "--http", b.HTTP)
	retain("7200000")
	refused(t, "older than retention.ms=7200000", "restore", backups, "--from-tiered-storage", store, "--data-dir",
		t.TempDir())
	retain("86400000")
	b.Stop()
	restored, _ := restoredFromTier(t, store, backups)
	says(t, run(t, "topic", "describe", "orders", "--broker", restored.Addr), "retention.ms=86400000")
}
