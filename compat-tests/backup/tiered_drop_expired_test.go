package backup

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func setRetention(t *testing.T, b *proc.Broker, millis string) {
	t.Helper()
	run(t, "kafka-configs", "--bootstrap-server", b.Addr, "--alter", "--topic", "orders", "--add-config",
		"retention.ms="+millis)
}

func awaitNoObjects(t *testing.T, store string) {
	t.Helper()
	testkit.Await(t, patience, "the deletion of all objects", func() bool { return len(objectsIn(store)) == 0 })
}

// stoppedWithTier returns a stopped broker whose store has four objects.
func stoppedWithTier(t *testing.T) (b *proc.Broker, store string) {
	store = t.TempDir()
	b = proc.Start(t, tieredFlags(store)...)
	fillTier(t, b.Addr, 1)
	awaitDescribed(t, store, `"end":4`, `"never"`)
	b.Stop()
	return b, store
}

// rollBackRaisedRetention runs a stopped broker with unlimited retention, and then starts its earlier state.
func rollBackRaisedRetention(t *testing.T, b *proc.Broker, store string) *proc.Broker {
	rolledBack := proc.New(t, tieredFlags(store)...)
	testkit.Check(t, os.CopyFS(rolledBack.Dir, os.DirFS(b.Dir)))
	b.Restart(t)
	setRetention(t, b, "-1")
	awaitDescribed(t, store, `"retention.ms":"-1"`, `"never"`)
	b.Stop()
	rolledBack.Restart(t)
	return rolledBack
}

func TestTiered_a_take_over_deletes_objects_at_once_only_with_drop_expired(t *testing.T) {
	t.Parallel()
	for name, remove := range map[string]func(*testing.T, *proc.Broker){
		"expired records": func(t *testing.T, b *proc.Broker) {
			setRetention(t, b, "1")
			callHTTP(t, b, "POST", "/v1/clock", `{"advance": "1s"}`)
		},
		"a deleted topic": func(t *testing.T, b *proc.Broker) { run(t, "topic", "delete", "orders", "--broker", b.Addr) },
	} {
		t.Run(name, func(t *testing.T) {
			_, store := stoppedWithTier(t)
			b, _ := restoredFromTier(t, store)
			run(t, "tier", "check", "--http", b.HTTP)
			remove(t, b)
			refused(t, "orders-0: a deletion in this cluster covers 4 objects among offsets 0 to 3", "tier",
				"take-over", "--http", b.HTTP)
			if marks := testkit.Must(filepath.Glob(store + "/*/claims/owner-*")); len(marks) > 0 || len(objectsIn(store)) != 4 {
				t.Fatalf("the store has the marks %v and the objects %v", marks, objectsIn(store))
			}
			run(t, "tier", "take-over", "--drop-expired", "--http", b.HTTP)
			awaitNoObjects(t, store)
		})
	}
}

func TestTiered_a_take_over_notices_a_longer_retention_that_was_rolled_back(t *testing.T) {
	t.Parallel()
	_, store := stoppedWithTier(t)
	b := proc.New(t, tieredFlags(store)...)
	run(t, "restore", "--from-tiered-storage", store, "--data-dir", b.Dir)
	b = rollBackRaisedRetention(t, b, store)
	refused(t, "retention.ms=-1, which retains more", "tier", "take-over", "--http", b.HTTP)
	setRetention(t, b, "-1")
	run(t, "tier", "take-over", "--http", b.HTTP)
}

func TestTiered_discarding_shortens_a_retention_only_with_drop_expired(t *testing.T) {
	t.Parallel()
	b, store := stoppedWithTier(t)
	b = rollBackRaisedRetention(t, b, store)
	refused(t, "retention.ms=-1, which retains more", "tier", "discard", "--http", b.HTTP)
	setRetention(t, b, "1")
	refused(t, "would delete offsets 0 to", "tier", "discard", "--http", b.HTTP)
	run(t, "tier", "discard", "--drop-expired", "--http", b.HTTP)
	awaitNoObjects(t, store)
}

func TestTiered_reattaching_deletes_objects_at_once_only_with_drop_expired(t *testing.T) {
	t.Parallel()
	b, store := stoppedWithTier(t)
	b = rollBackRaisedRetention(t, b, store)
	run(t, "topic", "delete", "orders", "--broker", b.Addr)
	refused(t, "covers 4 objects among offsets 0 to 3", "tier", "reattach", "--http", b.HTTP)
	run(t, "tier", "reattach", "--drop-expired", "--http", b.HTTP)
	awaitNoObjects(t, store)
}

func TestTiered_discarding_spares_a_restored_topic_that_was_deleted_after_the_rollback(t *testing.T) {
	t.Parallel()
	b, store := stoppedWithTier(t)
	b = rollBackRaisedRetention(t, b, store)
	run(t, "topic", "delete", "orders", "--broker", b.Addr)
	restoredFromTier(t, store)
	awaitDescribed(t, store, `"Origin"`, `"never"`)
	refused(t, "Delete its topic orders first", "tier", "discard", "--http", b.HTTP)
}
