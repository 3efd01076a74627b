package backup

import (
	"fmt"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxDescribedRanges limits the offset ranges in one message.
const maxDescribedRanges = 10

func batchOffsets(h batch.Header) storage.OffsetRange {
	return storage.OffsetRange{Start: h.BaseOffset, End: h.NextOffset()}
}

func (c chunk) offsets() storage.OffsetRange { return storage.OffsetRange{Start: c.First, End: c.End} }

// offsets formats the half-open offset range [first, end) for use in a message.
func offsets(first, end int64) string {
	if end == first+1 {
		return fmt.Sprintf("offset %d", first)
	}
	return fmt.Sprintf("offsets %d to %d", first, end-1)
}

// describeSet formats a set for use in a message.
func describeSet(set storage.OffsetSet) string {
	var ranges []string
	for _, r := range set {
		ranges = append(ranges, offsets(r.Start, r.End))
	}
	return text.Some(ranges, maxDescribedRanges)
}
