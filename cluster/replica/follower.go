package replica

import "github.com/kbroker/kbroker/storage"

// This file contains the pure functions that decide how a follower reacts to its leader's responses.

// truncationOffset returns where to truncate a follower's log after the leader reported a diverging epoch (KIP-101,
// KIP-279, KIP-595; Kafka's AbstractFetcherThread.getOffsetTruncationState). The parameter end is the follower's log
// end offset. leaderEnd is the largest epoch in the leader's log that isn't above the follower's last epoch, with its
// end offset. The function local performs the same lookup in the follower's log.
func truncationOffset(leaderEnd storage.EpochEnd, end int64, local func(epoch int32) storage.EpochEnd) int64 {
	if leaderEnd.Epoch < 0 {
		return min(leaderEnd.EndOffset, end)
	}
	own := local(leaderEnd.Epoch)
	switch {
	case own.Epoch < 0 || own.EndOffset < 0: // all epochs in the follower's log are newer than the leader's epoch
		return min(leaderEnd.EndOffset, end)
	// The follower's log has no records of the epoch that the leader returned, so truncate to the end of the follower's
	// closest older epoch. The next fetch then checks whether the leader has that older epoch.
	case own.Epoch != leaderEnd.Epoch:
		return min(own.EndOffset, end)
	default:
		return min(own.EndOffset, leaderEnd.EndOffset, end)
	}
}

// followerHighWatermark returns a follower's new high watermark, given the leader's high watermark from a fetch
// response. The result never exceeds the follower's log end offset.
func followerHighWatermark(own, leaders, end int64) int64 { return min(max(own, leaders), end) }

// followerLogStart returns a follower's new log start offset, given the leader's log start offset from a fetch
// response. The result never exceeds the follower's high watermark.
func followerLogStart(own, leaders, highWatermark int64) int64 {
	return max(own, min(leaders, highWatermark))
}
