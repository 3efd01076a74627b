package storage

import (
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Placeholder returns a batch without records, as compaction would leave one, in place of a lost or removed offset.
func (l *Log) Placeholder(offset int64) Records {
	b := batch.Header{BaseOffset: offset, Length: batch.HeaderSize - batch.Overhead, Magic: batch.Magic,
		LeaderEpoch: l.epochs.epochAt(offset), BaseTimestamp: noTimestamp, MaxTimestamp: noTimestamp,
		ProducerID: batch.NoProducerID, ProducerEpoch: -1, BaseSequence: -1}.AppendTo(nil)
	batch.SetCRC(b)
	return Records{Chunks: []vfs.Chunk{{Bytes: b}}, Bytes: int64(len(b)), Next: offset + 1, IsPlaceholder: true,
		Release: noRelease}
}

// IsPlaceholder reports whether a batch comes from Log.Placeholder. A follower stores those that it receives.
func IsPlaceholder(h *batch.Header) bool {
	return h.NumRecords == 0 && !h.HasProducerID() && h.MaxTimestamp == noTimestamp
}
