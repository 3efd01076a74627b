package replica

import (
	"context"
	"errors"

	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// ErrNotCommittedYet means that a replica may have the wanted records, but doesn't know yet that they are committed.
var ErrNotCommittedYet = errors.New("its high watermark has not reached these offsets")

// ReadIntact returns records for the repair of another replica (see storage.Log.ReadIntact). It works on the leader
// and on followers. leaderEpoch is the latest one that the other replica knows, or 0 if its broker doesn't tell.
func (p *Partition) ReadIntact(
	leaderEpoch int32, wanted storage.OffsetRange, maxBytes int64,
) (storage.IntactRecords, error) {
	l, err := p.logNoWait()
	if err != nil {
		return storage.IntactRecords{}, err
	}
	undamaged := l.Integrity().Damaged().FirstOutside(wanted)
	if undamaged.Empty() {
		return storage.IntactRecords{}, nil
	}
	wanted.Start = undamaged.Start
	end := p.offeredEnd(l, leaderEpoch)
	if wanted.Start >= end && wanted.Start < l.LogEndOffset() {
		return storage.IntactRecords{}, ErrNotCommittedYet
	}
	wanted.End = min(wanted.End, end)
	return l.ReadIntact(wanted, maxBytes)
}

// offeredEnd returns the offset below which this replica's records may repair another. Above the high watermark they
// may have diverged. But a leader with too small an ISR commits nothing until its followers have passed its holes, so a
// follower then offers all that this leader has agreed with. If the other replica knows of a later leader epoch, the
// follower has missed an election, and the new leader may have written other records there.
func (p *Partition) offeredEnd(l *storage.Log, othersLeaderEpoch int32) int64 {
	s := p.state.Load()
	missedElection := s.info.LeaderEpoch < othersLeaderEpoch
	if len(s.info.ISR) < s.minISR && p.guard.agreesWithLeader(s) && !missedElection {
		return l.LogEndOffset()
	}
	return p.highWatermark.Load()
}

// Fingerprints describes batches for a comparison with another replica (see storage.Log.Fingerprints). It ignores the
// high watermark: the other replica asks only for committed offsets, and may have learned of them first.
func (p *Partition) Fingerprints(wanted storage.OffsetRange) (storage.Fingerprints, error) {
	l, err := p.logNoWait()
	if err != nil {
		return storage.Fingerprints{}, err
	}
	return l.Fingerprints(wanted)
}

// FingerprintSum is like Fingerprints, but lists no batches.
func (p *Partition) FingerprintSum(wanted storage.OffsetRange) (storage.Fingerprints, error) {
	l, err := p.logNoWait()
	if err != nil {
		return storage.Fingerprints{}, err
	}
	return l.FingerprintSum(wanted)
}

// ReadIntactRemote is like ReadIntact, for the partition's records in the object store. It blocks until they are
// downloaded.
func (p *Partition) ReadIntactRemote(
	ctx context.Context, wanted storage.OffsetRange, maxBytes int64,
) (storage.IntactRecords, error) {
	remote := p.RemoteLog()
	if remote == nil || len(remote.Segments) == 0 {
		return storage.IntactRecords{}, nil
	}
	if p.host.Remote == nil {
		return storage.IntactRecords{}, errNoRemoteReader
	}
	wanted.Start = max(wanted.Start, remote.Segments[0].Base)
	found, err := AwaitRemote(ctx, p, func() (object.Result, error) {
		return p.host.Remote.Read(p.tiered().objectLog(remote.Segments), object.Request{Offset: wanted.Start,
			UpTo: wanted.End, MaxBytes: maxBytes, AtLeastOne: true, Unmetered: true})
	})
	if err != nil {
		return storage.IntactRecords{}, err
	}
	defer found.Records.Release()
	records, err := found.Records.Copy()
	return storage.IntactRecords{Covers: storage.OffsetRange{Start: wanted.Start, End: found.Records.Next},
		Records: records}, err
}

// verifyRefetched checks the records that a follower has failed to append. If they are corrupt, their segment becomes
// suspect, and is repaired.
func verifyRefetched(l *storage.Log, r ReplicaRead) {
	_, _ = l.ReadIntact(storage.OffsetRange{Start: r.Offset, End: l.LogEndOffset()}, r.MaxBytes)
}
