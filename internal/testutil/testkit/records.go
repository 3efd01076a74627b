package testkit

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// clientTimeout is the timeout of each client operation in this package.
const clientTimeout = time.Minute

// Produce writes records, and waits until all are acknowledged.
func Produce(t testing.TB, cl *kgo.Client, records ...*kgo.Record) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), clientTimeout) // not Within: leak tests call this often
	defer cancel()
	if len(records) > 1 {
		// Records for a second broker would wait for the ID at a mutex, which stops the clock of a synctest bubble.
		_, _, _ = cl.ProducerID(ctx) // ProduceSync retries a failure, or reports it
	}
	Check(t, cl.ProduceSync(ctx, records...).FirstErr())
}

// Transact is like Produce, in a transaction of its own.
func Transact(t testing.TB, cl *kgo.Client, end kgo.TransactionEndTry, records ...*kgo.Record) {
	t.Helper()
	Check(t, cl.BeginTransaction())
	Produce(t, cl, records...)
	Check(t, cl.EndTransaction(Within(t, clientTimeout), end))
}

// Poll returns the values of at least the next n records. A fetch error fails the test.
func Poll(t testing.TB, cl *kgo.Client, n int) (values []string) {
	t.Helper()
	for ctx := Within(t, clientTimeout); len(values) < n; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d of %d records: %v", len(values), n, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// Offsets returns a topic's offsets by partition. list is a method such as kadm's ListEndOffsets.
func Offsets(t testing.TB, list func(context.Context, ...string) (kadm.ListedOffsets, error),
	topic string) map[int32]int64 {
	t.Helper()
	listed, err := list(Within(t, clientTimeout), topic)
	Check(t, err)
	return ByPartition(listed)
}
