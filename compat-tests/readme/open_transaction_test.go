package readme

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestProcedure_ending_an_open_transaction_discards_all_of_it_and_nothing_else(t *testing.T) {
	t.Parallel()
	b := proc.Start(t, "--topic", "payments:1", "--topic", "receipts:1")
	o := newOperator(t, b)
	producer := testkit.ClientOf(t, b.Addr, kgo.TransactionalID("checkout-1"), kgo.TransactionTimeout(15*time.Minute))
	testkit.Transact(t, producer, kgo.TryCommit, &kgo.Record{Topic: "payments", Value: []byte("earlier")})
	testkit.Check(t, producer.BeginTransaction())
	testkit.Produce(t, producer, &kgo.Record{Topic: "payments", Value: []byte("open")},
		&kgo.Record{Topic: "receipts", Value: []byte("open")})
	o.run("kbroker produce payments other")
	o.run("kbroker kafka-consumer-groups --bootstrap-server localhost:9092 --group ledger --topic payments " +
		"--reset-offsets --to-offset 2 --execute")
	mentionsTransaction := func() bool {
		out := testkit.Must(o.command(b, "kbroker group describe ledger").CombinedOutput())
		return bytes.Contains(out, []byte("open transaction"))
	}
	testkit.Eventually(t, time.Minute, func() error {
		if !mentionsTransaction() {
			return errors.New("group describe doesn't mention the open transaction")
		}
		return nil
	})

	o.follow(b, procedure(t, "groups-and-transactions.md", "Ending an open transaction")...)
	expect.Equal(t, "group describe mentions the aborted transaction", mentionsTransaction(), false)
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
		t.Error("the producer's commit succeeded, want it to be fenced")
	}
	for arguments, want := range map[string]string{
		"payments --isolation-level read_committed": "earlier\nother\n",
		"receipts --isolation-level read_committed": "",
		"payments": "earlier\nopen\nother\n",
	} {
		got := testkit.Must(o.command(b, "kbroker consume "+arguments).Output())
		expect.Equal(t, "output of consume "+arguments, string(got), want)
	}
}
