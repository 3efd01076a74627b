package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxRestarts is the maximum number of times that the copy of a partition is restarted within one round.
const maxRestarts = 3

// copyPartition copies a partition up to its end offset, or sets p.Missing if some records can't be copied.
func (t *taker) copyPartition(ctx context.Context, p *partition, round int) error {
	if p.Unavailable != "" {
		err := t.checkChunks(ctx, p)
		p.End = p.nextOffset()
		p.Missing = fmt.Sprintf("all records at or after offset %d are missing: %s", p.End, p.Unavailable)
		return err
	}
	err := t.dropChunksBehindFilledHole(ctx, p)
	if err == nil {
		err = t.dropDivergedChunks(ctx, p)
	}
	if err == nil {
		err = t.checkChunks(ctx, p)
	}
	if err == nil {
		err = t.copyRecords(ctx, p, round)
	}
	if _, unavailable := errors.AsType[*UnavailableError](err); !unavailable || !t.AcceptLoss {
		return err
	}
	p.Unavailable = err.Error()
	return t.copyPartition(ctx, p, round)
}

// dropChunksBehindFilledHole makes the copy resume before a hole of the previous backup whose records the log has
// again.
func (t *taker) dropChunksBehindFilledHole(ctx context.Context, p *partition) error {
	for _, hole := range p.Holes {
		from := max(hole.Start, p.Start)
		if from >= min(hole.End, p.nextOffset()) {
			continue
		}
		r, err := t.From.Read(ctx, service.ReadRequest{PartitionID: p.PartitionID, Offset: from, End: p.End, One: true})
		if err != nil {
			return err
		}
		if h, err := batch.ParseHeader(r.Batches); err == nil && h.BaseOffset < hole.End {
			p.Chunks = slices.DeleteFunc(slices.Clone(p.Chunks), func(c chunk) bool { return c.End > hole.Start })
			return nil
		}
	}
	return nil
}

// dropDivergedChunks drops chunks from the end of p.Chunks until the last batch of the last chunk matches the broker's
// log. The two can differ if the log was restored, truncated or compacted since the previous backup.
func (t *taker) dropDivergedChunks(ctx context.Context, p *partition) error {
	for len(p.Chunks) > 0 {
		last := p.Chunks[len(p.Chunks)-1]
		request := service.ReadRequest{PartitionID: p.PartitionID, Offset: last.End - 1, End: p.End, One: true}
		r, err := t.From.Read(ctx, request)
		if err != nil {
			return err
		}
		h, err := batch.ParseHeader(r.Batches)
		switch {
		// The source is corrupt here, so keep the chunk: it may be the only intact copy.
		case r.Corrupt != "":
			return nil
		case err == nil && h.NextOffset() == last.End && h.CRC == last.LastCRC && h.LeaderEpoch == last.LastEpoch:
			return nil
		case r.Gone || r.Start >= last.End || r.Reach() >= last.End:
			p.Chunks = nil
		default:
			p.Chunks = p.Chunks[:len(p.Chunks)-1]
		}
	}
	return nil
}

// checkChunks makes sure that the chunks inherited from the previous backup are intact. It copies a corrupt or missing
// chunk again if the source still has the same batches, which also repairs the earlier backups. Otherwise it drops that
// chunk and all later ones.
func (t *taker) checkChunks(ctx context.Context, p *partition) error {
	for i, c := range p.Chunks {
		ok, err := t.isIntact(ctx, c)
		if err != nil {
			return err
		}
		if ok {
			continue
		}
		batches, err := t.readChunk(ctx, p, c)
		if err != nil {
			return err
		}
		repairable := checksum(batches) == c.SHA256
		t.reportBadChunk(p, c, repairable)
		if !repairable {
			p.Chunks = p.Chunks[:i]
			return nil
		}
		if p.Chunks[i], err = t.write(ctx, c, batches); err != nil {
			return err
		}
	}
	return nil
}

// isIntact reports whether the store already has a copy of c that this backup can use.
func (t *taker) isIntact(ctx context.Context, c chunk) (bool, error) {
	switch {
	case !t.inventory.available(c):
		return false, nil
	case t.inventory.isVerified(c):
		return true, nil
	case t.Full || t.SkipVerify:
		return !t.Full, nil
	}
	_, err := c.load(ctx, t.To)
	t.Meter.Add(c.Bytes)
	if err == nil {
		t.inventory.markVerified(c)
	}
	if isCorruptOrMissing(err) {
		return false, nil
	}
	return err == nil, err
}

// reportBadChunk warns about an unusable chunk, unless a pruner has marked it for deletion.
func (t *taker) reportBadChunk(p *partition, c chunk, repairable bool) {
	if t.inventory.isMarked(c) {
		return
	}
	state := "missing or truncated"
	if t.inventory.available(c) {
		state = "corrupt"
	}
	if repairable {
		t.warn("%s (%v, %s) was %s, and was copied again.", c.path(), p, offsets(c.First, c.End), state)
	} else {
		t.warn("%s (%v, %s) is %s. This backup doesn't use it, but earlier ones may: run kbroker backup verify.",
			c.path(), p, offsets(c.First, c.End), state)
	}
}

// readChunk reads a chunk's offset range from the source again.
func (t *taker) readChunk(ctx context.Context, p *partition, c chunk) (batches []byte, err error) {
	for offset := c.First; offset < c.End && p.Unavailable == ""; {
		r, err := t.readThrottled(ctx, service.ReadRequest{PartitionID: p.PartitionID, Offset: offset, End: c.End})
		scan := service.ScanBatches(r.Batches, offset, c.End)
		if err != nil || scan.Bytes == 0 || int64(len(batches)) > c.Bytes {
			return nil, err
		}
		batches, offset = append(batches, r.Batches[:scan.Bytes]...), scan.Next
	}
	return batches, nil
}

// copyRecords reads a partition's new records as directed by a partitionCopy, and stores them as chunks.
func (t *taker) copyRecords(ctx context.Context, p *partition, round int) error {
	var buffer []byte
	startAtPoint := p.Start
	c, restarts := newPartitionCopy(p), 0
	for !c.done() {
		r, err := t.readThrottled(ctx, c.request())
		if _, unavailable := errors.AsType[*UnavailableError](err); unavailable && t.AcceptLoss {
			return cmp.Or(t.addChunk(ctx, p, buffer), err)
		}
		if err != nil {
			return err
		}
		p.Holes = slices.DeleteFunc(p.Holes, func(h service.Hole) bool { return h.Start <= c.Start || h.Start >= c.next })
		if r.Hole != nil {
			p.Holes = append(p.Holes, *r.Hole)
		}
		o := c.apply(r)
		p.Extent, buffer = c.Extent, append(buffer, o.batches...)
		switch o.verdict {
		case appendBatches:
		case startMoved:
			p.Chunks, buffer = nil, nil
			// Records below the consistent point were deleted during the copy. In the first round, start another round with a
			// new point. With short retention, records would be deleted during every round, so later rounds only warn. Share
			// group state always needs a new point, because its deleted records were replaced by newer ones beyond the current
			// point.
			if round == 1 || p.Topic == metadata.ShareGroupStateTopic {
				t.needNewPoint("records of %v were deleted during the copy", p)
			} else {
				t.warn("The records of %v below offset %d were deleted before they could be copied.", p, p.Start)
				p.Uncopied = &uncopied{Start: startAtPoint, WithinMillis: t.env.now().Sub(t.pointRequested).Milliseconds()}
			}
		case restart:
			p.Chunks, buffer = nil, nil
			restarts++
			if restarts <= maxRestarts {
				continue
			}
			fallthrough
		case compactedPastPoint:
			p.Chunks = nil
			t.needNewPoint("%v was compacted during the copy. If the brokers run an older version, which can't pause "+
				"compaction for a backup, upgrade them", p)
			return nil
		case topicDeleted:
			t.needNewPoint("topic %s was deleted during the copy", p.Topic)
			return nil
		case corrupt:
			p.Missing = fmt.Sprintf("the copy lacks %s, because no replica can read offset %d: %s",
				offsets(c.next, p.End), c.next, o.defect)
			p.End = c.next
			return t.addChunk(ctx, p, buffer)
		}
		if len(buffer) >= t.chunkBytes {
			if err := t.addChunk(ctx, p, buffer); err != nil {
				return err
			}
			buffer = buffer[:0]
		}
	}
	return t.addChunk(ctx, p, buffer)
}

// readThrottled reads from the source, and waits if that exceeds the rate limit.
func (t *taker) readThrottled(ctx context.Context, request service.ReadRequest) (service.Response, error) {
	r, err := t.From.Read(ctx, request)
	if err != nil {
		return r, err
	}
	if r.BadObject {
		t.warn("An object of %v in tiered storage is missing or corrupt. Run kbroker tier check.", request.PartitionID)
	}
	for _, broker := range r.CorruptReplicas {
		t.warn("The replica of %v on broker %d is corrupt, so another replica was read. Run kbroker log verify on "+
			"that broker.",
			request.PartitionID, broker)
	}
	t.Meter.Add(int64(len(r.Batches)))
	if total := t.read.Add(int64(len(r.Batches))); t.BytesPerSecond > 0 {
		due := time.Duration(float64(total) / float64(t.BytesPerSecond) * float64(time.Second))
		wake.Sleep(ctx, due-time.Since(t.started))
	}
	return r, ctx.Err()
}

// addChunk stores batches as a partition's next chunk.
func (t *taker) addChunk(ctx context.Context, p *partition, batches []byte) error {
	if len(batches) == 0 {
		return nil
	}
	c := newChunk(batches)
	if e := p.previousLast; e.First == c.First && e.Bytes < c.Bytes && checksum(batches[:e.Bytes]) == e.SHA256 {
		c.extends = e.SHA256
	}
	ok, err := t.isIntact(ctx, c)
	if err == nil && !ok {
		c, err = t.write(ctx, c, batches)
	}
	if err == nil {
		p.Chunks = append(p.Chunks, c)
	}
	return err
}

// write stores a chunk under a name that no pruner has marked for deletion. After an error it returns c unchanged.
func (t *taker) write(ctx context.Context, c chunk, batches []byte) (chunk, error) {
	written := c
	if t.inventory.isMarked(c) {
		written.Suffix = t.env.uniqueID()
	}
	if err := t.To.Put(ctx, written.path(), batches); err != nil {
		return c, err
	}
	// The commit confirms new chunks by their listed size. That proves nothing if a file of this size existed before.
	if _, streaming := t.To.(*Stream); !streaming && t.inventory.available(written) {
		_, err := written.load(ctx, t.To)
		if errors.Is(err, errCorrupt) {
			return c, notStored(written.path())
		}
		if err != nil && !errors.Is(err, objectstore.ErrNotFound) { // the commit handles a missing chunk
			return c, err
		}
	}
	t.inventory.markVerified(written)
	t.written.Add(c.Bytes)
	return written, nil
}
