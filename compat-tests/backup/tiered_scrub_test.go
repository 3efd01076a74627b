package backup

import (
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTiered_accepting_the_loss_of_a_marker_leaves_no_transaction_open(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	b := proc.Start(t, tieredFlags(store)...)
	testkit.CreateTopic(t, client(t, b.Addr), "orders", 1, 1, "remote.storage.enable=true", "local.retention.bytes=1")
	c := client(t, b.Addr, kgo.TransactionalID("commits"))
	testkit.Check(t, c.BeginTransaction())
	values := produce(t, c, 1, 10)
	callHTTP(t, b, "POST", "/v1/topics/orders/roll", "{}")
	testkit.Check(t, c.EndTransaction(t.Context(), kgo.TryCommit))
	awaitLocalStart(t, b.Addr, 1)
	b.Stop()
	testkit.Check(t, os.Remove(b.Dir+"/orders-0/00000000000000000001.log"))
	b.Restart(t)

	out := run(t, "cluster", "scrub", "--accept-loss", "orders-0", "--http", b.HTTP)
	says(t, out, "offsets 1..1", "Every local log is intact", "kbroker tier check")
	values = append(values, produce(t, uncompressed(t, b), 2, 600<<10)...)
	testkit.Await(t, patience, "the next upload", func() bool { return len(objectsIn(store)) > 1 })
	holds(t, b, values, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}
