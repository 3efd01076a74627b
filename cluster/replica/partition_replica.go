package replica

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"sort"

	"github.com/kbroker/kbroker/storage"
)

// This file is the leader's side of a follower's fetch. The follower's side is in partition_follower.go.

// ErrOffsetMovedToTieredStorage means that a follower has requested an offset that is only in tiered storage. The
// leader never sends such records to followers. The ReadResult that is returned with this error has a valid high
// watermark and log start offset.
var ErrOffsetMovedToTieredStorage = errors.New("offset moved to tiered storage")

// ReplicaRead is a follower's fetch request for one partition.
type ReplicaRead struct {
	// ReplicaID is the fetching broker, ReplicaEpoch its broker epoch or -1 (KIP-903).
	ReplicaID    int32
	ReplicaEpoch int64
	// Offset is the replica's log end offset, or its synced end offset with fsync durability. LogStart is its log start
	// offset.
	Offset, LogStart int64
	// ServesFrom is the first offset for which consumers may be sent to the replica (see servesFrom).
	ServesFrom int64
	// Unconfirmed is the number of offsets in front of Offset whose records the leader may never have had.
	Unconfirmed int64
	// RewindID identifies the latest rewind of the replica's log, and is 0 if it has had none. NamesRewind is false for
	// brokers before format version 19.
	RewindID    int64
	NamesRewind bool
	MaxBytes    int64
	// AtLeastOne returns the first batch even if it is larger than MaxBytes.
	AtLeastOne bool
	// CurrentLeaderEpoch is the leader epoch that the replica knows. LastFetchedEpoch is that of its last record, -1 if
	// it has none.
	CurrentLeaderEpoch, LastFetchedEpoch int32
	// Again is set if the replica was already sent the records from Offset on, and fetches them again because it could not
	// append them.
	Again bool
	// SinglePartition is set if the fetch has no other partition. Watchers may then complete their delayed fetches
	// synchronously, inside ReadAsReplica.
	SinglePartition bool
}

// EncodeOwnFields returns the fields of ReplicaRead that Kafka doesn't have, as the ReplicaDirectoryId of a follower's
// Fetch request. In Kafka only the metadata quorum uses that field, so older leaders ignore it, and it is omitted while
// it is zero. A tagged field of our own would be dropped by package wire/guard.
func EncodeOwnFields(servesFrom, unconfirmed int64) (field [16]byte) {
	binary.BigEndian.PutUint64(field[:8], uint64(servesFrom))
	binary.BigEndian.PutUint64(field[8:], uint64(unconfirmed))
	return field
}

// DecodeOwnFields is the inverse of EncodeOwnFields.
func DecodeOwnFields(field [16]byte) (servesFrom, unconfirmed int64) {
	return int64(binary.BigEndian.Uint64(field[:8])), int64(binary.BigEndian.Uint64(field[8:]))
}

// ReadAsReplica returns the records that a follower is missing, up to the log end offset. It also records the replica's
// position, which may commit records and make the replica join the ISR. The high watermark in the result already
// reflects that position.
//
// It doesn't wait for records. Errors are those of Read, and also ErrUnknownLeaderEpoch if this node doesn't know the
// replica yet, and ErrStaleBrokerEpoch if the replica's broker sent the fetch before its last restart.
func (p *Partition) ReadAsReplica(r ReplicaRead) (ReadResult, error) {
	l, err := p.logNoWait()
	if err != nil {
		return ReadResult{}, err
	}

	// The fetch offset acknowledges all earlier records. Requests that waited only for this follower complete here.
	w := wakeups{mayServe: r.SinglePartition}
	result, err := p.replicaFetched(l, r, &w)
	p.wake(&w)
	if err != nil || result.Diverging != nil {
		return result, err
	}
	logEnd := result.LogEndOffset
	if r.Offset >= logEnd {
		return result, nil
	}

	// This comes before the read, because compaction raises the bound after it has removed records.
	if below := min(l.CleanedBelow(), logEnd); r.Offset < below {
		result.Compaction.CleanedBelow = below
	}

	p.io.reads.Begin(p.host.NowMillis)
	if r.Again {
		verifyRefetched(l, r)
	}
	result.Records, err = l.ReadAsFollower(r.Offset, logEnd, r.MaxBytes, r.AtLeastOne)
	p.io.reads.End(p.host.NowMillis)
	if errors.Is(err, storage.ErrDamaged) && mayFillHole(l, r.Offset) {
		// The follower offers its records for the repair once it knows that they are this leader's (see offeredEnd). An
		// error wouldn't tell it that.
		result.Records = noRecords(r.Offset)
		return result, nil
	}
	if err != nil {
		return ReadResult{}, p.Reason(l, err)
	}

	// This comes after the read, because compaction raises the bound before it removes anything. The high watermark
	// doesn't limit the bound: after a crash, it may be far lower than it was.
	if below := min(l.DeletionsRemovedBelow(), logEnd); r.Offset < below {
		result.Compaction.DeletionsRemovedBelow = below
	}
	return result, nil
}

// replicaFetched is like ReadAsReplica, but doesn't read the records.
func (p *Partition) replicaFetched(l *storage.Log, r ReplicaRead, w *wakeups) (ReadResult, error) {
	scanned := p.scanStartForFollower(l, r)
	p.leadership.RLock()
	defer p.leadership.RUnlock()

	s, err := p.checkReplicaFetch(r)
	if err != nil {
		return ReadResult{}, err
	}
	if result, differs := p.otherHistory(l, r); differs {
		return result, nil
	}
	if err := s.compareStartWithFollower(p.host, l, r, scanned); err != nil {
		return ReadResult{}, err
	}

	v := p.view(l)
	result := ReadResult{Records: noRecords(r.Offset)}
	onlyRemote := v.start <= r.Offset && r.Offset < v.localStart
	if onlyRemote {
		result.HighWatermark = v.highWatermark
		result.LastStableOffset = -1
		result.LogStartOffset = v.start
		p.recordFollowerStart(r)
		return result, ErrOffsetMovedToTieredStorage
	}

	result.Diverging, err = p.followerDivergence(l, s, v, r)
	if err != nil {
		return ReadResult{}, err
	}
	if err := p.checkCommonPrefix(l, s, r, result.Diverging); err != nil {
		return ReadResult{}, err
	}
	if result.Diverging != nil && mayHideEpoch(l, *result.Diverging, r.LastFetchedEpoch) {
		result.Compaction.CleanedBelow = result.Diverging.EndOffset
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	follower := p.leader.member(r.ReplicaID)
	if follower == nil {
		return ReadResult{}, fmt.Errorf("%w: broker %d is not a known replica of %v", ErrUnknownLeaderEpoch,
			r.ReplicaID, p.tp)
	}
	if result.Diverging != nil {
		// The follower's last records aren't the leader's, so its offset acknowledges nothing.
		p.leader.diverged(r.ReplicaID, r.LastFetchedEpoch, l.EpochOf(p.leader.epochStart-1))
	} else {
		p.recordFollowerPosition(l, follower, r, w)
	}

	v = p.view(l) // this fetch may have advanced the high watermark
	result.HighWatermark = v.highWatermark
	result.LastStableOffset = v.lastStable
	result.LogStartOffset = v.startForFollowers()
	result.LogEndOffset = v.end
	return result, nil
}

// checkReplicaFetch returns the partition's state if this node leads it in the epoch that the follower expects, and the
// fetch comes from the current process of the follower's broker.
func (p *Partition) checkReplicaFetch(r ReplicaRead) (*partitionState, error) {
	// Follower fetches don't require a lease: nothing is committed unless the whole ISR still follows this leader.
	// Rejecting them would only make the followers lag when the lease is renewed. But they do require a
	// registration: until then, the metadata describes the log that the broker's previous process had.
	s, err := p.leading(p.host.registered())
	if err != nil {
		return nil, err
	}
	if err := p.CheckEpoch(r.CurrentLeaderEpoch); err != nil {
		return nil, err
	}

	if r.ReplicaEpoch < 0 {
		return s, nil
	}
	if broker := p.host.Metadata.Broker(r.ReplicaID); broker != nil && r.ReplicaEpoch < broker.Epoch {
		return nil, fmt.Errorf("%w: broker %d fetched with epoch %d, but its current epoch is %d", ErrStaleBrokerEpoch,
			r.ReplicaID, r.ReplicaEpoch, broker.Epoch)
	}
	return s, nil
}

// followerDivergence returns the diverging epoch that makes a follower truncate its log, or nil if it needn't.
func (p *Partition) followerDivergence(l *storage.Log, s *partitionState, v view,
	r ReplicaRead) (*storage.EpochEnd, error) {
	compare := divergence
	if s.mirrorState.IsMirror() {
		compare = mirrorDivergence
	}

	diverging, err := compare(l, v, r.Offset, r.LastFetchedEpoch)
	if err != nil {
		return nil, err
	}
	if diverging == nil {
		if diverging, err = divergenceInGap(l, s.info.LeaderEpoch, r); err != nil {
			return nil, err
		}
	}

	switch {
	case diverging != nil:
		return diverging, p.guard.mayAnnounceDivergence(s, l, *diverging)
	case p.guard.mayStartInAbandonedHistory(s, v, r):
		return &storage.EpochEnd{Epoch: -1, EndOffset: v.start}, nil
	case p.mayDivergeInDeleted(l, s, v, r):
		return &storage.EpochEnd{Epoch: r.LastFetchedEpoch, EndOffset: r.Offset - r.Unconfirmed}, nil
	}
	return nil, nil //nolint:nilnil // the logs have not diverged
}

// mayDivergeInDeleted reports whether a follower ends at the log start offset, with unconfirmed records whose epoch
// this log has forgotten. If they have diverged, the follower would keep their producers and transactions, and might
// end within this log's first batch. Without them, it is out of range, and restarts at the log start offset.
func (p *Partition) mayDivergeInDeleted(l *storage.Log, s *partitionState, v view, r ReplicaRead) bool {
	if r.Unconfirmed <= 0 || r.Offset != v.start || l.EpochOf(v.start) == r.LastFetchedEpoch {
		return false
	}
	return !s.info.Electable(r.ReplicaID) && !p.hasFetched(r.ReplicaID)
}

// recordFollowerPosition passes a valid fetch to the leader state machine, and collects in w what that makes due. mu is
// held.
func (p *Partition) recordFollowerPosition(l *storage.Log, follower *member, r ReplicaRead, w *wakeups) {
	follower.servesFrom = r.ServesFrom
	if follower.start != r.LogStart { // DeleteRecords waits for the followers' log start offsets
		p.watchers.starts.collect(w)
	}
	if r.Again {
		p.leader.recordRepeatedFetch(p.host.NowMillis(), r.ReplicaID, r.Offset, p.host.full(r.ReplicaID))
	}

	oldHighWatermark := p.leader.highWatermark
	w.readable = p.leader.fetched(p.host.NowMillis(), r.ReplicaID, r.ReplicaEpoch, r.Offset, r.LogStart, p.host.eligible)
	p.publishLeaderChanges(l, oldHighWatermark, w)
}

// divergence validates a fetch offset. If lastFetchedEpoch isn't negative, it also checks that the record before offset
// has that epoch in this log (KIP-595). If not, it returns the diverging epoch: the largest epoch in this log that
// isn't above lastFetchedEpoch, and its end offset.
func divergence(l *storage.Log, v view, offset int64, lastFetchedEpoch int32) (*storage.EpochEnd, error) {
	if offset < v.start {
		return nil, storage.ErrOffsetOutOfRange
	}

	// The epoch is checked before the log end offset: a reader that is ahead of this log needs to know where to truncate.
	if lastFetchedEpoch >= 0 {
		end := l.EndOffsetForEpoch(lastFetchedEpoch)
		if end.Epoch < 0 || end.EndOffset < 0 {
			return nil, storage.ErrOffsetOutOfRange
		}
		// No checksum covers the leader epoch checkpoint, so the batch has the last word.
		checkpointDiffers := end.Epoch < lastFetchedEpoch || end.EndOffset < offset
		if checkpointDiffers && !hasEpochAt(l, v, offset-1, lastFetchedEpoch) {
			return &end, nil
		}
	}

	if offset > v.end {
		return nil, storage.ErrOffsetOutOfRange
	}
	return nil, nil //nolint:nilnil // the logs have not diverged
}

// divergenceInGap makes a follower truncate the unconfirmed records that lie in a gap at the end of their epoch. A log
// that was copied after a compaction doesn't know where in that gap the next epoch began. So these records either have
// diverged, or were removed by compaction, and the follower needs them in neither case.
func divergenceInGap(l *storage.Log, leaderEpoch int32, r ReplicaRead) (*storage.EpochEnd, error) {
	if r.Unconfirmed <= 0 || r.LastFetchedEpoch < 0 {
		return nil, nil //nolint:nilnil // the logs have not diverged
	}
	epochEnd := l.EndOffsetForEpoch(r.LastFetchedEpoch).EndOffset
	if l.EpochOf(epochEnd) == leaderEpoch {
		return nil, nil //nolint:nilnil // a leader knows where its own epoch began
	}
	var readErr error
	isGapFrom := func(offset int64) bool {
		isGap, err := l.IsGap(storage.OffsetRange{Start: offset, End: epochEnd})
		readErr = cmp.Or(readErr, err)
		return isGap
	}
	if !isGapFrom(r.Offset - 1) {
		return nil, readErr
	}

	first := r.Offset - r.Unconfirmed
	kept := sort.Search(int(r.Unconfirmed-1), func(i int) bool { return isGapFrom(first + int64(i)) })
	return &storage.EpochEnd{Epoch: r.LastFetchedEpoch, EndOffset: first + int64(kept)}, readErr
}

// mayHideEpoch reports whether a diverging epoch ends in a gap, in which the follower's last epoch may have been.
func mayHideEpoch(l *storage.Log, diverging storage.EpochEnd, lastFetchedEpoch int32) bool {
	if diverging.Epoch >= lastFetchedEpoch {
		return false
	}
	isGap, err := l.IsGap(storage.OffsetRange{Start: diverging.EndOffset - 1, End: diverging.EndOffset})
	return isGap && err == nil
}

// hasEpochAt reports whether the batch with the given offset is in the local log, and has that leader epoch.
func hasEpochAt(l *storage.Log, v view, offset int64, epoch int32) bool {
	return offset >= v.localStart && offset < v.end && l.BatchEpoch(offset) == epoch
}
