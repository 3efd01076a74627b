package broker

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/internal/txncoord"
)

// The first released version needs a state record for each open transaction, even after a kill.
func TestCoordinators_on_disk_every_step_of_a_transaction_has_its_record(t *testing.T) {
	b, _ := started(t, map[string]string{"data-dir": t.TempDir(), "topic": "t:1",
		"kafka:transaction.state.log.num.partitions": "1"})
	cl, ctx := testkit.ClientOf(t, b.Addrs()[0], kgo.TransactionalID("id"), kgo.DefaultProduceTopic("t")),
		testkit.Within(t, time.Minute)
	testkit.Check(t, errors.Join(cl.BeginTransaction(), cl.ProduceSync(ctx, &kgo.Record{}).FirstErr(),
		cl.EndTransaction(ctx, kgo.TryCommit), cl.BeginTransaction(),
		cl.ProduceSync(ctx, &kgo.Record{}).FirstErr()))
	p, err := b.current.Load().node.Partition(txncoord.StateTopic, 0)
	testkit.Check(t, err)
	if records := p.LogEndOffset(); records != 5 { // Empty, Ongoing, PrepareCommit, CompleteCommit, Ongoing
		t.Errorf("%d records", records)
	}
}
