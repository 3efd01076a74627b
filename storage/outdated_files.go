package storage

import (
	"math"
	"slices"
)

// The clean-shutdown marker and the recovery point are stored in the data directory, and promise that a partition's
// leader epochs and transaction indexes are complete up to some offset. That is false if the partition's directory was
// replaced with a copy that was taken while a broker was running. The checks in this file cost little, and find out.

// epochsReplayOffset returns the offset from which the leader epochs must be read from the batches, or -1 if that isn't
// necessary. replayFrom is that offset according to the recovery point. The epochs are loaded.
func (op *opener) epochsReplayOffset(replayFrom int64) int64 {
	l, v := op.log, op.view
	trusted := replayFrom
	if replayFrom < 0 {
		trusted = v.leo
	}
	for _, d := range slices.Backward(l.integrity.Damaged()) { // only a batch that can be read tells its epoch
		if d.Start < trusted && trusted <= d.End {
			trusted = d.Start
		}
	}
	asClosed := replayFrom < 0 && op.options.RecoveryPoint <= v.leo && slices.Contains(l.producers.snapshots, v.leo)
	outdated := !asClosed && trusted > v.start && l.BatchEpoch(trusted-1) > l.epochs.epochAt(trusted-1)
	if !outdated && !(l.replica && op.lastEpochIsWrong(op.lastEpoch)) {
		return replayFrom
	}
	l.logger.Warn("the leader epoch checkpoint disagrees with the log; rebuilding it", "partition", l.name)
	return v.segments[0].base
}

// lastEpochIsWrong reports whether the checkpoint's last epoch is that of neither its first batch nor its last one. A
// replica with such an epoch would seem to have diverged. last is the last batch's epoch, or -1 if it hasn't been read.
func (op *opener) lastEpochIsWrong(last int32) bool {
	l, v := op.log, op.view
	entries := l.epochs.before(v.leo)
	if len(entries) == 0 || v.leo <= v.start {
		return false
	}
	if last < 0 {
		last = l.BatchEpoch(v.leo - 1)
	}
	e := entries[len(entries)-1]
	if last < 0 || last == e.Epoch {
		return false
	}
	first := l.BatchEpoch(max(e.StartOffset, v.start))
	return first >= 0 && first <= last && first != e.Epoch
}

// lastIndexedTxns caches the offset of the last entry in the transaction index file of each segment.
type lastIndexedTxns map[*segment]int64

// lacks reports whether an aborted transaction ends after the last one in the segment's index file.
func (last lastIndexedTxns) lacks(s *segment, t AbortedTxn) bool {
	if _, known := last[s]; !known {
		switch txns, err := s.readTxns(); {
		case err != nil:
			last[s] = math.MaxInt64 // a corrupt index is rebuilt when it is read
		case len(txns) == 0:
			last[s] = -1
		default:
			last[s] = txns[len(txns)-1].LastOffset
		}
	}
	return t.LastOffset > last[s]
}
