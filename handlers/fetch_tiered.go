package handlers

import "github.com/kbroker/kbroker/cluster/replica"

// futureReplica is the replica ID of Kafka's future replicas, which are the copies that a move between log directories
// creates.
const futureReplica = -3

// readMovedToTier handles a future replica's fetch at an offset below the local log start offset. Like a follower, a
// future replica gets OFFSET_MOVED_TO_TIERED_STORAGE instead of records from tiered storage (rule FETCH-36 in
// kafka-rules.md).
func readMovedToTier(p Partition, r replica.ReadRequest) (replica.ReadResult, error) {
	// A read of zero bytes validates the request and returns the offsets, without downloading anything.
	r.MaxBytes, r.AtLeastOne = 0, false
	result, err := p.Read(r)
	if err != nil || result.Diverging != nil {
		return result, err
	}
	result.LastStableOffset, result.Aborted = -1, nil
	return result, replica.ErrOffsetMovedToTieredStorage
}
