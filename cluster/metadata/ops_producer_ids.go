package metadata

import (
	"errors"
	"math"
)

// ProducerIDBlock is how many producer IDs a broker reserves at a time (KIP-730).
const ProducerIDBlock = 1000

// maxBlockMillis keeps a clock that is far ahead from using up all IDs.
const maxBlockMillis = 1 << 52 / ProducerIDBlock

var errNoProducerIDs = errors.New("producer IDs are exhausted")

// AllocateProducerIDs reserves the next block of producer IDs. Its result is the block's first ID.
//
// The record of allocated IDs can be lost while producers keep running, with in-memory storage or after a restore from
// backup. The records of a second producer with the same ID would be dropped as duplicates. So IDs increase with time,
// by one block per Unix millisecond. They stay below 2^53, so that JSON parsers represent them exactly.
type AllocateProducerIDs struct{}

// NeedsSync returns true: an ID must not be allocated twice, even after a power loss with --durability os.
func (AllocateProducerIDs) NeedsSync() bool { return true }

func (AllocateProducerIDs) Decide(img *Image, env Env) (Decision, error) {
	first := max(env.Former.nextProducerID(img), min(env.NowMillis, maxBlockMillis)*ProducerIDBlock)
	if first > math.MaxInt64-ProducerIDBlock {
		return Decision{}, errNoProducerIDs
	}
	return Decision{Records: []Record{ProducerIDsRecord{Next: first + ProducerIDBlock}}, Result: first}, nil
}
