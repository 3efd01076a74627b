package backup

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// plan describes what a restore writes: the end offset of each partition, and the outcome of each transaction. It is
// the same for all brokers.
type plan struct {
	// partitions are the partitions to restore. They are copies of the manifest's entries, and may include chunks of an
	// earlier backup.
	partitions []*partition
	// omitted are the backup's topics that aren't restored.
	omitted map[string]bool
	// millis is the point in time that is restored.
	millis int64
	// ends are the offsets below which batches are restored.
	ends map[storage.TopicPartition]int64
	// decided holds, by producer ID, the transactions in state PrepareCommit. They are committed, but the backup may not
	// contain all of their markers.
	decided map[int64]kmsg.TxnMetadataValue
	// committedLater holds the producers whose transaction is open at the end of a partition, and was committed according
	// to tiered storage.
	committedLater map[storage.TopicPartition][]int64
	// revoked holds the positions of the commit markers that are restored as abort markers, because part of their
	// transaction is after the target time of the restore.
	revoked map[position]bool
	// joins holds the partitions that start with chunks of an earlier backup.
	joins map[storage.TopicPartition]*join
	// merges holds the partitions that continue with records from tiered storage.
	merges map[storage.TopicPartition]*merge
}

// position identifies a batch by its partition and offset.
type position struct {
	storage.TopicPartition
	offset int64
}

// newPlan returns the plan that restores the wanted topics as they were at a backup's consistent point. The caller
// fills in the transaction decisions.
func newPlan(m *Manifest, wanted func(topic string) bool) *plan {
	pl := &plan{millis: m.Time.UnixMilli(), omitted: map[string]bool{}, ends: map[storage.TopicPartition]int64{},
		decided: map[int64]kmsg.TxnMetadataValue{}, committedLater: map[storage.TopicPartition][]int64{},
		joins: map[storage.TopicPartition]*join{}}
	for _, p := range m.Partitions {
		if wanted(p.Topic) {
			pl.partitions = append(pl.partitions, new(*p))
			pl.ends[p.TopicPartition()] = p.End
		} else {
			pl.omitted[p.Topic] = true
		}
	}
	return pl
}

// commits reports whether a transaction that is open at the end of a partition is known to be committed.
func (pl *plan) commits(tp storage.TopicPartition, producerID int64, epoch int16) bool {
	if slices.Contains(pl.committedLater[tp], producerID) {
		return true
	}
	d, ok := pl.decided[producerID]
	if !ok {
		return false
	}
	// With transaction version 2, the commit decision bumps the producer epoch. Records that already have the bumped epoch
	// belong to the next transaction, which may not appear in __transaction_state yet.
	if d.ClientTransactionVersion >= 2 && epoch >= d.ProducerEpoch {
		return false
	}
	return slices.ContainsFunc(d.Topics, func(t kmsg.TxnMetadataValueTopic) bool {
		return t.Topic == tp.Topic && slices.Contains(t.Partitions, tp.Partition)
	})
}

// chunks returns the chunks of a partition that are restored.
func (pl *plan) chunks(p *partition) []chunk {
	if p.Topic == metadata.TransactionStateTopic {
		return nil
	}
	if i := slices.IndexFunc(p.Chunks, func(c chunk) bool { return c.First >= pl.ends[p.TopicPartition()] }); i >= 0 {
		return p.Chunks[:i]
	}
	return p.Chunks
}

// decisionScan collects the PrepareCommit records in a partition of __transaction_state.
type decisionScan struct {
	partition *partition
	until     int64
	// pending holds the transactions whose latest record is PrepareCommit, by transactional ID.
	pending map[string]kmsg.TxnMetadataValue
	// splits holds the boundaries between each producer's transactions (see splitPoints). They are derived from all
	// PrepareCommit records, including those of completed transactions.
	splits splitPoints
	// loss describes the first batch that can't be decoded.
	loss string
}

func (s *decisionScan) visit(h batch.Header, b []byte) bool {
	err := batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error { return s.replay(r) })
	if err != nil && s.loss == "" {
		s.loss = fmt.Sprintf("%v: the batch at offset %d can't be decoded (%v), so a committed transaction may be "+
			"restored as aborted", s.partition, h.BaseOffset, err)
	}
	return true
}

func (s *decisionScan) replay(r batch.Record) error {
	key, ok, err := schema.ReadTxnMetadataKey(r.Key)
	if !ok {
		return err
	}
	delete(s.pending, key.TransactionalID)
	if r.Value == nil {
		return nil
	}
	v, err := schema.ReadTxnMetadata(r.Value)
	if err == nil && v.State == kmsg.TransactionStatePrepareCommit {
		s.pending[key.TransactionalID] = v
		s.splits.add(v, s.until)
	}
	return err
}
