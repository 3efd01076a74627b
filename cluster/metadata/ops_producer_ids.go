package metadata

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math"
)

// ProducerIDBlock is how many producer IDs a broker reserves at a time (KIP-730).
const ProducerIDBlock = 1000

// maxBlockMillis caps the timestamp from which producer IDs are derived, so that a clock that is far ahead can't use up
// all IDs.
const maxBlockMillis = 1 << 52 / ProducerIDBlock

var errNoProducerIDs = errors.New("cannot allocate producer IDs: all IDs have been used")

// AllocateProducerIDs reserves the next block of producer IDs. Its result is the block's first ID.
//
// With in-memory storage or after a restore from backup, the cluster can lose track of the allocated IDs while
// producers keep running. If it allocated an ID that is still in use, the second producer's records would be dropped as
// duplicates. To prevent that, the block number (the first ID divided by ProducerIDBlock) is at least the current Unix
// time in milliseconds plus clusterBlockOffset. IDs stay below 2^53, so that JSON parsers represent them exactly.
type AllocateProducerIDs struct{}

// NeedsSync returns true: an ID must not be allocated twice, even after a power loss with --durability os.
func (AllocateProducerIDs) NeedsSync() bool { return true }

func (AllocateProducerIDs) Decide(img *Image, env Env) (Decision, error) {
	block := min(env.NowMillis, maxBlockMillis) + clusterBlockOffset(img.ClusterID)
	first := max(env.Former.nextProducerID(img), block*ProducerIDBlock)
	if first > math.MaxInt64-ProducerIDBlock {
		return Decision{}, errNoProducerIDs
	}
	return Decision{Records: []Record{ProducerIDsRecord{Next: first + ProducerIDBlock}}, Result: first}, nil
}

// clusterBlockOffset keeps two clusters from allocating the same block when they allocate in the same millisecond. A
// cluster link that forwards writes (Link.Forward) puts the batches of both clusters' producers into one log. If two of
// those producers had the same ID, records would be dropped as duplicates.
func clusterBlockOffset(clusterID string) int64 {
	sum := sha256.Sum256([]byte(clusterID))
	return int64(binary.BigEndian.Uint64(sum[:]) % maxBlockMillis)
}
