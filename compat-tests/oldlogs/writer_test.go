package oldlogs

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// mode is the kind of a producer, as the drivers name it.
type mode string

const (
	plain         mode = "plain"
	idempotent    mode = "idempotent"
	transactional mode = "transactional"
)

// writer writes the history of a log, with exact batch boundaries, and adds the records to the model.
type writer struct {
	log       *topicLog
	mode      mode
	client    *kgo.Client
	unbatched atomic.Int64
}

func (l *topicLog) newWriter(m mode, codec kgo.CompressionCodec) *writer {
	w := &writer{log: l, mode: m}
	opts := []kgo.Opt{kgo.DefaultProduceTopic(l.topic), kgo.ProducerBatchCompression(codec), kgo.ManualFlushing(),
		kgo.WithHooks(w), kgo.MetadataMinAge(50 * time.Millisecond)}
	if m == plain {
		opts = append(opts, kgo.DisableIdempotentWrite())
	}
	if m == transactional {
		opts = append(opts, kgo.TransactionalID(uniqueName("writer")), kgo.TransactionTimeout(4*timeout))
	}
	w.client = testkit.ClientOf(l.t, l.site.addrs[0], opts...)

	// This waits for a new broker's coordinator, for which some clients have too few retries.
	testkit.Eventually(l.t, timeout, func() error {
		_, _, err := w.client.ProducerID(l.t.Context())
		return err
	})
	return w
}

func (w *writer) OnProduceRecordPartitioned(*kgo.Record, int32) { w.unbatched.Add(-1) }

// write writes one batch.
func (w *writer) write(records ...*kgo.Record) {
	t := w.log.t
	ctx := testkit.Within(t, timeout)
	result := kgo.AbortingFirstErrPromise(w.client)
	w.unbatched.Add(int64(len(records)))
	for _, r := range records {
		w.client.Produce(ctx, r, result.Promise())
	}
	testkit.Await(t, timeout, "the topic's metadata", func() bool { return w.unbatched.Load() <= 0 })
	testkit.Check(t, w.client.Flush(ctx))
	testkit.Check(t, result.Err())

	for _, r := range records {
		w.log.records = append(w.log.records, record{offset: r.Offset, key: string(r.Key), value: string(r.Value)})
	}
}

// commit writes batches. A transactional writer puts them into one transaction.
func (w *writer) commit(batches ...[]*kgo.Record) { w.transact(kgo.TryCommit, batches) }

// abort writes batches in a transaction that it aborts. A writer without transactions writes nothing.
func (w *writer) abort(batches ...[]*kgo.Record) {
	if w.mode != transactional {
		return
	}
	first := len(w.log.records)
	w.transact(kgo.TryAbort, batches)
	w.log.markAborted(first)
}

func (w *writer) transact(outcome kgo.TransactionEndTry, batches [][]*kgo.Record) {
	if w.mode == transactional {
		testkit.Check(w.log.t, w.client.BeginTransaction())
	}
	for _, b := range batches {
		w.write(b...)
	}
	if w.mode == transactional {
		w.end(outcome)
	}
}

// end ends the transaction, and waits for its marker, so that offsets are the same in each run.
func (w *writer) end(outcome kgo.TransactionEndTry) {
	l := w.log
	testkit.Check(l.t, w.client.EndTransaction(testkit.Within(l.t, timeout), outcome))
	testkit.Eventually(l.t, timeout, func() error {
		_, err := l.scan(l.lastOffset())
		return err
	})
}

// batch returns a record for each key. The values are compressible, or franz-go wouldn't use its codec.
func batch(keys ...string) (records []*kgo.Record) {
	for _, key := range keys {
		records = append(records, kgo.KeyStringRecord(key, key+strings.Repeat("v", 40)))
	}
	return records
}

// updates returns n batches with the same four keys.
func updates(n int) (batches [][]*kgo.Record) {
	for range n {
		batches = append(batches, batch("k0", "k1", "k2", "k3"))
	}
	return batches
}

// fullSegment returns a record that leaves no space for another batch in its segment.
func fullSegment(key string) *kgo.Record {
	return kgo.KeyStringRecord(key, strings.Repeat("v", segmentBytes-100))
}

func tombstone(key string) *kgo.Record { return &kgo.Record{Key: []byte(key)} }

func oldKey(i int) string { return fmt.Sprint("old", i) }
