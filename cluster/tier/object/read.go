package object

import (
	"fmt"
	"sort"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Request describes a read of whole batches, as in storage.Log.Read.
type Request struct {
	Offset, UpTo, MaxBytes int64
	AtLeastOne             bool
	// Enough, if positive, is the last offset that the reader needs. The read stops after the batch with that offset.
	Enough int64
	// Aborted requests the aborted transactions that overlap the batches.
	Aborted bool
	// Unmetered exempts the read from the fetch quota.
	Unmetered bool
}

// Result is the result of a read. The records point into the cache's memory, and must not be accessed after they have
// been released.
type Result struct {
	Records storage.Records
	Aborted []storage.AbortedTxn
	// Exhausted is set if no segment has a batch at or after the offset. The log then continues on the local disk.
	Exhausted bool
}

// CopyOutOfCache moves the records to a buffer of their own size, so that they don't keep whole blocks in memory.
func (r *Result) CopyOutOfCache() {
	own := NewBuffer(r.Records.Bytes)
	rest := own.Bytes
	for _, chunk := range r.Records.Chunks {
		rest = rest[copy(rest, chunk.Bytes):]
	}
	r.Records.Release()
	r.Records.Chunks = []vfs.Chunk{{Bytes: own.Bytes}}
	r.Records.Release = own.Free
}

// from returns the segments that end above offset.
func (l *Log) from(offset int64) []metadata.RemoteSegment {
	return (&metadata.RemoteLog{Segments: l.Segments}).From(offset)
}

// blockOf returns the number of the block that contains the offset, or else of the first block after the offset. It
// returns len(x.blocks) if there is neither.
func (x *index) blockOf(offset int64) int {
	return sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].nextOffset > offset })
}

// Read returns batches of one segment, starting with the batch that contains the offset, or else with the first batch
// after the offset. The errors are ErrPending, ErrUnavailable and storage.ErrClosed.
func (r *Reader) Read(l *Log, q Request) (Result, error) {
	result := Result{Records: storage.Records{Next: q.Offset, Release: func() {}}}
	nothingFits := q.MaxBytes <= 0 && !q.AtLeastOne
	if q.Offset >= q.UpTo || nothingFits {
		return result, nil
	}

	r.mu.Lock()
	x, err := r.read(l, &q, &result.Records)
	r.mu.Unlock()
	result.Exhausted = x == nil && err == nil
	if q.Aborted && result.Records.Bytes > 0 {
		result.Aborted = x.abortedWithin(nil, q.Offset, result.Records.Next)
	}
	return result, err
}

// read fills in the records, and returns the index section of the segment that they come from. It moves q.Offset
// past lost offsets, so that no transaction is reported as aborted whose marker the reader would never see.
func (r *Reader) read(l *Log, q *Request, records *storage.Records) (*index, error) {
	for segments := l.from(q.Offset); len(segments) > 0; segments = segments[1:] {
		q.Offset = l.Lost.Skip(max(q.Offset, segments[0].Base))
		if q.Offset >= segments[0].End {
			continue
		}
		if !q.Unmetered && r.quota.exceeded(r.cfg.Now(), &r.settings) {
			r.postpone(l.Waiter)
			return nil, ErrThrottled
		}
		indexEntry, err := r.demand(part{log: l, seg: segments[0], number: indexPart})
		if err != nil {
			return nil, err
		}
		x := indexEntry.index
		n := x.blockOf(q.Offset)
		if n == len(x.blocks) { // compaction has left a gap at the segment's end
			continue
		}
		e, err := r.demand(part{l, segments[0], n, x.blocks[n]})
		if err != nil {
			return nil, err
		}
		r.takeBlocks(l, segments, x, e, *q, records)
		if !q.Unmetered {
			r.quota.charge(records.Bytes, r.cfg.Now(), &r.settings)
			r.stats.FetchedBytes += records.Bytes
		}
		// The read may have consumed a block, which can now be evicted to make space for a queued download.
		r.startQueued()
		return x, nil
	}
	return nil, nil
}

// takeBlocks appends batches from e, and from the following blocks of segments[0] that are in the cache. Then it starts
// the read-ahead.
func (r *Reader) takeBlocks(l *Log, segments []metadata.RemoteSegment, x *index, e *entry, q Request,
	records *storage.Records) {
	if e.stalled {
		e.window, e.stalled = max(1, 4*e.window), false
	}
	window := min(e.window, r.maxWindow())
	held := new(references)
	records.Release = held.release
	consumed := take(e.block, q, records, held)
	for consumed && e.key.part+1 < len(x.blocks) && (q.Enough <= 0 || records.Next <= q.Enough) {
		next := r.blocks.entries[entryKey{e.key.segmentKey, e.key.part + 1}]
		if next == nil || next.state != ready {
			break
		}
		r.blocks.consume(e)
		e, consumed = next, take(next.block, q, records, held)
	}
	r.blocks.touch(e, r.cfg.Now())
	if consumed {
		r.blocks.consume(e)
	}
	r.readAhead(l, segments, e.key.part+1, max(window, min(1, r.maxWindow())))
}

// take appends as many batches of a block as the request's limits allow, and adds the block's buffer to the held
// references. It reports whether the batches reach the end of the block.
func take(b *block, q Request, records *storage.Records, held *references) bool {
	first := b.find(records.Next)
	end := b.fitting(first, q.MaxBytes-records.Bytes)
	if q.AtLeastOne && records.Bytes == 0 {
		end = max(end, first+1)
	}
	end = min(end, b.find(q.UpTo))
	if q.Enough > 0 {
		end = min(end, b.find(max(q.Enough, q.Offset))+1)
	}
	if end <= first {
		return false
	}
	held.add(b.buffer)
	data := b.batches(first, end)
	records.Chunks = append(records.Chunks, vfs.Chunk{Bytes: data, Buffer: &b.buffer.identity})
	records.Bytes += int64(len(data))
	records.Next = b.header(end - 1).NextOffset()
	records.MayHaveEmptyBatches = records.MayHaveEmptyBatches || b.compacted
	return end == b.batchCount()
}

// readAhead starts downloading the next blocks, beginning with block n of segments[0]. The window parameter is the
// number of blocks. A block can be downloaded only after its segment's index, so indexes are requested twice as far
// ahead.
func (r *Reader) readAhead(l *Log, segments []metadata.RemoteSegment, n, window int) {
	for ahead := 0; len(segments) > 0 && ahead < 2*window; segments, n = segments[1:], 0 {
		e := r.prefetch(part{log: l, seg: segments[0], number: indexPart})
		if e == nil || e.state == failed {
			return
		}
		if e.state != ready {
			ahead += int(segments[0].Bytes/maxBlockBytes) + 1
			continue
		}
		for ; n < len(e.index.blocks); n, ahead = n+1, ahead+1 {
			if ahead >= window {
				continue
			}
			if next := r.prefetch(part{l, segments[0], n, e.index.blocks[n]}); next != nil {
				next.window = max(next.window, window)
			}
		}
	}
}

// OffsetForTimestamp returns the first record whose timestamp is at least timestampMillis. The from parameter is the
// offset at which the search starts. The result's Offset is -1 if there is no such record. The errors are those of
// Read.
func (r *Reader) OffsetForTimestamp(l *Log, timestampMillis, from int64) (storage.TimestampOffset, error) {
	for {
		e, err := r.blockForTimestamp(l, timestampMillis, from)
		if e == nil {
			return noRecord, err
		}
		// This call may decompress batches, so it runs without holding r.mu.
		found, err := e.block.firstAtOrAfter(timestampMillis, from)
		e.block.buffer.release()
		if err != nil {
			return noRecord, fmt.Errorf("%w: %s: %s", ErrUnavailable, e.source.key, err.Error())
		}
		if found.Offset >= 0 {
			r.mu.Lock()
			r.blocks.consume(e)
			r.startQueued()
			r.mu.Unlock()
			return found, nil
		}
		from = e.info.nextOffset
	}
}

// blockForTimestamp returns the first block that has a timestamp of at least timestampMillis, or nil. The from
// parameter is the offset at which the search starts. The caller must release the block's buffer.
func (r *Reader) blockForTimestamp(l *Log, timestampMillis, from int64) (*entry, error) {
	for _, seg := range l.from(from) {
		if seg.MaxTimestamp < timestampMillis || l.Lost.Skip(seg.Base) >= seg.End {
			continue
		}
		if e, err := r.blockOfSegment(l, seg, timestampMillis, from); e != nil || err != nil {
			return e, err
		}
	}
	return nil, nil
}

func (r *Reader) blockOfSegment(l *Log, seg metadata.RemoteSegment, timestampMillis, from int64) (*entry, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e, err := r.demand(part{log: l, seg: seg, number: indexPart})
	if err != nil {
		return nil, err
	}
	for n := e.index.blockOf(from); n < len(e.index.blocks); n++ {
		info := e.index.blocks[n]
		if info.maxTimestamp >= timestampMillis && l.Lost.Skip(info.nextOffset-1) < info.nextOffset {
			found, err := r.demand(part{l, seg, n, info})
			if err == nil {
				found.block.buffer.retain()
			}
			return found, err
		}
	}
	return nil, nil
}
