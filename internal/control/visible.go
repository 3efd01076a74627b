package control

import (
	"context"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsets"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// readBytes is how much of a log is read at a time.
	readBytes = 1 << 20
	// maxDecompressedBytes limits the decompressed size of one batch.
	maxDecompressedBytes = 256 << 20
)

// scanVisible calls fn for each batch that has records visible to read_committed consumers, starting at the given
// offset, until fn returns false. The first batch may start before that offset. It returns the offset at which to
// continue.
func scanVisible(ctx context.Context, p *replica.Partition, from int64,
	fn func(h batch.Header, b []byte) (more bool, err error)) (next int64, err error) {
	for {
		r, err := p.ReadWait(ctx, replica.ReadRequest{Offset: from, MaxBytes: readBytes, AtLeastOne: true,
			Isolation: replica.ReadCommitted, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, Acknowledged: true})
		if err != nil || r.Records.Bytes == 0 {
			if err == nil {
				r.Records.Release()
			}
			return from, err
		}
		next, more, err := eachVisible(r, from, fn)
		r.Records.Release()
		if err != nil || !more || next <= from {
			return next, err
		}
		from = next
	}
}

func eachVisible(r replica.ReadResult, from int64, fn func(batch.Header, []byte) (bool, error)) (next int64, more bool,
	err error) {
	rest, err := bytesOf(r.Records)
	if err != nil {
		return from, false, fmt.Errorf("reading the log: %w", err)
	}
	next = from
	for len(rest) > 0 {
		h, err := batch.ParseHeader(rest)
		if err != nil || h.Size() > len(rest) || h.Size() < batch.HeaderSize {
			return next, false, fmt.Errorf("the log is corrupt at offset %d", next)
		}
		b := rest[:h.Size()]
		rest = rest[h.Size():]
		next = max(next, h.NextOffset())
		if h.IsControl() || h.NumRecords == 0 || aborted(r.Aborted, &h) {
			continue
		}
		if more, err := fn(h, b); err != nil || !more {
			return next, false, err
		}
	}
	return next, true, nil
}

func aborted(txns []storage.AbortedTxn, h *batch.Header) bool {
	return h.IsTransactional() && slices.ContainsFunc(txns, func(t storage.AbortedTxn) bool {
		return t.ProducerID == h.ProducerID && t.FirstOffset <= h.BaseOffset && h.BaseOffset <= t.LastOffset
	})
}

// bytesOf returns the record batches in r as bytes, which are valid until the caller releases r.
func bytesOf(r storage.Records) ([]byte, error) {
	if len(r.Chunks) == 1 && r.Chunks[0].Bytes != nil {
		return r.Chunks[0].Bytes, nil
	}
	r.Release = func() {}
	return metadata.AppendRecords(nil, r)
}

// recordsFrom returns the number of a batch's records at or after an offset.
func recordsFrom(h *batch.Header, b []byte, from int64) (n int64, err error) {
	switch {
	case from <= h.BaseOffset:
		return int64(h.NumRecords), nil
	case h.NumRecords == h.LastOffsetDelta+1: // nothing was compacted away
		return h.NextOffset() - from, nil
	}
	err = batch.EachRecord(b, maxDecompressedBytes, func(_ int, r batch.Record) error {
		if h.BaseOffset+int64(r.OffsetDelta) >= from {
			n++
		}
		return nil
	})
	return n, err
}

// recordCount counts the records of a partition that consumers can read. Each batch is scanned only once.
type recordCount struct {
	start, next, records int64
}

// count returns the number of readable records in a partition. It may stop counting once the count reaches the value of
// enough.
func (w *waiter) count(ctx context.Context, p *replica.Partition, enough int64) (int64, error) {
	start, _, _ := p.Offsets()
	c := w.counts[p]
	if c == nil || c.start != start {
		c = &recordCount{start: start, next: start}
		w.counts[p] = c
	}
	if c.records >= enough {
		return c.records, nil
	}
	from := c.next
	next, err := scanVisible(ctx, p, c.next, func(h batch.Header, b []byte) (bool, error) {
		n, err := recordsFrom(&h, b, from)
		c.records += n
		return c.records < enough, err
	})
	c.next = next
	return c.records, err
}

// unread returns the number of records that a group with a committed offset has yet to read in a partition. Transaction
// markers and aborted records don't count, but records of open transactions do. Counting stops once the result exceeds
// the value of enough. In that case, unread returns the end offset minus the committed offset, which may be an
// overestimate.
func unread(ctx context.Context, p *replica.Partition, committed, enough int64) (int64, error) {
	if err := checkHighWatermark(p); err != nil {
		return 0, err
	}
	start, end, stable := p.Offsets()
	lag := offsets.Range{Start: start, End: end}.Lag(committed)
	from := end - lag
	if lag == 0 {
		return 0, nil
	}
	open := end - max(stable, from)
	// Don't download segments from tiered storage just to count a lag that is far above the threshold.
	largeRemoteLag := lag-enough > countedLag && from < p.LocalLogStartOffset()
	if open > enough || from >= stable || largeRemoteLag {
		return lag, nil
	}
	var n int64
	_, err := scanVisible(ctx, p, from, func(h batch.Header, b []byte) (bool, error) {
		// Stop at batches that became readable after the last stable offset was read above.
		if h.BaseOffset >= stable {
			return false, nil
		}
		more, err := recordsFrom(&h, b, from)
		n += more
		return n+open <= enough, err
	})
	if n+open > enough {
		return lag, err
	}
	return n + open, err
}
