package lag

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/aborts"
	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxBatchBytes limits the decompressed size of a batch.
const maxBatchBytes = 128 << 20

// errFound ends the scan of a batch.
var errFound = errors.New("a record was found")

// FirstRecord returns the outcome of a fetch that has returned batches: the first record from the fetched offset on,
// without transaction markers and the records of the listed aborted transactions.
func FirstRecord(p *kmsg.FetchResponseTopicPartition, offset int64) (unread.Fetched, error) {
	got := unread.Fetched{Next: offset, Bytes: len(p.RecordBatches)}
	transactions := aborts.In(p)

	for rest := p.RecordBatches; ; {
		one, after, isWhole, err := batch.Split(rest)
		if err != nil || !isWhole {
			return got, err
		}
		if batch.IsLegacy(one) { // Kafka may still store the formats from before transactions
			got.HasRecord, got.TimestampMillis = true, batch.NoTimestamp
			return got, nil
		}
		h, err := batch.ParseHeader(one)
		if err != nil {
			return got, err
		}
		if !batch.ValidCRC(one) {
			return got, kerr.CorruptMessage
		}

		if h.IsControl() {
			transactions.PassMarker(h.ProducerID, h.BaseOffset)
		} else if !h.IsTransactional() || !transactions.IsAborted(h.ProducerID, h.LastOffset()) {
			if err := findRecord(h, one, &got); err != nil || got.HasRecord {
				return got, err
			}
		}
		rest = after
		got.Next = max(got.Next, h.NextOffset())
	}
}

// findRecord sets got to the first record of a batch from got.Next on, if there is one.
func findRecord(h batch.Header, encoded []byte, got *unread.Fetched) error {
	err := batch.ScanRecords(encoded, maxBatchBytes, func(_ int, r batch.Record, _ batch.Headers) error {
		offset := h.BaseOffset + int64(r.OffsetDelta)
		if offset < got.Next {
			return nil
		}
		got.Next, got.HasRecord, got.TimestampMillis = offset, true, h.Timestamp(r)
		return errFound
	})
	if errors.Is(err, errFound) {
		return nil
	}
	return err
}
