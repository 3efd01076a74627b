package backup

import (
	"iter"

	"github.com/kbroker/kbroker/storage/batch"
)

// maxRecordBytes bounds the decompressed records of a batch of a coordinator.
const maxRecordBytes = 256 << 20

// eachBatch ranges over batches with their headers.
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

// readMarker reports whether a batch is a marker that commits, and returns the epoch of its coordinator.
func readMarker(h batch.Header, b []byte) (commits bool, coordinatorEpoch int32) {
	if h.IsControl() {
		_ = batch.EachRecord(b, maxRecordBytes, func(_ int, r batch.Record) error { // a log refuses a broken marker
			kind, err := batch.ParseControl(r.Key)
			commits = err == nil && kind == batch.ControlCommit
			coordinatorEpoch, _ = batch.ParseEndTxnValue(r.Value)
			return nil
		})
	}
	return commits, coordinatorEpoch
}

// abortInstead returns a marker that aborts, for the place of one that commits.
func abortInstead(h batch.Header, b []byte) []byte {
	_, coordinatorEpoch := readMarker(h, b)
	b = batch.EndTxnMarker(h.MaxTimestamp, h.ProducerID, h.ProducerEpoch, batch.ControlAbort, coordinatorEpoch)
	batch.SetBaseOffset(b, h.BaseOffset)
	batch.SetLeaderEpoch(b, h.LeaderEpoch)
	return b
}
