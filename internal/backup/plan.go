package backup

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// plan describes what a restore writes: where the partitions end, and what becomes of transactions. It is the same for
// all brokers.
type plan struct {
	store objectstore.Store
	env   environment
	// partitions are those that are restored. They are copies, which may have chunks of an earlier backup.
	partitions []*partition
	// millis is the time that is restored.
	millis int64
	// ends are the offsets below which batches are restored.
	ends map[storage.TopicPartition]int64
	// decided has, by producer ID, the transactions that are committed but may be missing markers.
	decided map[int64]kmsg.TxnMetadataValue
	// revoked are the commit markers of transactions that aren't restored completely.
	revoked map[position]bool
	// joins has the partitions that start with chunks of an earlier backup.
	joins map[storage.TopicPartition]*join
}

// position locates a batch.
type position struct {
	storage.TopicPartition
	offset int64
}

// newPlan returns the plan that restores partitions as they were at the backup's consistent point. It calls found
// with each decision to commit that __transaction_state still has.
func newPlan(ctx context.Context, s objectstore.Store, env environment, partitions []*partition, millis int64,
	found func(kmsg.TxnMetadataValue)) (*plan, error) {
	pl := &plan{store: s, env: env, millis: millis, ends: map[storage.TopicPartition]int64{},
		decided: map[int64]kmsg.TxnMetadataValue{}, joins: map[storage.TopicPartition]*join{}}
	var coordinators []*partition
	for _, p := range partitions {
		pl.partitions = append(pl.partitions, new(*p))
		pl.ends[p.TopicPartition()] = p.End
		if p.Topic == metadata.TransactionStateTopic {
			coordinators = append(coordinators, p)
		}
	}
	var mu sync.Mutex
	err := forEach(ctx, env, Workers, coordinators, func(ctx context.Context, p *partition) error {
		decided, err := pl.readDecisions(ctx, p, func(d kmsg.TxnMetadataValue) {
			mu.Lock()
			defer mu.Unlock()
			found(d)
		})
		mu.Lock()
		defer mu.Unlock()
		for _, d := range decided {
			pl.decided[d.ProducerID] = d
		}
		return err
	})
	return pl, err
}

// batches ranges over the batches of chunks. If one can't be read, it stops and sets *err.
func (pl *plan) batches(ctx context.Context, chunks []chunk, err *error) iter.Seq2[batch.Header, []byte] {
	return func(yield func(batch.Header, []byte) bool) {
		for _, c := range chunks {
			batches, loadErr := c.load(ctx, pl.store)
			if loadErr != nil {
				*err = loadErr
				return
			}
			for h, b := range eachBatch(batches) {
				if !yield(h, b) {
					return
				}
			}
		}
	}
}

// readDecisions returns the transactions in a partition of __transaction_state whose last record is the decision to
// commit, by key. It calls found with each such decision, including earlier ones.
func (pl *plan) readDecisions(ctx context.Context, p *partition,
	found func(kmsg.TxnMetadataValue)) (decided map[string]kmsg.TxnMetadataValue, err error) {
	decided = map[string]kmsg.TxnMetadataValue{}
	for _, b := range pl.batches(ctx, p.Chunks, &err) {
		err := batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
			v := kmsg.NewTxnMetadataValue()
			if r.Value != nil && v.ReadFrom(r.Value) == nil && v.State == kmsg.TransactionStatePrepareCommit {
				decided[string(r.Key)] = v
				found(v)
			} else {
				delete(decided, string(r.Key))
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("%v: %w", p, err)
		}
	}
	return decided, err
}

// commits reports whether a transaction that is open at the end of a partition was decided to be committed.
func (pl *plan) commits(tp storage.TopicPartition, producerID int64, epoch int16) bool {
	d, ok := pl.decided[producerID]
	// With transaction version 2, a decision bumps the epoch, and the next transaction may begin without a record.
	if !ok || d.ClientTransactionVersion >= 2 && epoch >= d.ProducerEpoch {
		return false
	}
	return slices.ContainsFunc(d.Topics, func(t kmsg.TxnMetadataValueTopic) bool {
		return t.Topic == tp.Topic && slices.Contains(t.Partitions, tp.Partition)
	})
}

// chunks returns those of a partition that are restored.
func (pl *plan) chunks(p *partition) []chunk {
	if p.Topic == metadata.TransactionStateTopic {
		return nil
	}
	if i := slices.IndexFunc(p.Chunks, func(c chunk) bool { return c.First >= pl.ends[p.TopicPartition()] }); i >= 0 {
		return p.Chunks[:i]
	}
	return p.Chunks
}
