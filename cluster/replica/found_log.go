package replica

import (
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// foundLog is what this process found on disk when it opened a log, and how much of that has been confirmed since. The
// directory may be an older copy, or may not belong to the checkpoint files.
type foundLog struct {
	// end is the log end offset, and checkpointedEnd the recovery point from before the log was opened. afterCrash is set
	// if the log was recovered. All three are written before the log becomes available.
	end, checkpointedEnd int64
	afterCrash           bool
	// highWatermarkConfirmed is set once this process has been in an ISR that can commit, or a leader that has found no
	// divergence has reached this replica's high watermark.
	highWatermarkConfirmed atomic.Bool
	// compared is set once the records below end have been compared with the other replicas'.
	compared atomic.Bool
	// highWatermarkReached is set once this process has led, or a leader's high watermark has reached this replica's.
	highWatermarkReached atomic.Bool
}

// mayCompact reports whether the high watermark is confirmed. Until then, it may be a wrong one from the checkpoint
// file, and records that will be truncated could supersede committed ones.
func (f *foundLog) mayCompact(inSync bool) bool {
	if f.end == 0 || inSync {
		f.highWatermarkConfirmed.Store(true)
	}
	return f.highWatermarkConfirmed.Load()
}

// mayServe reports whether consumers may read from a follower. A checkpointed high watermark isn't enough: with an
// older copy of the log, it covers records that were never committed.
func (f *foundLog) mayServe() bool { return f.end == 0 || f.highWatermarkReached.Load() }

// cutsUnexplained reports whether a truncation removes found records, other than the tail that a shutdown or a crash
// leaves. Their directory may have been put back, and the checkpointed high watermark says nothing about it.
func (f *foundLog) cutsUnexplained(l *storage.Log, end int64) bool {
	start := l.LogStartOffset()
	asCheckpointed := f.end == f.checkpointedEnd
	sharesPrefix := end > 0 && end >= start // even if it has been deleted
	tailOfCrash := f.afterCrash && sharesPrefix
	return max(end, start) < min(f.end, l.LogEndOffset()) && !asCheckpointed && !tailOfCrash
}
