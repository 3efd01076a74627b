package backup

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// plan says where the restored partitions end, and what becomes of transactions. It is the same for all brokers.
type plan struct {
	// millis is the moment that is restored.
	millis int64
	// ends are the offsets below which batches are restored.
	ends map[storage.TopicPartition]int64
	// decided has, by producer id, the transactions that are committed, but may lack markers.
	decided map[int64]kmsg.TxnMetadataValue
	// revoked are markers that commit a transaction which isn't restored whole.
	revoked map[position]bool
}

// position is where a batch is.
type position struct {
	storage.TopicPartition
	offset int64
}

func (p place) name() storage.TopicPartition {
	return storage.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

func makePlan(ctx context.Context, s Store, m *Manifest, until time.Time) (*plan, error) {
	pl := &plan{millis: m.Time.UnixMilli(), ends: map[storage.TopicPartition]int64{},
		decided: map[int64]kmsg.TxnMetadataValue{}, revoked: map[position]bool{}}
	var states []*partition
	for _, p := range m.Partitions {
		if pl.ends[p.name()] = p.End; p.Topic == metadata.TransactionStateTopic {
			states = append(states, p)
		}
	}
	var mu sync.Mutex
	between := betweenCommits{}
	err := each(ctx, states, func(ctx context.Context, p *partition) error {
		decided, err := readDecisions(ctx, s, p, func(d kmsg.TxnMetadataValue) {
			mu.Lock()
			defer mu.Unlock()
			between.note(d, until.UnixMilli())
		})
		mu.Lock()
		defer mu.Unlock()
		for _, d := range decided {
			pl.decided[d.ProducerID] = d
		}
		return err
	})
	if err == nil && !until.IsZero() && until.Before(m.Time) {
		err = pl.goBack(ctx, s, m, until.UnixMilli(), between)
	}
	return pl, err
}

// readDecisions returns the transactions of a partition of __transaction_state whose last record is the decision to
// commit, by their keys. It calls found with each such decision, also with earlier ones.
func readDecisions(ctx context.Context, s Store, p *partition,
	found func(kmsg.TxnMetadataValue)) (map[string]kmsg.TxnMetadataValue, error) {
	decided := map[string]kmsg.TxnMetadataValue{}
	for _, piece := range p.Pieces {
		batches, err := piece.load(ctx, s)
		if err != nil {
			return nil, err
		}
		for _, b := range eachBatch(batches) {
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
				return nil, fmt.Errorf("%v: %w", p.place, err)
			}
		}
	}
	return decided, nil
}

// commits reports whether a transaction that is open at the end of a partition was decided to be committed.
func (pl *plan) commits(tp storage.TopicPartition, producerID int64, epoch int16) bool {
	d, ok := pl.decided[producerID]
	// In the second protocol a decision raises the epoch, and the next transaction may begin without a record.
	if !ok || d.ClientTransactionVersion >= 2 && epoch >= d.ProducerEpoch {
		return false
	}
	return slices.ContainsFunc(d.Topics, func(t kmsg.TxnMetadataValueTopic) bool {
		return t.Topic == tp.Topic && slices.Contains(t.Partitions, tp.Partition)
	})
}

// pieces returns those that are restored.
func (pl *plan) pieces(p *partition) []piece {
	if p.Topic == metadata.TransactionStateTopic {
		return nil
	}
	if i := slices.IndexFunc(p.Pieces, func(c piece) bool { return c.First >= pl.ends[p.name()] }); i >= 0 {
		return p.Pieces[:i]
	}
	return p.Pieces
}

// compactedBeyond lists the topics in which records that are left out may have replaced some that aren't.
func (pl *plan) compactedBeyond(m *Manifest) (topics []string) {
	for _, p := range m.Partitions {
		if p.Cleaned > pl.ends[p.name()] && p.Topic != metadata.TransactionStateTopic {
			topics = append(topics, p.Topic)
		}
	}
	return slices.Compact(topics)
}
