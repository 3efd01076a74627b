package backup

import (
	"os"
	"testing"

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
			store, backups := t.TempDir(), t.TempDir()
			original := proc.Start(t, tieredFlags(store)...)
			testkit.CreateTopic(t, client(t, original.Addr), "orders", 1, 1, "remote.storage.enable=true",
				"local.retention.bytes=1")
			long := client(t, original.Addr, kgo.TransactionalID("long"))
			testkit.Check(t, long.BeginTransaction())
			committed := produce(t, long, 1, 10)
			c := client(t, original.Addr, kgo.TransactionalID("short"))
			for _, end := range []kgo.TransactionEndTry{outcome, !outcome} {
				testkit.Check(t, c.BeginTransaction())
				if values := produce(t, c, 1, 10); end == kgo.TryCommit {
					committed = append(committed, values...)
				}
				callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
				testkit.Check(t, c.EndTransaction(t.Context(), end))
				callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
			}
			testkit.Check(t, long.EndTransaction(t.Context(), kgo.TryCommit))
			callHTTP(t, original, "POST", "/v1/topics/orders/roll", "{}")
			awaitLocalStart(t, original.Addr, 6)
			original.Stop()
			original.Restart(t)
			awaitDescribed(t, store, `"end":6`, `"never"`)
			original.Kill()
			testkit.Check(t, os.Remove(objectsIn(store)[1]))

			b, out := restoredFromTier(t, store, "--accept-loss")
			says(t, out, "offsets 2 to 2")
			committed = append(committed, produce(t, client(t, b.Addr), 1, 10)...)
			run(t, "backup", backups, "--http", b.HTTP)
			run(t, "backup", backups, "--http", b.HTTP) // reuses the chunks
			again := proc.New(t, tieredFlags(store)...)
			run(t, "restore", backups, "--data-dir", again.Dir)
			again.Restart(t)
			holds(t, again, committed, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		})
	}
}
