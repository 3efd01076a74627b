package adopt

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Only the first run imports __transaction_state. A transactional producer that stays with Kafka afterwards gets later
// epochs, and starts transactions that kbroker's coordinator doesn't know. A later run therefore does two things:
//
//   - It ends the open transactions in its partitions that kbroker's coordinator doesn't know. A running broker could
//     only guess their outcome, but the source's __transaction_state shows which of them Kafka has committed.
//   - It exhausts the epoch of each transactional ID whose producer has a later epoch in one of its partitions. The
//     next InitProducerId then assigns a new producer ID, instead of an epoch that the partition would reject.

// bumpsEpoch is the first transaction version in which a decision has a higher epoch than the transaction's records.
const bumpsEpoch = 2

// txnRecord is the latest record of a transactional ID.
type txnRecord struct {
	id string
	// partition is the partition of __transaction_state that has the record.
	partition int32
	keyValue
	kmsg.TxnMetadataValue
}

// includes reports whether a transaction is in progress, and includes the partition.
func (t txnRecord) includes(tp storage.TopicPartition) bool {
	inProgress := t.State == kmsg.TransactionStateOngoing || t.State == kmsg.TransactionStatePrepareCommit ||
		t.State == kmsg.TransactionStatePrepareAbort
	return inProgress && slices.ContainsFunc(t.Topics, func(topic kmsg.TxnMetadataValueTopic) bool {
		return topic.Topic == tp.Topic && slices.Contains(topic.Partitions, tp.Partition)
	})
}

// commits reports whether the record is the decision to commit the transaction that is open in a partition with the
// given epoch.
func (t txnRecord) commits(tp storage.TopicPartition, epoch int16) bool {
	isNextTxn := t.ClientTransactionVersion >= bumpsEpoch && epoch >= t.ProducerEpoch
	return t.State == kmsg.TransactionStatePrepareCommit && t.includes(tp) && !isNextTxn
}

// txnRecords holds the latest records of transactional IDs, by producer ID.
type txnRecords map[int64]txnRecord

// read adds the records of one partition of __transaction_state, whose batches each passes to its argument. Like the
// coordinator, it skips records that it can't decode.
func (all txnRecords) read(partition int32, each func(func(batch.Header, []byte) error) error) error {
	latest := latestValues{}
	err := each(latest.add)
	for key, value := range latest {
		k, isTxn, _ := schema.ReadTxnMetadataKey([]byte(key))
		if !isTxn || value == nil {
			continue
		}
		if v, err := schema.ReadTxnMetadata(value); err == nil {
			all[v.ProducerID] = txnRecord{k.TransactionalID, partition, keyValue{[]byte(key), value}, v}
		}
	}
	return err
}

// laterTxns is what the coordinators on both sides know, if an earlier run has imported __transaction_state.
type laterTxns struct {
	ours txnRecords
	// theirs is nil unless this run selects the source's __transaction_state.
	theirs txnRecords
	// outdated are those of ours whose producer has a later epoch in a newly imported partition, sorted by producer ID.
	outdated []txnRecord
}

// hasImportedTxns reports whether the target's __transaction_state was imported from this source. Otherwise equal
// producer IDs mean nothing, because every cluster counts them from 0.
func (r *run) hasImportedTxns() bool {
	t := r.image.Topic(metadata.TransactionStateTopic)
	if t == nil {
		return false
	}
	if r.metadata != nil {
		return r.metadata.topics[t.ID] != nil
	}
	for _, s := range r.sources {
		for tp, id := range s.partitions {
			if tp.Topic == t.Name && cmp.Or(id, derivedTopicID(r.clusterID, t.Name)) == t.ID {
				return true
			}
		}
	}
	return false
}

// readLaterTxns reads the transactional IDs on both sides, if an earlier run has imported the source's.
func (r *run) readLaterTxns() error {
	if !r.hasImportedTxns() {
		return nil
	}
	r.txns.ours = txnRecords{}
	for n := range r.image.PartitionCount(metadata.TransactionStateTopic) {
		tp := storage.TopicPartition{Topic: metadata.TransactionStateTopic, Partition: n}
		for _, dataDir := range r.o.DataDirs {
			dir := dataDir + "/" + partitionName(tp)
			found, err := exists(r.o.FS, dir)
			if found {
				err = r.txns.ours.read(n, func(f func(batch.Header, []byte) error) error { return eachBatchIn(r.o.FS, dir, f) })
			}
			if err != nil {
				return fmt.Errorf("%s: %w", dir, err)
			}
		}
	}

	return r.eachAdoptedPartition(metadata.TransactionStateTopic, func(p *partition) error {
		if r.txns.theirs == nil {
			r.txns.theirs = txnRecords{}
		}
		return r.txns.theirs.read(p.tp.Partition, func(f func(batch.Header, []byte) error) error {
			return r.eachSourceBatch(p, f)
		})
	})
}

// isOrphan reports whether a producer's open transaction in a partition is unknown to kbroker's coordinator.
func (t *laterTxns) isOrphan(tp storage.TopicPartition, producerID int64) bool {
	ours := t.ours[producerID]
	sameTxn := ours.includes(tp) && ours.StartTimestamp == t.theirs[producerID].StartTimestamp
	return t.theirs != nil && !sameTxn
}

// endOrphans ends the open transactions of a newly imported log that kbroker's coordinator doesn't know, and returns
// those that it has aborted. The markers bump the epoch, so that the producers count as outdated, and can't continue.
func (t *laterTxns) endOrphans(l *storage.Log, tp storage.TopicPartition, now int64) (aborted []openTxn, _ error) {
	for _, p := range l.Producers() {
		if p.CurrentTxnStartOffset < 0 || !t.isOrphan(tp, p.ProducerID) {
			continue
		}
		kind := batch.ControlCommit
		if !t.theirs[p.ProducerID].commits(tp, p.ProducerEpoch) {
			kind = batch.ControlAbort
			aborted = append(aborted, openTxn{p.ProducerID, p.CurrentTxnStartOffset})
		}
		epoch := min(p.ProducerEpoch, math.MaxInt16-1) + 1
		marker := batch.EndTxnMarker(now, p.ProducerID, epoch, kind, max(p.CoordinatorEpoch, 0))
		if err := appendBatch(l, now, marker); err != nil {
			return nil, err
		}
	}
	return aborted, nil
}

// findOutdatedProducers compares kbroker's transactional IDs with the producers of the staged partitions.
func (r *run) findOutdatedProducers() error {
	outdated := txnRecords{}
	for _, p := range r.partitions() {
		for _, producer := range p.log.knownProducers {
			if ours := r.txns.ours[producer.ProducerID]; producer.ProducerEpoch > ours.ProducerEpoch {
				outdated[ours.ProducerID] = ours
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(outdated)) {
		t := outdated[id]
		if t.State == kmsg.TransactionStatePrepareCommit { // with an exhausted epoch, it could commit a later transaction
			return fmt.Errorf("transactional ID %q has a later producer epoch in the source, but kbroker has yet to complete "+
				"its last commit. Start kbroker, stop it cleanly, and run the import again", t.id)
		}
		r.txns.outdated = append(r.txns.outdated, t)
	}
	return nil
}

// fenceOutdatedProducers exhausts the epochs of the outdated transactional IDs. This step comes before the new topics
// are registered, so that an interrupted import repeats the step when it is resumed.
func (r *run) fenceOutdatedProducers(ctx context.Context, node *cluster.Node) error {
	records := map[int32][]keyValue{}
	for _, t := range r.txns.outdated {
		value, err := fencedValue(t.key, t.value)
		if err != nil {
			return err
		}
		if value != nil {
			records[t.partition] = append(records[t.partition], keyValue{t.key, value})
		}
	}
	for _, n := range slices.Sorted(maps.Keys(records)) {
		tp := storage.TopicPartition{Topic: metadata.TransactionStateTopic, Partition: n}
		if err := r.appendRecords(ctx, node, tp, records[n]); err != nil {
			return err
		}
	}
	return nil
}
