// Package deadletter writes records that a share group has rejected or could not process to the group's dead-letter
// topic (KIP-1191).
//
// A dead letter's headers state where the record was, how often it was delivered and why it failed. Its key and value
// are the record's own if the group wants that, else null. The letters of a partition all go to one partition of the
// topic.
//
// Each group has one goroutine while it has letters, so one group's broken topic holds up no other group. How many
// letters wait is bounded by how many records the group may have in flight. A letter may be written twice, if the
// broker dies before the share coordinator knows of it, and is dropped if the topic rejects it.
package deadletter

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/storage/batch"
)

// The headers of a dead letter, as in Kafka.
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
	// CopyRecords reports that letters have the records' keys and values (errors.deadletterqueue.copy.record.enable).
	CopyRecords bool
}

// Cluster is what a Writer needs of the broker. Its methods may block until ctx is canceled.
type Cluster interface {
	// Topic returns the dead-letter topic of a group, and creates it if that is allowed. The error explains why there is
	// none.
	Topic(ctx context.Context, group string) (Topic, error)
	// TopicName returns the name of a topic, or its ID if it was deleted.
	TopicName(id [16]byte) string
	// Append appends a batch to a partition, whichever broker leads it, and waits until it is committed. ErrTryAgain
	// means that this may work later.
	Append(ctx context.Context, topic string, partition int32, batch []byte) error
}

// ErrTryAgain reports that a partition can't take records at the moment.
var ErrTryAgain = errors.New("the dead-letter partition has no leader")

// Writer writes dead letters (share.DeadLetterTopics).
type Writer struct {
	ctx     context.Context
	cluster Cluster
	log     *slog.Logger
	now     func() time.Time

	mu     sync.Mutex
	groups map[string][]letters // of groups whose goroutine runs
}

// letters are dead letters that wait to be written.
type letters struct {
	share.DeadLetters
	done func()
}

// New returns a writer. It drops all letters when ctx is canceled.
func New(ctx context.Context, cluster Cluster, log *slog.Logger, now func() time.Time) *Writer {
	return &Writer{ctx: ctx, cluster: cluster, log: log, now: now, groups: map[string][]letters{}}
}

// Bury is part of share.DeadLetterTopics.
func (w *Writer) Bury(d share.DeadLetters, done func()) {
	w.mu.Lock()
	waiting, runs := w.groups[d.Group]
	w.groups[d.Group] = append(waiting, letters{d, done})
	w.mu.Unlock()
	if !runs {
		go w.run(d.Group)
	}
}

// run writes a group's letters until there are none.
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

func (w *Writer) write(group string, all []letters) {
	topic, err := w.cluster.Topic(w.ctx, group)
	if err != nil {
		w.log.Error("archiving rejected share group records without writing them to the dead-letter topic",
			"group", group, "error", err)
	}
	byPartition := map[int32][]letters{}
	for _, l := range all {
		if err != nil {
			l.done()
			continue
		}
		to := l.Partition % topic.Partitions
		byPartition[to] = append(byPartition[to], l)
	}
	for to, some := range byPartition {
		p := post{w: w, topic: topic, to: to, builder: batch.NewBuilder()}
		for _, l := range some {
			p.add(l)
		}
		p.flush()
	}
}

// post collects the letters for one partition into batches.
type post struct {
	w       *Writer
	topic   Topic
	to      int32
	builder *batch.Builder
	done    []func() // of the letters that are whole once the batch is written
}

// recordOverhead is more than a record's fields take besides its key, value and headers.
const recordOverhead = 64

func (p *post) add(l letters) {
	read := originals{ctx: p.w.ctx, log: l.Log, maxBytes: p.topic.MaxBatchBytes}
	about := p.headers(&l)
	for offset := l.First; offset <= l.Last; offset++ {
		about[offsetHeader].Value = strconv.AppendInt(nil, offset, 10)
		size := recordOverhead
		for _, h := range about {
			size += len(h.Key) + len(h.Value) + 6
		}
		var key, value []byte
		if p.topic.CopyRecords {
			if key, value = read.record(offset); batch.HeaderSize+size+len(key)+len(value) > p.topic.MaxBatchBytes {
				key, value = nil, nil // the topic couldn't take it
			}
		}
		if p.builder.Len() > 0 && p.builder.Size()+size+len(key)+len(value) > p.topic.MaxBatchBytes {
			p.flush()
		}
		p.builder.Append(p.w.now().UnixMilli(), key, value, about...)
	}
	p.done = append(p.done, l.done)
}

// offsetHeader is the place of the only header that differs from letter to letter.
const offsetHeader = 2

// headers returns the headers of the letters, with the words that Kafka's have, because applications may look for them.
func (p *post) headers(l *letters) []batch.RecordHeader {
	why := "Offset delivery count exceeded the threshold."
	if l.Rejected {
		why = "Offset rejected by client."
	}
	text := func(key, value string) batch.RecordHeader { return batch.RecordHeader{Key: key, Value: []byte(value)} }
	return []batch.RecordHeader{
		text(headerTopic, p.w.cluster.TopicName(l.Topic)), text(headerPartition, strconv.Itoa(int(l.Partition))),
		text(headerOffset, ""), text(headerGroup, l.Group),
		text(headerDeliveries, strconv.Itoa(int(l.Deliveries))), text(headerMessage, why),
	}
}

const (
	// appendTries is how often a batch is sent.
	appendTries = 5
	// appendBackoff is the time before the second try. It doubles with each.
	appendBackoff = time.Second
)

// flush writes the batch.
func (p *post) flush() {
	if p.builder.Len() > 0 {
		raw := p.builder.Build()
		var err error
		for try := range appendTries {
			err = p.w.cluster.Append(p.w.ctx, p.topic.Name, p.to, raw)
			if !errors.Is(err, ErrTryAgain) || try == appendTries-1 || p.w.ctx.Err() != nil {
				break
			}
			select {
			case <-time.After(appendBackoff << try):
			case <-p.w.ctx.Done():
			}
		}
		if err != nil {
			p.w.log.Error("failed to write to the dead-letter topic", "topic", p.topic.Name, "partition", p.to,
				"letters", p.builder.Len(), "error", err)
		}
		p.builder.Reset()
	}
	for _, done := range p.done {
		done()
	}
	p.done = nil
}
