package replica

import (
	"errors"
	"sync/atomic"

	"github.com/kbroker/kbroker/storage"
)

// ErrResigning means that a follower has not truncated its log yet, because it could still be elected.
var ErrResigning = errors.New("the replica must not be electable when it removes committed records")

// resignation is a follower's request to leave the ISR, the ELR and the last known ELR, which the Reporter sends to the
// controller. Partition.ApplyDiverging says why.
type resignation struct {
	// partitionEpoch is the only one in which the request is valid. It therefore ends with the removal, and can't remove
	// a replica that has rejoined.
	partitionEpoch int32
	// ignored is set if the controller that has received the request runs a version without resignations.
	ignored atomic.Bool
}

// Resigning reports whether the follower waits for the controller before it truncates its log.
func (p *Partition) Resigning() bool {
	r := p.findings.resignationIn(p.state.Load().info.PartitionEpoch)
	return r != nil && !r.ignored.Load()
}

// resign returns ErrResigning while the follower is electable. If the controller can't change that, waiting would
// never end, so the follower may continue. It is then still electable, and must keep a copy of its records.
func (p *Partition) resign(leaderEpoch int32) (stillElectable bool, err error) {
	var isNew bool
	err = p.asFollower(leaderEpoch, func(*storage.Log) error {
		s := p.state.Load()
		if !s.info.Electable(p.host.NodeID) {
			return nil
		}

		switch r := p.findings.resignationIn(s.info.PartitionEpoch); {
		case r == nil:
			p.findings.resignation.Store(&resignation{partitionEpoch: s.info.PartitionEpoch})
			isNew = true
		case r.ignored.Load():
			stillElectable = true
			return nil
		}
		return ErrResigning
	})
	if isNew && p.host.OnResignation != nil {
		p.host.OnResignation()
	}
	return stillElectable, err
}

// committedEnd returns the offset below which this follower knows its offsets to be committed. Only committed records
// are compacted or deleted, and a crash can leave the high watermark below them.
func (p *Partition) committedEnd(l *storage.Log) int64 {
	return max(p.highWatermark.Load(), l.KnownCompactedBelow(), l.LogStartOffset())
}
