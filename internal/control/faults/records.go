package faults

import (
	"bytes"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxBatchBytes limits the decompressed size of the batches that rules inspect. A larger batch matches no rule.
const maxBatchBytes = 64 << 20

// selectsByRecord reports whether the rule selects by record contents.
func (r *Rule) selectsByRecord() bool {
	return r.Key != nil || r.Value != nil || r.Contains != "" || len(r.Headers) > 0
}

func (r *Rule) matchesRecord(rec *batch.Record) bool {
	switch {
	case r.Key != nil && !r.Key.Matches(rec.Key),
		r.Value != nil && !r.Value.Matches(rec.Value),
		!bytes.Contains(rec.Value, []byte(r.Contains)):
		return false
	}
	return !slices.ContainsFunc(r.Headers, func(wanted record.Header) bool {
		return !slices.ContainsFunc(rec.Headers, func(h batch.RecordHeader) bool {
			return h.Key == wanted.Key && (wanted.Value == nil || wanted.Value.Matches(h.Value))
		})
	})
}

// partition names a partition of a request.
type partition struct {
	topic  string
	number int32
}

var errFound = errors.New("a record matches")

// narrowed returns the rule as it applies to one request. If the rule selects by record contents, the result covers
// only the partitions whose batch has a matching record.
func (c *checkedRule) narrowed(q *request) *checkedRule {
	produce, ok := q.body.(*kmsg.ProduceRequest)
	if !ok || !c.selectsByRecord() {
		return c
	}
	n := *c
	n.only = map[partition]bool{}
	for _, t := range produce.Topics {
		name := withTopicName(message.Row{Topic: t.Topic, TopicID: t.TopicID}, q.topics).Topic
		for _, p := range t.Partitions {
			if !c.matchesRow(message.Row{Topic: name, Partition: p.Partition, TransactionalID: c.TransactionalID}) {
				continue
			}
			if _, err := batch.Parse(p.Records); err != nil { // the handler will reject the malformed batch
				continue
			}
			err := batch.EachRecord(p.Records, maxBatchBytes, func(_ int, r batch.Record) error {
				if c.matchesRecord(&r) {
					return errFound
				}
				return nil
			})
			if errors.Is(err, errFound) {
				n.only[partition{name, p.Partition}] = true
			}
		}
	}
	return &n
}
