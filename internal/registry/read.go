package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"weak"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/registry/catalog"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

const (
	// chunkBytes is how much of the topic is read in one step.
	chunkBytes = 512 << 10
	// maxDecompressedBytes limits the decompressed size of one batch.
	maxDecompressedBytes = 256 << 20
	// maxWarnings bounds how many skipped records are logged per scan of the topic.
	maxWarnings = 10
)

// position is a reader's position in the topic. The zero value means that the reader has not read anything yet.
type position struct {
	Topic metadata.TopicID `json:"topic"`
	// Start is the log start offset at the time when the reader started.
	Start int64 `json:"start"`
	// Next is the next offset to read. Epoch is the leader epoch of the batch before it, or -1.
	Next  int64 `json:"next"`
	Epoch int32 `json:"epoch"`
}

// chunk is a range of record batches from the topic.
type chunk struct {
	// From is where the chunk starts. If it differs from the reader's position, the topic was replaced or truncated and
	// the reader's state is invalid.
	From    position `json:"from"`
	Batches []byte   `json:"batches,omitempty"`
	// End is the high watermark.
	End int64 `json:"end"`
}

// scan is one pass through the topic, with the catalog that it has built.
type scan struct {
	// node is the cluster node that was read. A broker reset replaces the node, which makes earlier scans stale. The
	// pointer is weak, so that the old node's data can be freed.
	node    weak.Pointer[cluster.Node]
	at      position
	catalog *catalog.Catalog
	skipped int
}

func (g *scan) isOf(node *cluster.Node) bool {
	return g != nil && node != nil && g.node.Value() == node
}

// catchUp reads the topic up to the current high watermark.
func (r *Registry) catchUp(ctx context.Context, b Broker) error {
	if r.isPreview {
		return nil
	}
	startedBefore := r.readsStarted.Load()
	if err := r.readLock.lock(ctx); err != nil {
		return err
	}
	defer r.readLock.unlock()
	// If another read started after this call and has already finished, the catalog is up to date.
	if r.readDone > startedBefore && r.known.isOf(b.Node) {
		return nil
	}

	number := r.readsStarted.Add(1)
	t, err := b.topic(ctx)
	if err != nil {
		return err
	}
	current := cmp.Or(r.loading, r.known)
	outdated := !current.isOf(b.Node) // also if there is no scan yet
	if outdated || (t == nil && current.at != position{}) {
		r.restartScan(b, position{})
	}

	for end := int64(-1); t != nil; {
		g := cmp.Or(r.loading, r.known)
		p, err := r.readChunk(ctx, b, t, g.at)
		if err != nil {
			return err
		}
		if p.From != g.at {
			g, end = r.restartScan(b, p.From), -1
		}
		if end < 0 {
			end = p.End
		}
		if whole, err := r.apply(g, p); err != nil {
			return catalog.Errorf(catalog.StoreFailed, "Failed to read topic %s at offset %d: %v", b.Topic, g.at.Next,
				err)
		} else if !whole {
			r.restartScan(b, position{Topic: g.at.Topic, Next: -1})
		} else if g.at.Next >= end {
			break
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}

	if r.loading != nil {
		r.mu.Lock()
		r.known, r.loading = r.loading, nil
		r.mu.Unlock()
	}
	r.readDone = number
	return nil
}

// restartScan starts a new scan. Queries use the previous catalog until the new scan is complete.
func (r *Registry) restartScan(b Broker, at position) *scan {
	g := &scan{node: weak.Make(b.Node), at: at, catalog: catalog.New(r.cfg.DefaultLevel)}
	if last := cmp.Or(r.loading, r.known); last.isOf(b.Node) && last.at.Topic == at.Topic {
		g.catalog = last.catalog.Successor()
	}
	g.catalog.UseArchive(r.cfg.History.get())
	r.loading = g
	return g
}

// apply applies a chunk's records to a scan. It returns false if there is a gap in the offsets: compaction has then
// removed records that the scan has not read, possibly including a tombstone that it needs. Gaps are accepted while a
// new scan is still loading, because that takes only a short time.
func (r *Registry) apply(g *scan, p chunk) (whole bool, err error) {
	if len(p.Batches) == 0 && g.at.Next >= p.End {
		return true, nil
	}
	if g != r.loading {
		r.mu.Lock()
		defer r.mu.Unlock()
	}
	if len(p.Batches) == 0 {
		g.at.Next = p.End
		return g == r.loading, nil
	}
	for rest := p.Batches; len(rest) > 0; {
		h, err := firstHeader(rest)
		if err != nil {
			return false, err
		}
		if g != r.loading && (h.BaseOffset > g.at.Next || h.NumRecords <= h.LastOffsetDelta) {
			return false, nil
		}
		if err := eachRecord(&h, rest[:h.Size()], g.at.Next, func(offset int64, record catalog.Record) {
			if err := g.catalog.Apply(record); err != nil {
				g.skipped++
				if g.skipped <= maxWarnings {
					r.cfg.Logger.Warn("skipping a record in the schemas topic", "offset", offset, "reason", err)
				}
			}
		}); err != nil {
			return false, err
		}
		g.at.Next, g.at.Epoch, rest = h.NextOffset(), h.LeaderEpoch, rest[h.Size():]
	}
	return true, nil
}

// firstHeader returns the header of the first batch, if it is complete and not corrupt.
func firstHeader(batches []byte) (batch.Header, error) {
	h, err := batch.ParseHeader(batches)
	if err != nil || h.Size() > len(batches) || h.Size() < batch.HeaderSize || !batch.ValidCRC(batches[:h.Size()]) {
		return h, batch.ErrCorrupt
	}
	return h, nil
}

// eachRecord calls fn for each record of a batch whose offset is at least from. Like other registries, it includes the
// records of aborted transactions.
func eachRecord(h *batch.Header, b []byte, from int64, fn func(offset int64, r catalog.Record)) error {
	if h.IsControl() {
		return nil
	}
	return batch.EachRecord(b, maxDecompressedBytes, func(_ int, r batch.Record) error {
		if offset := h.BaseOffset + int64(r.OffsetDelta); offset >= from && r.Key != nil {
			fn(offset, catalog.Record{Key: r.Key, Value: r.Value, Millis: h.Timestamp(r), Offset: offset,
				OurForm: len(r.Headers) > 0 && r.Headers[0].Key == canonicalFormHeader})
		}
		return nil
	})
}

func (r *Registry) readChunk(ctx context.Context, b Broker, t *metadata.TopicInfo, from position) (chunk, error) {
	if b.leads(t) {
		return b.readAsLeader(from)
	}
	a, err := b.call(ctx, t, call{Read: &from})
	return a.Chunk, err
}

// readAsLeader reads committed records from the local replica.
func (b Broker) readAsLeader(from position) (chunk, error) {
	p, err := b.Node.Partition(b.Topic, 0)
	if err != nil {
		return chunk{}, err
	}
	if err := cmp.Or(p.Serving(), p.OffsetsKnown()); err != nil {
		return chunk{}, err
	}
	read := func() (replica.ReadResult, error) {
		return p.Read(replica.ReadRequest{Offset: from.Next, MaxBytes: chunkBytes, AtLeastOne: true, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: from.Epoch, Acknowledged: true})
	}
	found, err := replica.ReadResult{}, storage.ErrOffsetOutOfRange
	start, _, _ := p.OffsetsNoSync()
	if from.Topic == p.TopicID() && from.Start == start && from.Next >= 0 {
		found, err = read()
	}
	if errors.Is(err, storage.ErrOffsetOutOfRange) || found.Diverging != nil {
		from = position{Topic: p.TopicID(), Start: start, Next: start, Epoch: -1}
		found, err = read()
	}
	if err != nil {
		return chunk{}, err
	}
	batches, err := metadata.AppendRecords(nil, found.Records)
	if err != nil {
		return chunk{}, fmt.Errorf("reading the log of the schemas topic: %w", err)
	}
	return chunk{From: from, Batches: batches, End: found.HighWatermark}, nil
}
