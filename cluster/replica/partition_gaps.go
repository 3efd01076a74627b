package replica

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// This file applies a log's gaps (storage/gaps.go) to the choice of a read replica, and to open transactions.

// EncodeServesFrom returns ReplicaRead.ServesFrom as the ReplicaDirectoryId of a follower's Fetch request. In Kafka only
// the metadata quorum uses that field, so older leaders ignore it, and it is omitted while it is zero. A tagged field of
// our own would be dropped by package wire/guard.
func EncodeServesFrom(offset int64) (field [16]byte) {
	binary.BigEndian.PutUint64(field[:], uint64(offset))
	return field
}

// DecodeServesFrom is the inverse of EncodeServesFrom.
func DecodeServesFrom(field [16]byte) int64 { return int64(binary.BigEndian.Uint64(field[:])) }

// servesFrom returns the first offset for which a leader may send consumers to this follower.
func servesFrom(l *storage.Log) int64 {
	if mayLackMarker(l) {
		return math.MaxInt64
	}
	return l.CompleteFrom()
}

// mayLackMarker reports whether the transaction that holds back the last stable offset may have ended in a gap.
func mayLackMarker(l *storage.Log) bool {
	first, open := l.FirstUnstableOffset()
	return open && first < l.CompleteFrom()
}

// stallsAtGap reports whether a gap in a follower's log would keep a consumer from making progress.
func stallsAtGap(l *storage.Log, v view, r *ReadRequest) bool {
	if r.Isolation == ReadCommitted && v.lastStable < v.highWatermark && mayLackMarker(l) {
		return true
	}
	return slices.ContainsFunc(l.Unreadable(), func(hole storage.OffsetRange) bool {
		return hole.Start <= r.Offset && r.Offset < hole.End
	})
}

// GapsChanged must be called after damage was found, repaired or given up. Waiting fetches read again, and a follower
// tells its leader which offsets it can serve.
func (p *Partition) GapsChanged() { p.OldestDeleted() }

// TxnsInDoubt returns a leader's open transactions whose markers may be lost, and its leader epoch. A marker may have
// been in a recorded loss, or at an end of the log that was lost without a trace before this process opened it.
func (p *Partition) TxnsInDoubt() (idle []storage.IdleTxn, leaderEpoch int32) {
	l, s := p.opened.Load(), p.state.Load()
	if l == nil || s.since < 0 || s.mirrorState.IsMirror() { // a mirror's coordinators are in another cluster
		return nil, -1
	}
	idle = l.TxnsIdleSince(max(p.found.end, l.CompleteFrom()))
	if len(idle) == 0 || p.Serving() != nil {
		return nil, -1
	}
	return idle, s.info.LeaderEpoch
}
