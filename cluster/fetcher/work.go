package fetcher

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Work is the action to take for one partition of a fetch response. Apply performs it, and Report records the result.
type Work struct {
	kind workKind
	key  Key
	// generation is the partition's at the time of the response. Report ignores the work if that has changed since.
	generation  int64
	leaderEpoch int32

	// These fields are the leader's response, as in replica.Fetched.
	records                             []byte // part of the response's buffer; may be empty
	highWatermark, lastStable, logStart int64
	compaction                          replica.Compaction
	advancesStart                       bool

	diverging storage.EpochEnd // for fetchedDiverging
	rewinds   storage.Rewinds  // for fetchedRewinds
	startAt   int64            // for fetchedStartAt and fetchedSkipRemote
	// remoteEnd is set by Prepare if the log restarts at the end of the remote log.
	remoteEnd *replica.RemoteEnd
}

// noGeneration matches no partition's generation, so its work never changes a partition's fetch state.
const noGeneration = -1

// workKind is the kind of work.
type workKind int8

const (
	// fetchedRecords appends the records. If there are none, only the high watermark or log start offset changed.
	fetchedRecords workKind = iota
	// fetchedDiverging truncates the log to the point where it diverges from the leader's.
	fetchedDiverging
	// fetchedStartAt discards the log and restarts it at the leader's log start offset or log end offset.
	fetchedStartAt
	// fetchedSkipRemote discards the log and restarts it at the end of the remote log, if the object store is readable.
	fetchedSkipRemote
	// fetchedCorruptEpoch truncates the records whose leader epoch the partition has never had.
	fetchedCorruptEpoch
	// fetchedOutdated discards a log that has missed tombstones or markers, and restarts it at the leader's start.
	fetchedOutdated
	// fetchedMissedMarker is like fetchedOutdated, for a copy in which that shows only once it has caught up.
	fetchedMissedMarker
	// fetchedRewinds removes the records of a mirror that the leader has removed meanwhile.
	fetchedRewinds
)

// Key identifies the partition.
func (w *Work) Key() Key { return w.key }

// Diverging returns the diverging epoch and its end offset in the leader's log. ok is false unless the work truncates
// the follower's log to that point.
func (w *Work) Diverging() (end storage.EpochEnd, ok bool) {
	return w.diverging, w.kind == fetchedDiverging
}

// StartAt returns the offset to which the follower's log is reset. ok is false if the work doesn't reset the log.
func (w *Work) StartAt() (offset int64, ok bool) { return w.startAt, w.kind == fetchedStartAt }

// CorruptEpoch reports whether the work truncates records because their leader epoch is corrupt.
func (w *Work) CorruptEpoch() bool { return w.kind == fetchedCorruptEpoch }

// Outdated reports whether the work drops the log because it has missed tombstones or transaction markers.
func (w *Work) Outdated() bool { return w.kind == fetchedOutdated }

// MissedMarker reports whether the work drops the log because one of its transactions would stay open forever.
func (w *Work) MissedMarker() bool { return w.kind == fetchedMissedMarker }

// Rewinds reports whether the work makes a mirror's log follow its leader's rewinds.
func (w *Work) Rewinds() bool { return w.kind == fetchedRewinds }

// Done returns a copy of the work for Report, without the records, so that the response's buffer can be reused.
func (w *Work) Done() Work {
	done := *w
	done.records = nil
	return done
}

// Prepare loads the producer state and leader epochs from the object store if the log of a tiered partition is about to
// be reset. It blocks on the object store, and must be called before Apply if Truncates returns true. If it fails, the
// caller passes the error to Report and doesn't call Apply.
func (w *Work) Prepare(ctx context.Context, p *replica.Partition) (err error) {
	if w.kind == fetchedStartAt || w.kind == fetchedSkipRemote {
		w.remoteEnd, err = p.LoadRemoteEnd(ctx, w.startAt)
	}
	if w.kind == fetchedSkipRemote {
		// If the object store can't be read, fetch the records from the leader, which still has them.
		return nil
	}
	return err
}

// RemoteEnd returns the end of the remote log; ok is false unless the follower's log restarts there.
func (w *Work) RemoteEnd() (offset int64, ok bool) {
	if w.remoteEnd == nil {
		return 0, false
	}
	return w.remoteEnd.Offset, true
}

// Apply applies the work to its partition, without syncing.
func (w *Work) Apply(p *replica.Partition) error {
	if w.remoteEnd != nil {
		if err := p.PrepareTruncation(w.leaderEpoch, w.remoteEnd.Offset); err != nil {
			return err
		}
		return p.StartAtRemoteEnd(w.leaderEpoch, w.remoteEnd)
	}

	switch w.kind {
	case fetchedSkipRemote:
		p.FetchRemoteRecords(w.leaderEpoch)
		return nil
	case fetchedDiverging:
		return p.ApplyDiverging(w.leaderEpoch, w.diverging, replica.Fetched{LogStart: w.logStart, Compaction: w.compaction})
	case fetchedStartAt:
		if w.startAt == w.logStart {
			return p.SkipDeleted(w.leaderEpoch, w.logStart)
		}
		return p.StartAt(w.leaderEpoch, w.startAt)
	case fetchedCorruptEpoch:
		return p.TruncateCorruptEpochs(w.leaderEpoch)
	case fetchedOutdated, fetchedMissedMarker:
		return p.DiscardOutdated(w.leaderEpoch, w.logStart)
	case fetchedRewinds:
		return p.ApplyRewinds(w.leaderEpoch, w.rewinds, replica.Fetched{HighWatermark: w.highWatermark, LogStart: w.logStart})
	case fetchedRecords:
	}
	return p.ApplyFetched(w.leaderEpoch, replica.Fetched{
		Records:       w.records,
		HighWatermark: w.highWatermark,
		LastStable:    w.lastStable,
		LogStart:      w.logStart,
		Compaction:    w.compaction,
	})
}

// FollowUp returns the work that must replace w, given the error of Apply. Only its result is passed to Report.
func (w *Work) FollowUp(err error) (next Work, ok bool) {
	if !errors.Is(err, replica.ErrMissedMarker) {
		return Work{}, false
	}
	next = w.Done()
	next.kind = fetchedMissedMarker
	return next, true
}

// Truncates reports whether the work removes records. Removing records requires fsyncs, so the caller should run such
// work in the background, where it doesn't block other partitions.
func (w *Work) Truncates() bool { return w.kind != fetchedRecords }

// AdvancesStart reports whether the work may advance the log start offset, which takes an fsync.
func (w *Work) AdvancesStart() bool { return w.advancesStart }

// Moves reports whether the work changes the log end offset.
func (w *Work) Moves() bool { return w.kind != fetchedRecords || len(w.records) > 0 }

// Report passes the result of a Work to the fetcher. It also takes the follower's position after the work, and whether
// this node is still a follower.
//
// Report returns the error if the caller should log it. Failed work is retried, and only the first of consecutive
// errors is returned.
func (f *Fetcher) Report(now int64, w *Work, at replica.FollowerPosition, following bool, err error) error {
	p := f.partitions[w.key]
	if p == nil || p.generation != w.generation {
		return nil // the partition was reset or isn't followed any more
	}
	if err == nil && !following {
		err = replica.ErrFencedLeaderEpoch
	}
	if err == nil {
		f.workSucceeded(p, positionOf(at))
		return nil
	}

	permanent := errors.Is(err, storage.ErrStorage) || errors.Is(err, replica.ErrUnknownTopicOrPartition) ||
		errors.Is(err, replica.ErrShuttingDown)
	if permanent {
		f.markFailed(p)
	} else {
		// The failed write may have set skipsRemote: a follower whose disk is full can't fetch the records that are already
		// in tiered storage, so it discards its local log and restarts at the end of the remote log. Keep the flag for the
		// retry.
		p.at.skipsRemote = at.SkipsRemote
		// A response whose records don't fit still confirms the log, and may commit it. If the leader weren't told, it could
		// ask for the truncation of committed records.
		samePosition := following && at.LeaderEpoch == p.at.leaderEpoch && at.Offset == p.at.offset
		if samePosition {
			p.at.unconfirmed = at.Unconfirmed
		}
		f.delayPartition(now, p)
	}

	roleChanged := errors.Is(err, replica.ErrFencedLeaderEpoch)
	repeated := p.errorLogged && !permanent
	if roleChanged || repeated {
		return nil
	}
	p.errorLogged = true
	return err
}

// workSucceeded has the next request list the partition if a Work has changed its position.
func (f *Fetcher) workSucceeded(p *followedPartition, at position) {
	if p.state == followedBusy {
		p.at = at
		p.failures = 0
		p.errorLogged = false
		f.markChanged(p)
		return
	}

	p.at.unconfirmed = at.unconfirmed

	// The response had no records. Send a new log start offset to the leader, because a DeleteRecords request waits until
	// the followers have reported it. A new high watermark can also change which offsets the follower serves.
	servedRangeChanged := at.logStart != p.at.logStart || at.servesFrom != p.at.servesFrom
	if p.state == followedRequested && servedRangeChanged {
		p.at = at
		f.markChanged(p)
	}
}
