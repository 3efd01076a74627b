package chaos

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/sim/history"
	"github.com/twmb/franz-go/pkg/kgo"
)

var processStart = time.Now()

// now is the time of the history.
func now() int64 { return int64(time.Since(processStart)) }

// partitionName is a partition's name in the history.
func partitionName(topic string, partition int32) string { return fmt.Sprint(topic, "/", partition) }

// partitionNames returns the names of all partitions of a topic.
func partitionNames(topic string) (names []string) {
	for p := range int32(partitions) {
		names = append(names, partitionName(topic, p))
	}
	return names
}

// payloadSeparator follows the part of a value that makes it unique. In a copy, the original value comes next.
const payloadSeparator = "|"

func payload(value string) string {
	_, rest, _ := strings.Cut(value, payloadSeparator)
	return rest
}

// recorder collects the writes of all clients.
type recorder struct {
	mu     sync.Mutex
	writes []*history.Write
}

func (r *recorder) begin(id string, instance int) *history.Transaction {
	return &history.Transaction{Name: fmt.Sprint(id, "/", instance), ID: id, Instance: instance, Begin: now(),
		CommitRequestedAt: history.Never, End: history.Never}
}

func (r *recorder) requestCommit(t *history.Transaction) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.CommitRequestedAt = now()
}

func (r *recorder) end(t *history.Transaction, outcome history.Outcome) {
	r.mu.Lock()
	defer r.mu.Unlock()
	t.End = now()
	t.Outcome = outcome
}

// write makes the value of a record unique, and notes that the producer is about to send it.
func (r *recorder) write(producer string, record *kgo.Record) *history.Write {
	r.mu.Lock()
	defer r.mu.Unlock()
	seq := len(r.writes)
	record.Value = fmt.Appendf(nil, "%s %d%s%s", producer, seq, payloadSeparator, record.Value)
	w := &history.Write{Partition: partitionName(record.Topic, record.Partition), Value: string(record.Value),
		Producer: producer, Seq: seq, Begin: now(), End: history.Never, Offset: -1}
	r.writes = append(r.writes, w)
	return w
}

// writeIn is write for a record of a transaction.
func (r *recorder) writeIn(t *history.Transaction, record *kgo.Record) *history.Write {
	w := r.write(t.Name, record)
	w.Transaction = t
	return w
}

// acknowledge notes the response to a write. Only now does it count among the writes of its transaction: a client
// continues a transaction after a record has failed, and then aborts it.
func (r *recorder) acknowledge(w *history.Write, offset int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	w.Acked(now(), offset)
	if t := w.Transaction; t != nil {
		t.Writes = append(t.Writes, w)
	}
}

type producer interface {
	Produce(context.Context, *kgo.Record, func(*kgo.Record, error))
}

// produce sends a record of a transaction. failed is called if it isn't acknowledged.
func (r *recorder) produce(ctx context.Context, cl producer, t *history.Transaction, record *kgo.Record,
	failed func(error)) {
	w := r.writeIn(t, record)
	cl.Produce(ctx, record, func(record *kgo.Record, err error) {
		if err != nil {
			failed(err)
			return
		}
		r.acknowledge(w, record.Offset)
	})
}
