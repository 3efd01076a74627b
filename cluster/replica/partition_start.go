package replica

import (
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// Followers delete the records below their leader's log start offset. A replica whose own start is unverified therefore
// compares it with another replica's at the first fetch, as leader or as follower. If the other has earlier records,
// they are repaired like any other damage.

// StartInDoubt reports whether a log may have lost its first records. Those that are in tiered storage, or that the
// metadata has deleted, don't count: each replica of a tiered partition starts where its local retention has left it.
func StartInDoubt(l *storage.Log, remote *metadata.RemoteLog) bool {
	return !l.StartVerified() && l.LogStartOffset() > remote.Next()
}

// comparesWithLeader reports whether a leader's log start offset verifies this follower's. The leader of a tiered
// partition doesn't send its local one, so the scrubber asks for the DoubtfulOffsets instead.
func (s *partitionState) comparesWithLeader(l *storage.Log, other int64) bool {
	return !l.StartVerified() && other >= 0 && s.remote() == nil
}

// scanStartForLeader prepares compareStartWithLeader. No lock is held.
func (p *Partition) scanStartForLeader(other int64) storage.StartScan {
	if l := p.opened.Load(); l != nil && p.state.Load().comparesWithLeader(l, other) {
		return l.ScanStart(other)
	}
	return storage.StartScan{}
}

// compareStartWithLeader verifies a follower's log start offset.
func (s *partitionState) compareStartWithLeader(l *storage.Log, other int64, scanned storage.StartScan) error {
	if !s.comparesWithLeader(l, other) {
		return nil
	}
	return l.CompareScannedStart(other, scanned)
}

// mayBeTiered reports whether a leader's local log may start behind records that weren't deleted.
func (p *Partition) mayBeTiered(l *storage.Log) bool {
	return p.RemoteLog() != nil || l.Config().Tiering.Enabled
}

// followsLoss reports whether the record before an offset is lost. A leader then lists that offset as its earliest,
// although nothing has deleted the records, and their files may come back.
func followsLoss(l *storage.Log, offset int64) bool {
	return l.Integrity().Lost().Contains(storage.OffsetRange{Start: offset - 1, End: offset})
}

// DoubtfulOffsets returns the offsets in front of a tiered partition's local log that the replica may have lost, and
// that aren't in tiered storage.
func (p *Partition) DoubtfulOffsets() storage.OffsetRange {
	l, remote := p.opened.Load(), p.RemoteLog()
	if l == nil || remote == nil || !StartInDoubt(l, remote) {
		return storage.OffsetRange{}
	}
	return storage.OffsetRange{Start: remote.Next(), End: l.LogStartOffset()}
}

// witnessedStart returns the log start offset that a fetch shows, if it is evidence. A follower is evidence of a loss
// if it has the records in front of the leader's first. It is evidence against one only if it is in sync, because a new
// follower copies the leader's start.
func (s *partitionState) witnessedStart(l *storage.Log, r ReplicaRead) (offset int64, isEvidence bool) {
	start := l.LogStartOffset()
	hasEarlier := r.LogStart < start && r.Offset >= start
	agrees := r.LogStart >= start && slices.Contains(s.info.ISR, r.ReplicaID)
	witness := hasEarlier || agrees
	return max(r.LogStart, s.remote().Next()), r.LogStart >= 0 && witness
}

// comparesWithFollower reports whether the leader's log start offset is in doubt, and the fetch is a replica's.
func (s *partitionState) comparesWithFollower(l *storage.Log, r ReplicaRead) bool {
	return StartInDoubt(l, s.remote()) && slices.Contains(s.info.Replicas, r.ReplicaID)
}

// scanStartForFollower prepares compareStartWithFollower. No lock is held.
func (p *Partition) scanStartForFollower(l *storage.Log, r ReplicaRead) storage.StartScan {
	if l.StartVerified() {
		return storage.StartScan{}
	}
	s, err := p.checkReplicaFetch(r)
	if err != nil || !s.comparesWithFollower(l, r) {
		return storage.StartScan{}
	}
	if other, isEvidence := s.witnessedStart(l, r); isEvidence {
		return l.ScanStart(other)
	}
	return storage.StartScan{}
}

// compareStartWithFollower verifies a leader's log start offset.
func (s *partitionState) compareStartWithFollower(h *Host, l *storage.Log, r ReplicaRead,
	scanned storage.StartScan) error {
	if !s.comparesWithFollower(l, r) {
		return nil
	}
	if other, isEvidence := s.witnessedStart(l, r); isEvidence {
		return l.CompareScannedStart(other, scanned)
	}
	if r.Offset < l.LogStartOffset() && s.expectsBetterWitness(h, r.ReplicaID) {
		return errStartUnverified
	}
	return nil
}

// StartKnown returns an error while the log start offset may be that of a lost segment, and another replica is expected
// to tell. A consumer would skip the records before it.
func (p *Partition) StartKnown() error {
	s, l := p.state.Load(), p.opened.Load()
	if l != nil && StartInDoubt(l, s.remote()) && s.expectsBetterWitness(p.host, -1) {
		return errStartUnverified
	}
	return nil
}

// errStartUnverified delays consumers, and a follower that would drop its log to restart at its leader's start.
var errStartUnverified = fmt.Errorf("%w: its log start offset is not verified yet", ErrNotLeader)

// expectsBetterWitness reports whether there are any betterWitnesses.
func (s *partitionState) expectsBetterWitness(h *Host, follower int32) bool {
	return len(s.betterWitnesses(h, follower)) > 0
}

// betterWitnesses returns the other followers that have all committed records, unlike the given one. They count even
// while they are down: the given one would copy the leader's start and confirm it, and they would delete to match.
func (s *partitionState) betterWitnesses(h *Host, follower int32) []int32 {
	complete := slices.Concat(s.info.ISR, s.info.ELR, s.info.LastKnownELR)
	if slices.Contains(complete, follower) {
		return nil
	}
	return slices.DeleteFunc(complete, func(id int32) bool {
		return id == h.NodeID || h.Metadata.Broker(id) == nil || slices.Contains(s.info.Offline, id)
	})
}
