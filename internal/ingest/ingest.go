// Package ingest is the single path by which a client's records enter a topic, whether they arrive in a Produce
// request, through the control API or as a change to the schema registry. It applies the rules that depend on the
// topic: clients cannot write to internal topics, and topics can require registered schemas. The batch itself (format,
// size, timestamps, sequence numbers) is validated by package storage, and leadership is checked by replica.Partition.
//
// The package has no state. It reads a topic's configs from the metadata image that it is given.
package ingest

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// adminClientID is the client ID that may write to internal topics (Kafka's AdminUtils).
const adminClientID = "__admin_client"

// ErrInternalTopic is the error for a write to a topic that only coordinators may write to.
var ErrInternalTopic = fmt.Errorf("clients cannot write to an internal topic: %w", kerr.InvalidTopicException)

// ErrRegistryUnavailable means that a batch could not be validated because the schema registry is unavailable. Nothing
// was written, and the client may retry.
var ErrRegistryUnavailable = fmt.Errorf("the schema registry is unavailable: %w", kerr.LeaderNotAvailable)

// SchemaValidator checks records against the schema registry (*registry.Registry).
type SchemaValidator interface {
	// Validate returns nil if all records of b satisfy the rules. If some do not, the error is a *storage.AppendError
	// that lists them.
	Validate(ctx context.Context, topic string, rules SchemaRules, b batch.Batch) error
}

// Gate decides which records a topic accepts. The zero Gate has no registry, so it rejects all writes to topics that
// require schemas.
type Gate struct {
	Schemas SchemaValidator
}

// CheckTopic returns ErrInternalTopic if the client may not write to the topic at all. The topic need not exist.
func CheckTopic(topic, clientID string) error {
	if metadata.IsInternalTopic(topic) && clientID != adminClientID {
		return ErrInternalTopic // see rule PROD-30 in kafka-rules.md
	}
	return nil
}

// Check returns nil if the client may append b to the topic. It blocks only if it has to read the schema registry.
func (g Gate) Check(ctx context.Context, img *metadata.Image, topic, clientID string, b batch.Batch) error {
	if err := CheckTopic(topic, clientID); err != nil {
		return err
	}
	rules := SchemaRulesOf(img, topic)
	switch {
	case !rules.Enabled():
		return nil
	case g.Schemas == nil:
		return ErrRegistryUnavailable
	}
	return g.Schemas.Validate(ctx, topic, rules, b)
}

// Append checks b and appends it, in the same way as a produce request with acks=all. Unlike such a request, it doesn't
// wait for the batch to be replicated. If leaderEpoch is not nil, the append fails unless that is the partition's
// leader epoch.
func (g Gate) Append(ctx context.Context, img *metadata.Image, p *replica.Partition, b batch.Batch,
	leaderEpoch *int32) (storage.AppendInfo, error) {
	if err := g.Check(ctx, img, p.Name().Topic, "", b); err != nil {
		return storage.AppendInfo{}, err
	}
	return p.Append(replica.AppendRequest{Batch: b, Acks: -1, Origin: storage.OriginClient, LeaderEpoch: leaderEpoch,
		SinglePartition: true})
}

// Record is a record that is not in a batch yet.
type Record struct {
	TimestampMillis int64
	Key, Value      []byte
	Headers         []batch.RecordHeader
}

// Upper bounds for the bytes that a record and a header take in a batch in addition to their keys and values.
const recordOverhead, headerOverhead = 64, 10

// NextBatch builds a batch from as many leading records as fit in maxBytes, and returns how many it used. It always
// uses at least one record, even if that record exceeds maxBytes.
func NextBatch(records []Record, maxBytes int) (b batch.Batch, n int, err error) {
	builder := batch.NewBuilder()
	for _, r := range records {
		if !hasSpace(builder, &r, maxBytes) {
			break
		}
		builder.Append(r.TimestampMillis, r.Key, r.Value, r.Headers...)
	}
	b, err = batch.Parse(builder.Build())
	return b, builder.Len(), err
}

// MaxBytes returns an upper bound for the bytes that the record takes in a batch.
func (r *Record) MaxBytes() int {
	size := len(r.Key) + len(r.Value) + recordOverhead
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + headerOverhead
	}
	return size
}

// hasSpace reports whether a batch can take another record. An empty batch always can.
func hasSpace(builder *batch.Builder, r *Record, maxBytes int) bool {
	return builder.Len() == 0 || builder.Size()+r.MaxBytes() <= maxBytes
}
