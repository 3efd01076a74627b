package replica

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// This file is the follower's side of replication. Package replication fetches from the position that Following
// returns, passes the response to ApplyFetched, and calls SyncFollower before it fetches again.

// FollowerPosition is the leader and offset from which a follower continues to fetch.
type FollowerPosition struct {
	Leader, LeaderEpoch int32
	// Offset is the log end offset, and LogStart is the log start offset.
	Offset, LogStart int64
	// LastFetchedEpoch is the leader epoch of the last record, or -1 if there is none.
	LastFetchedEpoch int32
	// CleanedBelow is storage.Log.CleanedBelow.
	CleanedBelow int64
	// CopiedFrom is the leader's compaction when this log got its first records, if that was in the current leader epoch.
	CopiedFrom Compaction
	// ServesFrom, Unconfirmed and RewindID are as in ReplicaRead.
	ServesFrom, Unconfirmed, RewindID int64
	// InSync is set if this replica is in the ISR.
	InSync bool
	// Unsynced is set if SyncFollower must be called before the next fetch, because a fetch acknowledges the log's records
	// to the leader.
	Unsynced bool
	// SkipsRemote is set if the log should restart at the end of the remote log instead of at Offset.
	SkipsRemote bool
}

// Following returns the leader and offset to fetch from. ok is false if this node leads the partition, if it has no
// leader, or if the log cannot be used (yet).
func (p *Partition) Following() (f FollowerPosition, ok bool) {
	l, err := p.logNoWait()
	if err != nil || l.Err() != nil {
		return FollowerPosition{}, false
	}

	p.leadership.RLock()
	defer p.leadership.RUnlock()
	s := p.state.Load()
	if s.err != nil || !s.followsOther(p.host.NodeID) {
		return FollowerPosition{}, false
	}

	f = FollowerPosition{
		Leader:           s.info.Leader,
		LeaderEpoch:      s.info.LeaderEpoch,
		LogStart:         l.LogStartOffset(),
		Offset:           l.LogEndOffset(),
		InSync:           slices.Contains(s.info.ISR, p.host.NodeID),
		Unsynced:         p.unsynced(),
		CleanedBelow:     l.CleanedBelow(),
		CopiedFrom:       p.copyStart.Load().in(s.info.LeaderEpoch),
		ServesFrom:       servesFrom(l),
		RewindID:         l.Rewinds().Latest().ID,
		SkipsRemote:      p.tier.skipsRemote(p.host, l, s),
		LastFetchedEpoch: l.LatestEpoch(),
	}
	if f.Offset > f.LogStart {
		f.LastFetchedEpoch = l.EpochOf(f.Offset - 1)
		f.Unconfirmed = f.Offset - p.guard.confirmedEnd(s, f, p.committedEnd(l))
	}
	return f, true
}

// asFollower calls fn if this node is a follower in leaderEpoch, and prevents role changes during the call. Otherwise
// it returns ErrFencedLeaderEpoch.
func (p *Partition) asFollower(leaderEpoch int32, fn func(l *storage.Log) error) error {
	l, err := p.Log()
	if err != nil {
		return err
	}

	p.leadership.RLock()
	s := p.state.Load()
	switch {
	case s.err != nil:
		err = s.err
	case !s.followsOther(p.host.NodeID) || s.info.LeaderEpoch != leaderEpoch:
		err = ErrFencedLeaderEpoch
	default:
		p.io.writes.Begin(p.host.NowMillis)
		err = fn(l)
		p.io.writes.End(p.host.NowMillis)
	}
	p.leadership.RUnlock()

	if err != nil {
		return p.Reason(l, err)
	}
	return nil
}

// Fetched is a partition's part of a leader's fetch response.
type Fetched struct {
	// Records holds zero or more whole batches with their offsets and epochs. An incomplete last batch is ignored, and so
	// are batches that were already appended in the same epoch.
	Records                             []byte
	HighWatermark, LastStable, LogStart int64
	Compaction
}

// committedEnd returns the offset below which the response shows the leader's records to be committed. After a crash,
// the high watermark can lie below what compaction has reached.
func (f Fetched) committedEnd() int64 {
	return max(f.HighWatermark, f.DeletionsRemovedBelow, f.CleanedBelow)
}

// Replicated is ApplyFetched for a log that isn't compacted.
func (p *Partition) Replicated(leaderEpoch int32, records []byte, highWatermark, logStart int64) error {
	return p.ApplyFetched(leaderEpoch, Fetched{Records: records, HighWatermark: highWatermark, LogStart: logStart})
}

// ApplyFetched appends the records of a fetch response, and adopts the leader's high watermark and log start offset.
// ErrFencedLeaderEpoch means that this node is not a follower in leaderEpoch. With that error and with ErrResigning,
// the log is unchanged. After ErrMissedMarker, the caller must call DiscardOutdated before it fetches again. Other
// errors are those of an append.
func (p *Partition) ApplyFetched(leaderEpoch int32, f Fetched) error {
	if err := p.resignForMarkerCheck(leaderEpoch, f); err != nil {
		return err
	}

	scanned := p.scanStartForLeader(f.LogStart)
	var w wakeups
	err := p.asFollower(leaderEpoch, func(l *storage.Log) error {
		fetchOffset := l.LogEndOffset()
		// A response whose records don't fit counts as an empty one. It lets the log be compacted, which may make room.
		appendErr := p.appendFetched(l, f, &w)
		if appendErr != nil && !lacksSpace(appendErr) {
			return appendErr
		}
		p.guard.recordAgreement(leaderEpoch) // this leader has all records of this log

		// This comes after the append, because a follower's high watermark is capped at its log end offset.
		if err := p.updateFromLeader(l, f.HighWatermark, f.LogStart, scanned, &w); err != nil {
			return err
		}
		followLastStable(l, f)
		if l.LogEndOffset() >= f.committedEnd() {
			l.MarkCaughtUp()
		}
		return cmp.Or(appendErr, p.checkMarkers(l, fetchOffset, f))
	})
	p.wake(&w)
	return err
}

// appendFetched appends the batches of a fetch response that the log doesn't have yet. The leadership lock is held for
// reading.
func (p *Partition) appendFetched(l *storage.Log, f Fetched, w *wakeups) error {
	records, err := withoutAppended(f.Records, l)
	if err != nil || len(records) == 0 {
		return err
	}

	// This comes first, because a full disk may have no space for the records otherwise.
	if err := p.followLogStart(l, f.LogStart, w); err != nil {
		return err
	}
	if err := p.host.admit(l, p.writerOfFetched(records), len(records)); err != nil {
		return err
	}
	if err := p.resetToBatchStart(l, records, f.LogStart, w); err != nil {
		return err
	}

	if l.LogStartOffset() == l.LogEndOffset() {
		p.copyStart.Store(&copyStart{leaderEpoch: p.state.Load().info.LeaderEpoch, leader: f.Compaction})
	}
	l.InheritCleaned(f.CleanedBelow)
	if _, err := l.AppendAsFollower(p.host.wallMillis(), records); err != nil {
		return err
	}
	l.InheritRemovedDeletions(f.DeletionsRemovedBelow)
	p.flusher.appended()
	return nil
}

// resetToBatchStart handles an empty log whose start offset is in the middle of the first batch in records, which can
// happen after DeleteRecords on the leader. It resets the log to the base offset of that batch. The leader's log start
// offset is applied after the batch is appended. A mirror's log counts as empty if it ends at or below leaderStart.
func (p *Partition) resetToBatchStart(l *storage.Log, records []byte, leaderStart int64, w *wakeups) error {
	first, err := batch.ParseHeader(records)
	if err != nil || first.BaseOffset < 0 {
		return nil //nolint:nilerr // the append reports the error
	}
	end := l.LogEndOffset()
	// A mirror's leader can restart exactly where a follower's records from another history of the source end.
	deletedAtSource := p.state.Load().mirrorState.IsMirror() && leaderStart >= end
	hasRecords := l.LogStartOffset() < end && !deletedAtSource
	if hasRecords || first.BaseOffset >= end {
		return nil
	}

	p.lowerHighWatermark(l, first.BaseOffset, w)
	if l.StartVerified() && first.BaseOffset <= l.LogStartOffset() && !p.mayBeTiered(l) {
		return l.Reset(first.BaseOffset)
	}
	return l.ResetAsFollower(first.BaseOffset)
}

// withoutAppended strips the leading batches that are already in the log. Such batches arrive when the leader resends
// what a follower appended but could not sync. They end where the log does; otherwise a base offset is corrupt, and
// stripping that batch would leave a gap.
func withoutAppended(records []byte, l *storage.Log) ([]byte, error) {
	logEnd := l.LogEndOffset()
	var lastStripped *batch.Header
	for len(records) > 0 {
		b, rest, complete, err := batch.Split(records)
		if err != nil || !complete {
			break // the append reports an invalid batch, and ignores an incomplete one
		}
		h, err := batch.ParseHeader(b)
		if err != nil {
			break
		}

		if lastStripped != nil && h.BaseOffset > logEnd && !endsWith(l, lastStripped) {
			return nil, fmt.Errorf("%w: the leader sent offset %d for offset %d", storage.ErrCorruptMessage,
				lastStripped.BaseOffset, logEnd)
		}
		if h.LastOffset() >= logEnd {
			break
		}
		lastStripped = new(h)
		records = rest
	}
	return records, nil
}

// endsWith reports whether h describes the log's last batch.
func endsWith(l *storage.Log, h *batch.Header) bool {
	own, err := l.Fingerprints(storage.OffsetRange{Start: h.LastOffset(), End: l.LogEndOffset()})
	return err == nil && len(own.Batches) == 1 && own.Batches[0].CRC == h.CRC
}

// updateFromLeader adopts a leader's high watermark and log start offset. The leadership lock is held for reading.
func (p *Partition) updateFromLeader(l *storage.Log, leaderHighWatermark, leaderStart int64, scanned storage.StartScan,
	w *wakeups) error {
	own := p.highWatermark.Load()
	if leaderHighWatermark >= own {
		p.found.highWatermarkReached.Store(true)
		p.found.highWatermarkConfirmed.Store(true)
	}
	if next := followerHighWatermark(own, leaderHighWatermark, l.LogEndOffset()); next != own {
		p.advanceHighWatermark(l, next, w)
	}

	if err := p.state.Load().compareStartWithLeader(l, leaderStart, scanned); err != nil {
		return err
	}
	return p.followLogStart(l, leaderStart, w)
}

// followLogStart adopts a leader's log start offset, and has the segments below it deleted without waiting for the
// next retention run. The leadership lock is held for reading.
func (p *Partition) followLogStart(l *storage.Log, leaderStart int64, w *wakeups) error {
	own := l.LogStartOffset()
	start := followerLogStart(own, leaderStart, p.highWatermark.Load())
	if start <= own {
		return nil
	}

	if err := l.AdvanceLogStart(start); err != nil {
		return err
	}
	p.mu.Lock()
	p.watchers.collect(w)
	p.mu.Unlock()

	if p.RemoteLog() == nil && l.RetentionDue(p.host.wallMillis(), start) {
		p.host.deletions.add(p, func() int {
			segments, err := l.ApplyRetention(p.host.wallMillis(), l.LogStartOffset())
			p.HandleLogError(l, err) // the next retention run tries again
			return segments
		})
	}
	return nil
}

// advanceHighWatermark advances a follower's high watermark, and adds its watchers to w.
func (p *Partition) advanceHighWatermark(l *storage.Log, offset int64, w *wakeups) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.highWatermark.advance(l, offset)
	p.watchers.collect(w)
}

// lowerHighWatermark keeps a follower's high watermark at or below the offset where its log is going to end. If that
// changes it, the watchers are added to w.
func (p *Partition) lowerHighWatermark(l *storage.Log, end int64, w *wakeups) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.highWatermark.lowerTo(l, end) {
		p.watchers.collect(w)
	}
}

// unsynced reports whether the log has records that a follower must sync before it acknowledges them.
func (p *Partition) unsynced() bool {
	l := p.opened.Load()
	return p.host.Fsync && l != nil && l.DurableEndOffset() < l.LogEndOffset()
}

// SyncFollower syncs the replicated records if fsync durability is used. It must be called before the fetch that
// acknowledges them.
func (p *Partition) SyncFollower() error {
	l, err := p.Log()
	if err != nil || !p.unsynced() {
		return err
	}
	if err := p.io.sync(l, p.host); err != nil {
		p.onSyncFailure(l, err)
		return err
	}
	return nil
}
