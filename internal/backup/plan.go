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

// plan describes what a restore writes: where the partitions end, and what becomes of transactions. It is the same for
// all brokers.
type plan struct {
	// partitions are those that are restored. They are copies, which may have chunks of an earlier backup.
	partitions []*partition
	// omitted are the backup's topics that aren't restored.
	omitted map[string]bool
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

// newPlan returns the plan that restores the wanted topics as they were at a backup's consistent point. It has no
// transaction decisions yet.
func newPlan(m *Manifest, wanted func(topic string) bool) *plan {
	pl := &plan{millis: m.Time.UnixMilli(), omitted: map[string]bool{}, ends: map[storage.TopicPartition]int64{},
		decided: map[int64]kmsg.TxnMetadataValue{}, joins: map[storage.TopicPartition]*join{}}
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

// decisionScan collects the decisions to commit in a partition of __transaction_state.
type decisionScan struct {
	partition *partition
	until     int64
	// pending has the transactions whose last record is the decision, by transactional ID.
	pending map[string]kmsg.TxnMetadataValue
	// splits come from all decisions, including those of completed transactions.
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
