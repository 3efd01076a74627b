package backup

import (
	"iter"

	"github.com/kbroker/kbroker/storage/batch"
)

// maxRecordBytes limits the decompressed size of a batch in a coordinator's internal topic.
const maxRecordBytes = 256 << 20

// eachBatch iterates over the batches in a buffer, with their headers.
func eachBatch(batches []byte) iter.Seq2[batch.Header, []byte] {
	return func(yield func(batch.Header, []byte) bool) {
		at := 0
		for h := range batch.EachHeader(batches) {
			if !yield(h, batches[at:at+h.Size()]) {
				return
			}
			at += h.Size()
		}
	}
}

// readMarker reports whether a batch is a commit marker, and returns its coordinator epoch.
func readMarker(h batch.Header, b []byte) (commits bool, coordinatorEpoch int32) {
	if h.IsControl() {
		// The log never contains malformed markers.
		_ = batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error {
			kind, err := batch.ParseControl(r.Key)
			commits = err == nil && kind == batch.ControlCommit
			coordinatorEpoch, _ = batch.ParseEndTxnValue(r.Value)
			return nil
		})
	}
	return commits, coordinatorEpoch
}

// toAbortMarker returns an abort marker to replace a commit marker.
func toAbortMarker(h batch.Header, b []byte) []byte {
	_, coordinatorEpoch := readMarker(h, b)
	b = batch.EndTxnMarker(h.MaxTimestamp, h.ProducerID, h.ProducerEpoch, batch.ControlAbort, coordinatorEpoch)
	batch.SetBaseOffset(b, h.BaseOffset)
	batch.SetLeaderEpoch(b, h.LeaderEpoch)
	return b
}
