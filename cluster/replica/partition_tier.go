package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// Tier is the interface through which tiered partitions use the controller and the object store. Its methods are called
// without locks.
type Tier interface {
	// Verified reports whether this broker's object store has been verified to be the one that the cluster uses. Until
	// then, no segment counts as copied.
	Verified() bool
	// AdvanceLogStart asks the controller to advance a partition's log start offset, and waits until this node has applied
	// the change.
	AdvanceLogStart(p *Partition, leaderEpoch int32, offset int64) error
	// LoadRemoteEnd returns the end offset of the partition's remote log according to the latest metadata, with the
	// producer state and leader epochs at that offset. It returns nil if the remote log is empty or ends below atLeast.
	LoadRemoteEnd(ctx context.Context, p *Partition, atLeast int64) (*RemoteEnd, error)
}

// RemoteEnd is the end of a remote log, where a replica can start its local log without fetching the earlier records.
type RemoteEnd struct {
	Offset int64
	State  storage.ResumeState
	// Aborted are the aborted transactions that overlap the last remote segment, if AbortedKnown is set.
	Aborted      []storage.AbortedTxn
	AbortedKnown bool
}

// committed reports whether a producer's transaction that is open at the end of the remote log was committed.
func (e *RemoteEnd) committed(producerID int64) bool {
	return e.AbortedKnown && !slices.ContainsFunc(e.Aborted, func(t storage.AbortedTxn) bool {
		return t.ProducerID == producerID && t.LastOffset >= e.Offset
	})
}

// tierState is the part of a Partition that only tiered storage uses.
type tierState struct {
	// pausedBefore is the first leader epoch in which this node may lead again. See PauseLeading.
	pausedBefore atomic.Int32
	// keepFrom is the first offset of an object that is missing from the store, or nil. See KeepLocalFrom.
	keepFrom atomic.Pointer[int64]
	// noSkipBefore is the first leader epoch in which this follower may again skip to the end of the remote log. See
	// FetchRemoteRecords.
	noSkipBefore atomic.Int32
}

func (t *tierState) pauses(s *partitionState) bool {
	before := t.pausedBefore.Load()
	return before > 0 && s.info.LeaderEpoch < before
}

// PauseLeading makes the leader reject requests, so that the caller can compare a log that no longer changes with the
// object store. The pause ends with the returned leader epoch, or when ResumeLeading is called.
func (p *Partition) PauseLeading() (l *storage.Log, leaderEpoch int32, err error) {
	if l, err = p.Log(); err != nil {
		return nil, 0, err
	}
	p.leadership.Lock()
	defer p.leadership.Unlock()
	s, err := p.usable()
	if err != nil {
		return nil, 0, err
	}
	p.tier.pausedBefore.Store(s.info.LeaderEpoch + 1)
	return l, s.info.LeaderEpoch, nil
}

// ResumeLeading undoes PauseLeading.
func (p *Partition) ResumeLeading() { p.tier.pausedBefore.Store(0) }

// KeepLocalFrom keeps the local records from the given offset on, because their object is missing. nil ends that.
func (p *Partition) KeepLocalFrom(offset *int64) { p.tier.keepFrom.Store(offset) }

// startForFollowers returns the offset below which followers delete their records. For a tiered partition, only the
// metadata decides that: a follower may have uncopied records that its leader lacks.
func (v view) startForFollowers() int64 {
	if v.remote != nil {
		return v.remote.Start
	}
	return v.start
}

// FollowerStart is where a follower's local log starts, according to its last fetch.
type FollowerStart struct {
	ID int32
	// Offset is -1 until the follower has fetched from this leader.
	Offset int64
	InSync bool
}

// recordFollowerStart notes where the log of a follower starts that can't fetch from this leader's local log.
func (p *Partition) recordFollowerStart(r ReplicaRead) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m := p.leader.member(r.ReplicaID); m != nil {
		m.start = r.LogStart
	}
}

// FollowerStarts describes the followers whose data directory works. It returns nil unless this node is the leader.
func (p *Partition) FollowerStarts() (starts []FollowerStart) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.leads {
		return nil
	}
	for i := range p.leader.members {
		if m := &p.leader.members[i]; !m.offline {
			starts = append(starts, FollowerStart{ID: m.id, Offset: m.start, InSync: m.inISR})
		}
	}
	return starts
}

// errBehindTier is returned by an elected leader that must first reset its log to the end of the remote log.
var errBehindTier = fmt.Errorf("%w: the new leader is loading its state from the object store", ErrNotLeader)

// remote returns the remote log, or nil unless the partition is tiered. A mirror isn't tiered until it is promoted,
// because it truncates committed records when its source does.
func (s *partitionState) remote() *metadata.RemoteLog {
	if r := s.info.Remote; r.Active() && !s.mirrorState.IsMirror() {
		return r
	}
	return nil
}

// RemoteLog returns the partition's remote log, or nil unless the partition is tiered.
func (p *Partition) RemoteLog() *metadata.RemoteLog { return p.state.Load().remote() }

// starts returns the log start offset, the local log start offset and the remote log. The local log start offset is
// loaded first, which guarantees that the returned remote log includes every segment that was deleted locally.
func (p *Partition) starts(l *storage.Log) (start, localStart int64, remote *metadata.RemoteLog) {
	localStart = l.LogStartOffset()
	remote = p.RemoteLog()
	return remote.LogStart(localStart), localStart, remote
}

// logStart returns the log start offset over both tiers.
func (p *Partition) logStart(l *storage.Log) int64 {
	start, _, _ := p.starts(l)
	return start
}

// LocalLogStartOffset is the first offset that can be read from this replica's disk, or 0 if the log can't be opened.
func (p *Partition) LocalLogStartOffset() int64 {
	l, err := p.Log()
	if err != nil {
		return 0
	}
	start, localStart, _ := p.starts(l)
	return max(start, localStart)
}

// reportLogStart replaces the local log start offset in append results with the log start offset across both tiers.
func reportLogStart(remote *metadata.RemoteLog, done []storage.Appended) {
	for i := range done {
		var rejected *storage.AppendError
		switch d := &done[i]; {
		case d.Err == nil:
			d.Info.LogStartOffset = remote.LogStart(d.Info.LogStartOffset)
		case errors.As(d.Err, &rejected) && rejected.LogStartOffset >= 0:
			rejected.LogStartOffset = remote.LogStart(rejected.LogStartOffset)
		}
	}
}

// CopiedEnd returns the offset below which the remote log has the same records as the local log.
// After an unclean election, a follower may have different records at those offsets than the object store. CopiedEnd
// then returns 0 until the follower has truncated its log.
func (p *Partition) CopiedEnd() int64 {
	l, remote := p.opened.Load(), p.RemoteLog()
	if l == nil || remote == nil || p.host.Tier == nil || !p.host.Tier.Verified() {
		return 0
	}
	committed := len(remote.Segments) - len(remote.From(p.highWatermark.Load()))
	if committed == 0 {
		return 0
	}
	last := remote.Segments[committed-1]
	if l.EpochOf(last.End-1) != last.LastEpoch {
		return 0
	}
	end := min(last.End, coveredEnd(l, remote))
	if keep := p.tier.keepFrom.Load(); keep != nil {
		end = min(end, *keep)
	}
	return end
}

// coveredEnd returns the offset up to which every record of a local log is in a segment of the remote log.
func coveredEnd(l *storage.Log, remote *metadata.RemoteLog) int64 {
	end := max(l.LogStartOffset(), remote.Start)
	for _, s := range remote.From(end) {
		if s.Base > end && l.MayHaveRecords(end, s.Base) {
			break
		}
		end = s.End
	}
	return end
}

// followRemoteStart advances the local log start offset to the log start offset in the metadata, but not beyond the
// high watermark.
func (p *Partition) followRemoteStart(l *storage.Log, remote *metadata.RemoteLog) error {
	err := l.AdvanceLogStart(min(remote.Start, p.highWatermark.Load()))
	if errors.Is(err, storage.ErrOffsetOutOfRange) {
		return nil // this replica is a follower, and its log was truncated concurrently
	}
	l.ForgetEpochsBefore(remote.Start)
	return err
}

// retainTiered applies local retention only. The leader enforces retention.ms and retention.bytes separately, through
// the controller.
func (p *Partition) retainTiered(l *storage.Log, remote *metadata.RemoteLog, now, intactEnd int64) (int, error) {
	if err := p.followRemoteStart(l, remote); err != nil {
		return 0, err
	}
	return l.RetainLocal(now, p.highWatermark.Load(), min(p.CopiedEnd(), intactEnd))
}

// deleteRemoteRecords is DeleteRecords for a tiered partition, once the offset has been checked. No lock is held.
func (p *Partition) deleteRemoteRecords(l *storage.Log, leaderEpoch int32, before int64) (DeletedRecords, error) {
	if p.host.Tier == nil {
		return DeletedRecords{}, ErrNotLeader
	}
	if err := p.host.Tier.AdvanceLogStart(p, leaderEpoch, before); err != nil {
		return DeletedRecords{}, err
	}

	deleted := DeletedRecords{Before: before, Advanced: true}
	remote := p.RemoteLog()
	if remote == nil {
		return deleted, ErrNotLeader // tiering was disabled meanwhile; the client retries
	}
	err := p.followRemoteStart(l, remote)
	if err == nil {
		deleted.LowWatermark, err = p.LowWatermark()
	}
	return deleted, err
}

// LeaderView is the state on which the leader of a tiered partition bases its tiering decisions.
type LeaderView struct {
	Log                       *storage.Log
	Remote                    *metadata.RemoteLog
	LeaderEpoch               int32
	HighWatermark, LastStable int64
}

// TieredLeader returns the leader's view of a tiered partition. It returns false unless this node leads the partition,
// the partition is tiered, and its log is usable. Whatever the caller then reads from the log is valid as long as the
// controller still has the same leader epoch.
func (p *Partition) TieredLeader() (LeaderView, bool) {
	l := p.opened.Load()
	if l == nil || l.Err() != nil || p.offline.Load() != nil {
		return LeaderView{}, false
	}
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	s, err := p.usable()
	if err != nil || s.remote() == nil {
		return LeaderView{}, false
	}
	v := p.view(l)
	return LeaderView{Log: l, Remote: s.remote(), LeaderEpoch: s.info.LeaderEpoch, HighWatermark: v.highWatermark,
		LastStable: v.lastStable}, true
}

// needsResetToRemoteEnd reports whether a log is empty and must be reset to the end of the remote log, either because
// it ends before the remote log does, or because a crash interrupted an earlier reset.
func needsResetToRemoteEnd(l *storage.Log, remote *metadata.RemoteLog) bool {
	if remote.Empty() || l.LogStartOffset() < l.LogEndOffset() {
		return false
	}
	end, last := l.LogEndOffset(), remote.Segments[len(remote.Segments)-1]
	resetInterrupted := end == last.End && last.LastEpoch >= 0 && l.EpochOf(end-1) < 0
	return end < last.End || resetInterrupted
}

// conflictsWithRemote reports whether a local log is inconsistent with the remote log: it is shorter, or has different
// records at the remote log's end. That happens after an unclean election or a power failure. The remote log takes
// precedence, because it has only committed records.
func conflictsWithRemote(l *storage.Log, remote *metadata.RemoteLog) bool {
	switch {
	case remote == nil:
		return false
	case l.LogEndOffset() < remote.Next(), needsResetToRemoteEnd(l, remote):
		return true
	case remote.Empty() || l.LogStartOffset() >= remote.End:
		return false
	}
	theirs := remote.Segments[len(remote.Segments)-1].LastEpoch
	if theirs < 0 || l.EpochOf(remote.End-1) == theirs {
		return false
	}
	// A mismatch causes the log to be discarded, so check the epoch of the batch itself. The leader epoch cache can be
	// imprecise where compaction removed batches before this replica fetched them.
	own := l.BatchEpoch(remote.End - 1)
	return own >= 0 && own != theirs
}

// skipsRemote reports whether a follower should discard its log and continue at the end of the remote log. A follower
// with an empty log does so if it is behind that offset. A follower with records does so only if it is behind and its
// disk is full, because it could not catch up otherwise.
func (t *tierState) skipsRemote(h *Host, l *storage.Log, s *partitionState) bool {
	remote := s.remote()
	if remote.Empty() || s.info.LeaderEpoch < t.noSkipBefore.Load() {
		return false
	}
	behindAndFull := l.LogEndOffset() < remote.End && h.full(h.NodeID)
	return needsResetToRemoteEnd(l, remote) || behindAndFull
}

// lostMarkers returns the producers whose transaction began in the remote log and is still open in a leader's log. Only
// records of completed transactions are copied, so the markers were lost with the end of the log. The coordinator won't
// write them again.
func lostMarkers(l *storage.Log, remote *metadata.RemoteLog) []storage.ProducerInfo {
	// The first unstable offset is never below the local log start offset.
	if first, open := l.FirstUnstableOffset(); remote == nil || !open || first > max(remote.End, l.LogStartOffset()) {
		return nil
	}
	return slices.DeleteFunc(l.Producers(), func(p storage.ProducerInfo) bool {
		return p.CurrentTxnStartOffset < 0 || p.CurrentTxnStartOffset >= remote.End
	})
}

// LostMarkerMillis returns the timestamp for a lost marker that follows the segments: that of their latest record, or
// fallback if it has none. A point-in-time restore takes it for the time at which the transaction ended.
func LostMarkerMillis(segments []metadata.RemoteSegment, fallback int64) int64 {
	if len(segments) == 0 || segments[len(segments)-1].MaxTimestamp <= 0 {
		return fallback
	}
	last := segments[len(segments)-1]
	if last.CopiedMillis > 0 { // the transaction ended before the upload, whatever timestamps its producer has set
		return min(last.MaxTimestamp, last.CopiedMillis)
	}
	return last.MaxTimestamp
}

// WriteLostMarkers ends the transactions that began in the remote log and are still open in l. Each gets the
// outcome that the last remote segment records, or is aborted if that is lost. Nothing else may append to l meanwhile.
func WriteLostMarkers(l *storage.Log, remote *metadata.RemoteLog, end *RemoteEnd, leaderEpoch int32, now int64) error {
	lost := lostMarkers(l, remote)
	if len(lost) == 0 {
		return nil
	}
	millis := LostMarkerMillis(remote.Segments, now)
	if local, err := l.MaxTimestamp(l.LogEndOffset()); err == nil {
		millis = max(millis, min(local.TimestampMillis, now))
	}
	for _, p := range lost {
		kind := batch.ControlAbort
		if end.committed(p.ProducerID) {
			kind = batch.ControlCommit
		}
		marker := batch.EndTxnMarker(millis, p.ProducerID, p.ProducerEpoch, kind, max(p.CoordinatorEpoch, 0))
		batch.SetBaseOffset(marker, l.LogEndOffset())
		batch.SetLeaderEpoch(marker, leaderEpoch)
		if _, err := l.AppendAsFollower(now, marker); err != nil {
			return err
		}
	}
	return nil
}

// checkTier prevents a newly elected leader from leading if its log contradicts the remote log, or has lost the markers
// of remote records. It must be called before s is published.
func (s *partitionState) checkTier(l *storage.Log) {
	if s.isLeader() && (conflictsWithRemote(l, s.remote()) || len(lostMarkers(l, s.remote())) > 0) {
		s.since, s.behindTier = -1, true
	}
}

// LossAccepted must be called after the log has given up damaged offsets, of which lostFrom is the first. If they held
// the markers of remote records, a leader stops leading until LeadFromRemoteEnd has written them again.
func (p *Partition) LossAccepted(lostFrom int64) {
	var w wakeups
	if p.resignForLostMarkers(lostFrom, &w) {
		p.wake(&w)
		p.host.notifyRoleChange(p)
	}
}

func (p *Partition) resignForLostMarkers(lostFrom int64, w *wakeups) bool {
	p.leadership.Lock()
	defer p.leadership.Unlock()
	p.activateMu.Lock()
	defer p.activateMu.Unlock()
	s, l := *p.state.Load(), p.opened.Load()
	if s.err != nil || !s.isLeader() || l == nil || p.host.Tier == nil {
		return false
	}
	// A marker would also end the producer's next transaction, if that has begun.
	wroteLater := func(producer storage.ProducerInfo) bool { return l.LastOffsetOf(producer.ProducerID) >= lostFrom }
	if lost := lostMarkers(l, s.remote()); len(lost) == 0 || slices.ContainsFunc(lost, wroteLater) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader.change.pending() { // resigning would forget it, although the leader epoch continues
		return false
	}
	s.since, s.behindTier = -1, true
	p.state.Store(&s)
	w.err, w.waiters = ErrNotLeader, p.waiters.takeAll(w.waiters)
	p.applyRole(l, &s, w)
	p.watchers.collect(w)
	return true
}

// BehindTier reports whether this node was elected leader, but can't lead until LeadFromRemoteEnd has repaired its log.
func (p *Partition) BehindTier() bool { return p.state.Load().behindTier }

// LeadFromRemoteEnd replaces a log that conflicts with the remote log by an empty one that starts at the end of the
// remote log, writes lost transaction markers, and then starts to lead. It applies when BehindTier returns true. It
// blocks on the object store. If the metadata changes meanwhile, it does nothing.
func (p *Partition) LeadFromRemoteEnd(ctx context.Context) error {
	before := p.state.Load()
	l := p.opened.Load()
	if !before.behindTier || l == nil || p.host.Tier == nil {
		return nil
	}
	end, err := p.host.Tier.LoadRemoteEnd(ctx, p, 0)
	if err != nil {
		return err
	}
	var w wakeups
	err = p.leadFrom(l, before, end, &w)
	p.wake(&w)
	p.host.notifyRoleChange(p)
	return p.Reason(l, err)
}

func (p *Partition) leadFrom(l *storage.Log, before *partitionState, end *RemoteEnd, w *wakeups) error {
	p.leadership.Lock()
	defer p.leadership.Unlock()
	p.activateMu.Lock()
	defer p.activateMu.Unlock()
	s := *p.state.Load()
	// During its leader epoch, only this node can change the remote log. The exception is that tiering may be disabled.
	if !s.behindTier || s.info.LeaderEpoch != before.info.LeaderEpoch || s.remote() != before.remote() {
		return nil
	}
	if end == nil {
		end = &RemoteEnd{Offset: s.remote().Next()}
	}
	if end.Offset != s.remote().Next() {
		// The end offset comes from newer metadata than this partition has applied. Do nothing now; the caller retries.
		return nil
	}
	if conflictsWithRemote(l, s.remote()) {
		if err := p.resetTo(l, end, w); err != nil {
			return err
		}
	}
	if err := l.AssignEpoch(s.info.LeaderEpoch); err != nil {
		return err
	}
	if err := WriteLostMarkers(l, s.remote(), end, s.info.LeaderEpoch, p.host.wallMillis()); err != nil {
		return err
	}
	s.since, s.behindTier = s.info.LeaderEpoch, false
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state.Store(&s)
	p.applyRole(l, &s, w)
	p.watchers.collect(w)
	return nil
}

// resetTo drops the whole log and restarts it at the end of the remote log. The leadership lock is held, and this node
// doesn't lead.
func (p *Partition) resetTo(l *storage.Log, end *RemoteEnd, w *wakeups) error {
	p.lowerHighWatermark(l, min(end.Offset, l.LogStartOffset()), w)
	if err := l.ResetTo(end.Offset, end.State); err != nil {
		return err
	}
	p.advanceHighWatermark(l, end.Offset, w)
	return nil
}

// LoadRemoteEnd returns the position at which a follower continues if it must skip the records below the given offset.
// It returns nil if the remote log ends below that offset. It blocks on the object store.
func (p *Partition) LoadRemoteEnd(ctx context.Context, offset int64) (*RemoteEnd, error) {
	if p.host.Tier == nil {
		return nil, nil //nolint:nilnil // without a store there is no remote log
	}
	return p.host.Tier.LoadRemoteEnd(ctx, p, offset)
}

// FetchRemoteRecords makes a follower fetch tiered records from its leader instead of skipping them, for the rest of
// this leader epoch. It is called when the object store fails.
func (p *Partition) FetchRemoteRecords(leaderEpoch int32) { p.tier.noSkipBefore.Store(leaderEpoch + 1) }

// StartAtRemoteEnd drops a follower's log and restarts it at the end of the remote log. Errors are those of Replicated.
func (p *Partition) StartAtRemoteEnd(leaderEpoch int32, end *RemoteEnd) error {
	var w wakeups
	err := p.asFollower(leaderEpoch, func(l *storage.Log) error { return p.resetTo(l, end, &w) })
	p.wake(&w)
	return err
}
