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
	// pieceBytes is how much of the topic is read in one step.
	pieceBytes = 512 << 10
	// maxDecompressedBytes bounds one compressed batch.
	maxDecompressedBytes = 256 << 20
	// maxWarnings is how many skipped records of one reading of the topic are logged.
	maxWarnings = 10
)

// position is where a reader stands in the topic. The zero value is before any topic.
type position struct {
	Topic metadata.TopicID `json:"topic"`
	// Start is where the log began when the reader did.
	Start int64 `json:"start"`
	// Next is the offset to go on at, Epoch the leader epoch of the batch before it; -1 if there was none.
	Next  int64 `json:"next"`
	Epoch int32 `json:"epoch"`
}

// piece is a part of the topic.
type piece struct {
	// From is where it begins. If that isn't where the reader stood, what the reader has is of no use: the topic is
	// another one, or has lost records.
	From    position `json:"from"`
	Batches []byte   `json:"batches,omitempty"`
	// End is the offset up to which the topic is committed.
	End int64 `json:"end"`
}

// reading is one pass through the topic, and what it has found.
type reading struct {
	// node tells this pass from one before a reset. It doesn't keep that node's data in memory.
	node    weak.Pointer[cluster.Node]
	at      position
	catalog *catalog.Catalog
	skipped int
}

func (g *reading) isOf(node *cluster.Node) bool {
	return g != nil && node != nil && g.node.Value() == node
}

// readOn reads the topic up to what is committed now.
func (r *Registry) readOn(ctx context.Context, b Broker) error {
	asked := r.readsBegun.Load()
	if err := r.toRead.take(ctx); err != nil {
		return err
	}
	defer r.toRead.leave()
	if r.readDone > asked && r.known.isOf(b.Node) { // somebody else began later than this call, and got through
		return nil
	}
	number := r.readsBegun.Add(1)
	t, err := b.topic(ctx)
	if err != nil {
		return err
	}
	if g := cmp.Or(r.loading, r.known); !g.isOf(b.Node) || t == nil && g.at != (position{}) {
		r.beginAnew(b, position{})
	}
	for end := int64(-1); t != nil; {
		g := cmp.Or(r.loading, r.known)
		p, err := r.readPiece(ctx, b, t, g.at)
		if err != nil {
			return err
		}
		if p.From != g.at {
			g, end = r.beginAnew(b, p.From), -1
		}
		if end < 0 {
			end = p.End
		}
		if whole, err := r.apply(g, p); err != nil {
			return catalog.Refuse(catalog.StoreFailed, "Failed to read topic %s at offset %d: %v", b.Topic, g.at.Next,
				err)
		} else if !whole {
			r.beginAnew(b, position{Topic: g.at.Topic, Next: -1})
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

// beginAnew begins another reading. Questions go on with the known one until it is through.
func (r *Registry) beginAnew(b Broker, at position) *reading {
	g := &reading{node: weak.Make(b.Node), at: at, catalog: catalog.New(r.cfg.DefaultLevel)}
	if last := cmp.Or(r.loading, r.known); last.isOf(b.Node) && last.at.Topic == at.Topic {
		g.catalog = last.catalog.Successor()
	}
	g.catalog.UseArchive(r.cfg.History.get())
	r.loading = g
	return g
}

// apply gives a piece's records to a reading. whole is false if compaction has been there before it: a tombstone may be
// gone that it needs. That doesn't concern a reading that is still loading, which takes moments.
func (r *Registry) apply(g *reading, p piece) (whole bool, err error) {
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
				if g.skipped++; g.skipped <= maxWarnings {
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

// firstHeader returns the header of the first batch, if that is whole and undamaged.
func firstHeader(batches []byte) (batch.Header, error) {
	h, err := batch.ParseHeader(batches)
	if err != nil || h.Size() > len(batches) || h.Size() < batch.HeaderSize || !batch.ValidCRC(batches[:h.Size()]) {
		return h, batch.ErrCorrupt
	}
	return h, nil
}

// eachRecord calls fn for a batch's records from an offset on. Like other registries, it doesn't ask whether they
// belong to a transaction that was aborted.
func eachRecord(h *batch.Header, b []byte, from int64, fn func(offset int64, r catalog.Record)) error {
	if h.IsControl() {
		return nil
	}
	return batch.EachRecord(b, maxDecompressedBytes, func(_ int, r batch.Record) error {
		if offset := h.BaseOffset + int64(r.OffsetDelta); offset >= from && r.Key != nil {
			fn(offset, catalog.Record{Key: r.Key, Value: r.Value, Millis: h.Timestamp(r), Offset: offset,
				OurForm: len(r.Headers) > 0 && r.Headers[0].Key == ourFormHeader})
		}
		return nil
	})
}

func (r *Registry) readPiece(ctx context.Context, b Broker, t *metadata.TopicInfo, from position) (piece, error) {
	if b.leads(t) {
		return b.readHere(from)
	}
	a, err := b.call(ctx, t, call{Read: &from})
	return a.Piece, err
}

// readHere reads committed records as the topic's leader.
func (b Broker) readHere(from position) (piece, error) {
	p, err := b.Node.Partition(b.Topic, 0)
	if err != nil {
		return piece{}, err
	}
	if err := cmp.Or(p.Serving(), p.OffsetsKnown()); err != nil {
		return piece{}, err
	}
	read := func() (replica.ReadResult, error) {
		return p.Read(replica.ReadRequest{Offset: from.Next, MaxBytes: pieceBytes, AtLeastOne: true, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: from.Epoch, Acknowledged: true})
	}
	found, err := replica.ReadResult{}, storage.ErrOffsetOutOfRange
	start, _, _ := p.Marks()
	if from.Topic == p.TopicID() && from.Start == start && from.Next >= 0 {
		found, err = read()
	}
	if errors.Is(err, storage.ErrOffsetOutOfRange) || found.Diverging != nil {
		from = position{Topic: p.TopicID(), Start: start, Next: start, Epoch: -1}
		found, err = read()
	}
	if err != nil {
		return piece{}, err
	}
	batches, err := metadata.AppendRecords(nil, found.Records)
	if err != nil {
		return piece{}, fmt.Errorf("reading the log: %w", err)
	}
	return piece{From: from, Batches: batches, End: found.HighWatermark}, nil
}
