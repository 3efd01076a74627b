package metadata

import (
	"errors"
	"math"
)

// ProducerIDBlock is how many producer ids a broker reserves at a time (KIP-730).
const ProducerIDBlock = 1000

// maxBlockMillis keeps a clock that is far ahead from using up all ids.
const maxBlockMillis = 1 << 52 / ProducerIDBlock

var errNoProducerIDs = errors.New("producer IDs are exhausted")

// AllocateProducerIDs reserves the next block of producer ids. Its result is the block's first id.
//
// Metadata can forget which ids were given out, while the producers live on: in memory, or after a restored backup.
// A second producer with the same id would have its records taken for duplicates. So ids go up with the time: each
// millisecond since 1970 has one block. They stay below 2^53, which JSON's readers count exactly.
type AllocateProducerIDs struct{}

// Lasting is true: an ID must not be allocated twice, even after a power loss in os mode.
func (AllocateProducerIDs) Lasting() bool { return true }

func (AllocateProducerIDs) Decide(img *Image, env Env) (Decision, error) {
	first := max(env.Former.nextProducerID(img), min(env.NowMillis, maxBlockMillis)*ProducerIDBlock)
	if first > math.MaxInt64-ProducerIDBlock {
		return Decision{}, errNoProducerIDs
	}
	return Decision{Records: []Record{ProducerIDsRecord{Next: first + ProducerIDBlock}}, Result: first}, nil
}
