package backup

import (
	"cmp"
	"fmt"

	"github.com/kbroker/kbroker/internal/backup/service"
)

// partitionCopy tracks the copy of one partition. The batches are read at different times and possibly from different
// replicas, so it checks that they add up to the partition's state at the consistent point. It does no I/O.
type partitionCopy struct {
	service.Extent
	// next is the offset of the next read. The batches from Start up to next, which are already copied, are called the
	// prefix.
	next int64
	// cleaner is the log cleaner's state at the first read. uniform is set if that state was the same for all reads.
	cleaner service.CleanerState
	uniform bool
	// compactedBelow is the offset below which the log was already compacted when the prefix was read. Tombstones and
	// abort markers below this offset don't apply to any record in the prefix.
	compactedBelow int64
}

// verdict is the effect of a read response on the copy.
type verdict int

const (
	// appendBatches: the batches directly follow the prefix.
	appendBatches verdict = iota
	// startMoved: the prefix and the records up to the new Start were deleted at the source.
	startMoved
	// restart: a tombstone or an abort marker for the prefix may have been removed, so the prefix has to be read again.
	restart
	// compactedPastPoint: compaction may have removed records in favor of newer ones beyond the consistent point, so a new
	// consistent point is needed.
	compactedPastPoint
	// topicDeleted: the topic was deleted, so a new consistent point is needed.
	topicDeleted
	// corrupt: the batches directly follow the prefix, but the data after them is corrupt.
	corrupt
)

// outcome is the result of partitionCopy.apply.
type outcome struct {
	verdict verdict
	batches []byte
	// defect describes the corruption if the verdict is corrupt.
	defect string
}

// newPartitionCopy returns a partitionCopy that resumes after the chunks that the partition already has.
func newPartitionCopy(p *partition) *partitionCopy {
	return &partitionCopy{Extent: p.Extent, next: p.nextOffset()}
}

func (c *partitionCopy) done() bool { return c.next >= c.End }

func (c *partitionCopy) request() service.ReadRequest {
	return service.ReadRequest{PartitionID: c.PartitionID, Offset: c.next, End: c.End}
}

// apply processes the response to c.request().
func (c *partitionCopy) apply(r service.Response) outcome {
	switch {
	case r.Gone:
		return outcome{verdict: topicDeleted}
	case r.Start > c.next:
		c.Start = min(r.Start, c.End)
		c.next = c.Start
		return outcome{verdict: startMoved}
	}
	scan := service.ScanBatches(r.Batches, c.next, c.End)
	defect := cmp.Or(scan.Defect, r.Corrupt)
	if scan.Bytes == 0 {
		if defect == "" && r.Reach() == 0 {
			defect = fmt.Sprintf("the log has no records at or after offset %d", c.next)
		}
		if defect != "" {
			return outcome{verdict: corrupt, defect: defect}
		}
		scan.Next = c.End // compaction has removed the remaining records
	}
	if c.next == c.Start {
		c.cleaner, c.uniform, c.compactedBelow = r.CleanerState, true, r.Cleaned
	}
	c.uniform, c.compactedBelow = c.uniform && r.CleanerState == c.cleaner, min(c.compactedBelow, r.Cleaned)
	if scan.Gap || scan.MissingRecords {
		// Compare with the last stable offset, not the end offset: a restore aborts transactions that were open at the
		// consistent point, even if the cleaner has since seen them commit and removed older records in their favor.
		if r.Reach() > c.LastStable() {
			return outcome{verdict: compactedPastPoint}
		}
		// The log was compacted between two reads, so tombstones or abort markers for the prefix may be gone. That is
		// impossible below compactedBelow, where an earlier compaction had already removed the records that they apply to.
		if !c.uniform && scan.Next > c.compactedBelow {
			c.next = c.Start
			return outcome{verdict: restart}
		}
		c.Cleaned = max(c.Cleaned, r.Reach())
	}
	c.next = scan.Next
	if defect != "" {
		return outcome{verdict: corrupt, batches: r.Batches[:scan.Bytes], defect: defect}
	}
	return outcome{verdict: appendBatches, batches: r.Batches}
}

// reusableChunks returns the chunks from a partition's previous backup that may still match the start of the
// partition's current log. A last chunk that is smaller than smallBytes is omitted, so that it is merged with the new
// records; otherwise each backup would add a small file for each partition.
func reusableChunks(previous *partition, now service.Extent, smallBytes int64) (chunks []chunk) {
	if previous.Start > now.Start { // the log start offset went back, so the cluster was restored
		return nil
	}
	for _, c := range previous.Chunks {
		if c.End > now.Start && c.End <= now.End {
			chunks = append(chunks, c)
		}
	}
	if len(chunks) == 0 {
		return nil
	}
	last := chunks[len(chunks)-1]
	switch {
	case now.Cleaned > last.End:
		return nil
	case now.Cleaned > 0 && totalBytes(chunks) > 2*now.Bytes: // compaction has since removed most of the chunks' data
		return nil
	case last.Bytes < smallBytes && last.End < now.End && last.First >= now.Cleaned:
		return chunks[:len(chunks)-1]
	}
	return chunks
}
