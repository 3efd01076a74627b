package adopt

import (
	"bytes"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// recoversCluster reports whether other nodes may have accepted writes that the sources lack.
func (r *run) recoversCluster() bool {
	return r.recovery && r.ownImage().NumBrokers()+len(r.ownImage().Controllers()) > 1
}

// fenceProducers fences all producers of a partition of __transaction_state. One that kept running could otherwise
// commit a transaction that has lost records, or one that it had aborted.
func (r *run) fenceProducers(l *storage.Log, now int64) error {
	latest := latestValues{}
	if err := eachBatchIn(r.o.FS, l.Dir(), latest.add); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(latest)) {
		value, err := fencedValue([]byte(key), latest[key])
		if value != nil {
			err = appendBatch(l, now, batch.NewBuilder().Append(now, []byte(key), value).Build())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// latestValues holds the latest value of each key in a log. That of a tombstone is nil.
type latestValues map[string][]byte

func (latest latestValues) add(_ batch.Header, b []byte) error {
	return batch.EachRecord(b, maxRecordBytes, func(_ int, record batch.Record) error {
		latest[string(record.Key)] = bytes.Clone(record.Value)
		return nil
	})
}

// appendBatch appends a batch to a staged log, in the log's latest leader epoch.
func appendBatch(l *storage.Log, now int64, b []byte) error {
	batch.SetBaseOffset(b, l.LogEndOffset())
	batch.SetLeaderEpoch(b, max(l.LatestEpoch(), 0))
	_, err := l.AppendAsFollower(now, b)
	return err
}

// fencedValue returns the value that must follow a transactional ID's last record, or nil. It aborts an ongoing
// transaction and exhausts the epoch, because the producer's real epoch is unknown. The next producer gets a new ID.
func fencedValue(key, value []byte) ([]byte, error) {
	const exhausted = math.MaxInt16 - 1
	if _, ok, err := schema.ReadTxnMetadataKey(key); !ok || value == nil {
		return nil, err
	}
	v, err := schema.ReadTxnMetadata(value)
	if err != nil {
		return nil, err
	}
	ongoing := v.State == kmsg.TransactionStateOngoing
	if !ongoing && v.ProducerEpoch >= exhausted {
		return nil, nil // already fenced
	}

	if ongoing {
		v.State = kmsg.TransactionStatePrepareAbort
	}
	v.ProducerEpoch = max(min(v.ProducerEpoch, exhausted)+1, exhausted)
	return v.AppendTo(nil), nil
}
