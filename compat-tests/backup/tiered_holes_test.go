package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The hole has one offset, and two transactions are open at it. The producer's next transaction has the other outcome.
func TestTiered_a_backup_keeps_an_outcome_whose_marker_is_lost(t *testing.T) {
	t.Parallel()
	for name, outcome := range map[string]kgo.TransactionEndTry{"commit": kgo.TryCommit, "abort": kgo.TryAbort} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, backups, beforeHole := t.TempDir(), t.TempDir(), t.TempDir()
			original := proc.Start(t, tieredFlags(store)...)
			testkit.CreateTopic(t, client(t, original.Addr), "orders", 1, 1, "remote.storage.enable=true")
			long := client(t, original.Addr, kgo.TransactionalID("long"))
			testkit.Check(t, long.BeginTransaction())
			committed := produce(t, long, 1, 10)
			c := client(t, original.Addr, kgo.TransactionalID("short"))
			for _, end := range []kgo.TransactionEndTry{outcome, !outcome} {
				testkit.Check(t, c.BeginTransaction())
				if values := produce(t, c, 1, 10); end == kgo.TryCommit {
					committed = append(committed, values...)
				}
				if end == outcome {
					run(t, "backup", beforeHole, "--http", original.HTTP)
				}
				callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
				testkit.Check(t, c.EndTransaction(t.Context(), end))
				callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
			}
			testkit.Check(t, long.EndTransaction(t.Context(), kgo.TryCommit))
			callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
			// This also rolls the active segment, so setting it earlier would change the objects' offsets.
			run(t, "kafka-configs", "--bootstrap-server", original.Addr, "--alter", "--topic", "orders", "--add-config",
				"local.retention.bytes=0")
			awaitLocalStart(t, original.Addr, 6)
			original.Stop()
			original.Restart(t)
			awaitDescribed(t, store, `"end":6`, `"never"`)
			// The config can be described later than the end, and the restored broker needs it for its local retention.
			awaitDescribed(t, store, `"local.retention.bytes":"0"`, `"never"`)
			original.Kill()
			testkit.Check(t, os.Remove(testkit.Must(filepath.Glob(store + "/*/*/0/*02-3-*.segment"))[0]))

			b, out := restoredFromTier(t, store, "--accept-loss")
			says(t, out, "offsets 2 to 2")
			committed = append(committed, produce(t, client(t, b.Addr), 1, 10)...)
			callHTTP(t, b, "POST", "/v1/topics/orders/roll", "{}")
			awaitLocalStart(t, b.Addr, 7)
			run(t, "backup", backups, "--http", b.HTTP)
			run(t, "backup", backups, "--http", b.HTTP) // reuses the chunks
			again := proc.New(t, tieredFlags(t.TempDir())...)
			run(t, "restore", backups, "--data-dir", again.Dir)
			again.Restart(t)
			holds(t, again, committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))

			// Only the earlier backup has offset 0 now, so the objects behind the hole are appended to it.
			var before kadm.Offsets
			before.AddOffset("orders", 0, 1, -1)
			testkit.Must(kadm.NewClient(client(t, b.Addr)).DeleteRecords(t.Context(), before))
			awaitDescribed(t, store, `"start":1`, `"never"`)
			b.Kill()
			latest := testkit.Must(filepath.Glob(store + "/*/*/0/*06-7-*.segment"))[0]
			merged, _ := restoredFromTier(t, store, beforeHole, "--tiered-directory",
				filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(latest)))))
			holds(t, merged, committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		})
	}
}

func TestTiered_a_backup_saves_the_records_before_a_local_hole(t *testing.T) {
	t.Parallel()
	b, _ := stoppedWithTier(t)
	testkit.Check(t, os.Truncate(filepath.Join(b.Dir, "orders-0", "00000000000000000004.log"), 0))
	b.Restart(t)
	says(t, run(t, "backup", t.TempDir(), "--accept-loss", "--http", b.HTTP), "the copy lacks offset 4,")

	testkit.Await(t, patience, "the loss", func() bool { return strings.Contains(b.Output(), "records are lost") })
	refused(t, "--accept-loss", "backup", t.TempDir(), "--http", b.HTTP)
	says(t, run(t, "backup", t.TempDir(), "--accept-loss", "--http", b.HTTP), "the copy lacks offset 4,")

	run(t, "cluster", "scrub", "--accept-loss", "orders-0", "--http", b.HTTP)
	run(t, "backup", t.TempDir(), "--http", b.HTTP)
}
