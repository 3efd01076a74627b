package backup

import (
	"cmp"
	"fmt"

	"github.com/kbroker/kbroker/internal/backup/service"
)

// partitionCopy is the core that decides whether the batches that are read from a partition, over time and from any of
// its replicas, add up to its state at the consistent point.
type partitionCopy struct {
	service.Extent
	// next is the offset of the next read. The batches from Start up to it are the prefix.
	next int64
	// cleaner is the state in which the whole prefix was read, if uniform is set.
	cleaner service.CleanerState
	uniform bool
	// settled is the offset below which the log was already compacted when the prefix was read. Tombstones and abort
	// markers below it apply to nothing in the prefix.
	settled int64
}

// verdict is what a response means for the copy.
type verdict int

const (
	// appendBatches: the batches continue the prefix.
	appendBatches verdict = iota
	// startMoved: the prefix and the records up to the new Start were deleted at the source.
	startMoved
	// restart: a tombstone or an abort marker for the prefix may be gone, so the prefix has to be read again.
	restart
	// overtaken: records may have been removed in favor of others beyond the point, so a new point is needed.
	overtaken
	// topicDeleted needs a new point, too.
	topicDeleted
	// corrupt: the batches continue the prefix, but nothing after them can be read.
	corrupt
)

// outcome is the result of partitionCopy.apply.
type outcome struct {
	verdict verdict
	batches []byte
	// defect explains the verdict corrupt.
	defect string
}

// newPartitionCopy continues a partition after the chunks that it already has.
func newPartitionCopy(p *partition) *partitionCopy {
	return &partitionCopy{Extent: p.Extent, next: p.nextOffset()}
}

func (c *partitionCopy) done() bool { return c.next >= c.End }

func (c *partitionCopy) request() service.ReadRequest {
	return service.ReadRequest{PartitionID: c.PartitionID, Offset: c.next, End: c.End}
}

// apply processes the response to request.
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
		scan.Next = c.End // compaction has removed the rest
	}
	if c.next == c.Start {
		c.cleaner, c.uniform, c.settled = r.CleanerState, true, r.Cleaned
	}
	c.uniform, c.settled = c.uniform && r.CleanerState == c.cleaner, min(c.settled, r.Cleaned)
	if scan.Gap || scan.Thinned {
		// A transaction that was open at the point is aborted by a restore, even if the cleaner has seen it commit.
		if r.Reach() > c.LastStable() {
			return outcome{verdict: overtaken}
		}
		// It takes two compactions to remove a tombstone or a marker, and the first removes what it applies to.
		if !c.uniform && scan.Next > c.settled {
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

// reusableChunks returns the chunks of a partition's previous copy with which its log may still start. A last chunk
// below smallBytes is copied again with what follows it, or each backup would add a file for each partition.
func reusableChunks(previous *partition, now service.Extent, smallBytes int64) (chunks []chunk) {
	if previous.Start > now.Start { // the cluster was restored, and has older records again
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
	case now.Cleaned > 0 && totalBytes(chunks) > 2*now.Bytes: // most of these records were compacted away
		return nil
	case last.Bytes < smallBytes && last.End < now.End && last.First >= now.Cleaned:
		return chunks[:len(chunks)-1]
	}
	return chunks
}
