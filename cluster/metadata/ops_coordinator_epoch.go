package metadata

import "github.com/twmb/franz-go/pkg/kerr"

// maxCoordinatorEpoch leaves room for later elections, whatever epoch a marker claims.
const maxCoordinatorEpoch = 1 << 30

// RaiseCoordinatorEpoch raises the leader epoch of a partition of __transaction_state, which is the epoch of that
// partition's transaction coordinator. The coordinator needs that if a log from another cluster holds markers with a
// higher epoch than its own. The leader and the ISR stay the same. The operation has no result.
type RaiseCoordinatorEpoch struct {
	Partition int32
	// From is the epoch of the coordinator that asks. It must be current, so that a replaced coordinator stays fenced.
	From int32
	To   int32
}

// NeedsSync returns true: markers with the new epoch are written next.
func (RaiseCoordinatorEpoch) NeedsSync() bool { return true }

// Decide returns the partition's record.
func (op RaiseCoordinatorEpoch) Decide(img *Image, _ Env) (Decision, error) {
	p := img.Partition(TransactionStateTopic, op.Partition)
	switch {
	case p == nil:
		return Decision{}, NewAPIError(kerr.UnknownTopicOrPartition, "%s has no partition %d.", TransactionStateTopic,
			op.Partition)
	case p.LeaderEpoch != op.From:
		return Decision{}, NewAPIError(kerr.FencedLeaderEpoch, "The coordinator epoch is %d, not %d.", p.LeaderEpoch, op.From)
	case op.To > maxCoordinatorEpoch:
		return Decision{}, NewAPIError(kerr.InvalidRequest, "Coordinator epoch %d is above the limit of %d.", op.To,
			maxCoordinatorEpoch)
	case op.To <= op.From:
		return Decision{}, nil
	}
	return Decision{Records: []Record{withLeaderEpoch(img.Topic(TransactionStateTopic), int(op.Partition), op.To)}}, nil
}
