package replica

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// view is a consistent snapshot of a partition's offsets: start <= lastStable <= highWatermark <= end.
type view struct {
	start, lastStable, highWatermark, end int64
	// localStart is the local log start offset. The offsets from start up to localStart are only in the remote log. The
	// remote field is nil unless the partition is tiered.
	localStart int64
	remote     *metadata.RemoteLog
}

// view loads each offset once. The order of the loads makes the offsets consistent:
//
//   - The log start offset is loaded before the high watermark, so it can't be the larger of the two.
//   - The high watermark is loaded before the first unstable offset. A transaction that begins between these two loads
//     starts at or above the high watermark, and one that ends between them is already committed or aborted. So no
//     transaction is open below the smaller of the two offsets.
func (p *Partition) view(l *storage.Log) view {
	var v view
	v.start, v.localStart, v.remote = p.starts(l)
	v.highWatermark = max(v.start, v.localStart, p.highWatermark.Load())
	v.lastStable = v.highWatermark
	if first, open := l.FirstUnstableOffset(); open {
		v.lastStable = max(v.start, min(first, v.highWatermark))
	}
	v.end = max(v.highWatermark, l.LogEndOffset())
	return v
}

// withoutLostStart returns the view of consumers. If the oldest records are lost, their log starts after them, as it
// does after DeleteRecords. Followers and backups keep the earlier start, because the files may come back.
func (v view) withoutLostStart(l *storage.Log) view {
	if v.remote == nil {
		v.start = min(l.Integrity().FirstSurvivingOffset(), v.highWatermark)
		v.lastStable = max(v.start, v.lastStable)
	}
	return v
}

// readable returns the exclusive upper bound of the offsets that a reader may see.
func (v view) readable(iso Isolation) int64 {
	if iso == ReadCommitted {
		return v.lastStable
	}
	return v.highWatermark
}

// emptyResult returns the result of a read that has found no records.
func (v view) emptyResult(r *ReadRequest) ReadResult {
	result := ReadResult{Records: noRecords(r.Offset), HighWatermark: v.highWatermark, LastStableOffset: v.lastStable,
		LogStartOffset: v.start}
	if r.Isolation == ReadCommitted {
		result.Aborted = []storage.AbortedTxn{}
	}
	return result
}

func noRecords(next int64) storage.Records { return storage.Records{Next: next, Release: func() {}} }
