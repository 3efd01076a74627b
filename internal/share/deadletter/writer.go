// Package deadletter writes records that a share group has rejected or failed to process to the group's dead-letter
// topic (KIP-1191).
//
// The headers of a dead-letter record give the original record's position, its delivery count and the cause of the
// failure. The key and value are copied from the original if the group is configured to do so, and are otherwise null.
// All dead-letter records from one partition go to the same partition of the dead-letter topic.
//
// Each group with pending records has its own goroutine, so a problem with one group's topic doesn't block other
// groups. The number of pending records is bounded by the group's in-flight record limit. A dead-letter record may be
// written twice if the broker crashes before the share coordinator has persisted that the original is archived. If the
// dead-letter topic rejects a record, that record is dropped.
package deadletter

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/storage/batch"
)

// The headers of a dead-letter record, as in Kafka.
const (
	headerTopic      = "__dlq.errors.topic"
	headerPartition  = "__dlq.errors.partition"
	headerOffset     = "__dlq.errors.offset"
	headerGroup      = "__dlq.errors.group"
	headerDeliveries = "__dlq.errors.delivery.count"
	headerMessage    = "__dlq.errors.message"
)

// Topic is a group's dead-letter topic.
type Topic struct {
	Name       string
	Partitions int32
	// MaxBatchBytes is the topic's max.message.bytes.
	MaxBatchBytes int
	// CopyRecords is set if the original keys and values are copied (errors.deadletterqueue.copy.record.enable).
	CopyRecords bool
}

// Cluster is the Writer's interface to the broker. Its methods may block until ctx is canceled.
type Cluster interface {
	// Topic returns the dead-letter topic of a group, and creates the topic if it is missing and auto-creation is allowed.
	// It returns an error if the group has no usable dead-letter topic.
	Topic(ctx context.Context, group string) (Topic, error)
	// TopicName returns the name of a topic. For a deleted topic, it returns the topic ID as a string.
	TopicName(id [16]byte) string
	// Append appends a batch to a partition, whichever broker leads it, and waits until it is committed. ErrTryAgain means
	// that the append can be retried.
	Append(ctx context.Context, topic string, partition int32, batch []byte) error
}

// ErrTryAgain means that a partition is temporarily unable to accept records.
var ErrTryAgain = errors.New("the partition of the dead-letter topic has no leader")

// Writer writes dead-letter records. It implements share.DeadLetterTopics.
type Writer struct {
	ctx     context.Context
	cluster Cluster
	log     *slog.Logger
	now     func() time.Time

	mu     sync.Mutex
	groups map[string][]pendingRange // pending records of the groups that have a running goroutine
}

// pendingRange is a range of records waiting to be written to the dead-letter topic.
type pendingRange struct {
	share.DeadLetters
	done func()
}

// New returns a writer. It drops all pending records when ctx is canceled.
func New(ctx context.Context, cluster Cluster, log *slog.Logger, now func() time.Time) *Writer {
	return &Writer{ctx: ctx, cluster: cluster, log: log, now: now, groups: map[string][]pendingRange{}}
}

// Write implements share.DeadLetterTopics.
func (w *Writer) Write(d share.DeadLetters, done func()) {
	w.mu.Lock()
	waiting, runs := w.groups[d.Group]
	w.groups[d.Group] = append(waiting, pendingRange{d, done})
	w.mu.Unlock()
	if !runs {
		go w.run(d.Group)
	}
}

// run writes a group's pending records until none are left.
func (w *Writer) run(group string) {
	for {
		w.mu.Lock()
		all := w.groups[group]
		if len(all) == 0 {
			delete(w.groups, group)
			w.mu.Unlock()
			return
		}
		w.groups[group] = nil
		w.mu.Unlock()
		w.write(group, all)
	}
}

func (w *Writer) write(group string, all []pendingRange) {
	topic, err := w.cluster.Topic(w.ctx, group)
	if err != nil {
		w.log.Error("dead-letter topic is unavailable; archiving the share group's failed records without writing "+
			"them to it", "group", group, "error", err)
	}
	byPartition := map[int32][]pendingRange{}
	for _, l := range all {
		if err != nil {
			l.done()
			continue
		}
		to := l.Partition % topic.Partitions
		byPartition[to] = append(byPartition[to], l)
	}
	for to, some := range byPartition {
		p := batchWriter{w: w, topic: topic, to: to, builder: batch.NewBuilder()}
		for _, l := range some {
			p.add(l)
		}
		p.flush()
	}
}

// batchWriter collects the dead-letter records for one partition into batches.
type batchWriter struct {
	w       *Writer
	topic   Topic
	to      int32
	builder *batch.Builder
	done    []func() // callbacks of the ranges that this batch completes
}

// recordOverhead is an upper bound for a record's size without its key, value and headers.
const recordOverhead = 64

func (p *batchWriter) add(l pendingRange) {
	read := originals{ctx: p.w.ctx, log: l.Log, maxBytes: p.topic.MaxBatchBytes}
	headers := p.headers(&l)
	for offset := l.First; offset <= l.Last; offset++ {
		headers[offsetHeader].Value = strconv.AppendInt(nil, offset, 10)
		size := recordOverhead
		for _, h := range headers {
			size += len(h.Key) + len(h.Value) + 6
		}
		var key, value []byte
		if p.topic.CopyRecords {
			if key, value = read.record(offset); batch.HeaderSize+size+len(key)+len(value) > p.topic.MaxBatchBytes {
				key, value = nil, nil // the record would be too large for the topic, so write only its headers
			}
		}
		if p.builder.Len() > 0 && p.builder.Size()+size+len(key)+len(value) > p.topic.MaxBatchBytes {
			p.flush()
		}
		p.builder.Append(p.w.now().UnixMilli(), key, value, headers...)
	}
	p.done = append(p.done, l.done)
}

// offsetHeader is the index of the only header that differs between the records of a range.
const offsetHeader = 2

// headers returns the headers for a range of records. The texts match Kafka's, because applications may depend on them.
func (p *batchWriter) headers(l *pendingRange) []batch.RecordHeader {
	reason := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		reason = "Offset rejected by client."
	}
	text := func(key, value string) batch.RecordHeader { return batch.RecordHeader{Key: key, Value: []byte(value)} }
	return []batch.RecordHeader{
		text(headerTopic, p.w.cluster.TopicName(l.Topic)), text(headerPartition, strconv.Itoa(int(l.Partition))),
		text(headerOffset, ""), text(headerGroup, l.Group),
		text(headerDeliveries, strconv.Itoa(int(l.Deliveries))), text(headerMessage, reason),
	}
}

const (
	// appendAttempts is the maximum number of attempts to append a batch.
	appendAttempts = 5
	// appendBackoff is the initial retry backoff, which doubles with each retry.
	appendBackoff = time.Second
)

// flush writes the batch.
func (p *batchWriter) flush() {
	if p.builder.Len() > 0 {
		raw := p.builder.Build()
		var err error
		for try := range appendAttempts {
			err = p.w.cluster.Append(p.w.ctx, p.topic.Name, p.to, raw)
			if !errors.Is(err, ErrTryAgain) || try == appendAttempts-1 || p.w.ctx.Err() != nil {
				break
			}
			wake.Sleep(p.w.ctx, appendBackoff<<try)
		}
		if err != nil {
			p.w.log.Error("failed to write to the dead-letter topic", "topic", p.topic.Name, "partition", p.to,
				"records", p.builder.Len(), "error", err)
		}
		p.builder.Reset()
	}
	for _, done := range p.done {
		done()
	}
	p.done = nil
}
