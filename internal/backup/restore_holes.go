package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/internal/backup/service"
	"github.com/kbroker/kbroker/storage/batch"
)

// A tiered log can have lost a transaction's marker in a hole. Its broker takes the outcome from the objects, but a
// restored log has only markers, and would use that of the producer's next transaction. The restore therefore writes
// the lost markers at the hole's offsets.

// lostMarker ends a transaction that is open at the start of a hole.
type lostMarker struct {
	producer
	commits bool
	// optional is set if the producer's next marker has the same outcome. That may be the transaction's own marker, so the
	// hole may have no offset for this one.
	optional bool
}

// holeMarkers are the markers for one hole.
type holeMarkers struct {
	service.Hole
	// millis is the timestamp of the batch before the hole.
	millis  int64
	markers []*lostMarker
}

// holeScan finds the lost markers of a partition.
type holeScan struct {
	// holes and found are keyed by the first offset of the hole.
	holes    map[int64]service.Hole
	found    map[int64]*holeMarkers
	previous batch.Header
	// open and awaiting are keyed by producer ID. awaiting has the lost markers that no other marker follows yet.
	open     map[int64]openTransaction
	awaiting map[int64]*lostMarker
}

// findLostMarkers returns a partition's lost markers by the first offset of their hole.
func (r *restorer) findLostMarkers(ctx context.Context, p *partition) (map[int64]*holeMarkers, error) {
	s := &holeScan{holes: map[int64]service.Hole{}, found: map[int64]*holeMarkers{},
		open: map[int64]openTransaction{}, awaiting: map[int64]*lostMarker{}}
	m := cmp.Or(r.plan.merges[p.TopicPartition()], &merge{})
	for _, hole := range slices.Concat(p.Holes, m.holes) {
		s.holes[hole.Start] = hole
	}
	if len(s.holes) == 0 {
		return s.found, nil
	}
	if err := r.runScan(ctx, &scan{chunks: p.Chunks, visit: s.visit}); err != nil {
		return nil, err
	}
	return s.found, m.scan(ctx, func(h batch.Header, b []byte) error {
		s.visit(h, b)
		return nil
	})
}

func (s *holeScan) visit(h batch.Header, b []byte) bool {
	if hole, ok := s.holes[s.previous.NextOffset()]; ok && h.BaseOffset >= hole.End {
		s.endTransactions(hole)
	}
	s.previous = h
	if h.IsControl() {
		commits, _ := readMarker(h, b)
		s.endTransaction(h.ProducerID, commits)
	} else if _, isOpen := s.open[h.ProducerID]; h.IsTransactional() && !isOpen {
		s.open[h.ProducerID] = openTransaction{producer: producer{h.ProducerID, h.ProducerEpoch}, firstOffset: h.BaseOffset}
	}
	return true
}

func (s *holeScan) endTransaction(producerID int64, commits bool) {
	if m := s.awaiting[producerID]; m != nil {
		m.optional = m.commits == commits
	}
	delete(s.awaiting, producerID)
	delete(s.open, producerID)
}

// endTransactions adds a marker for each open transaction whose outcome the hole records.
func (s *holeScan) endTransactions(hole service.Hole) {
	found := &holeMarkers{Hole: hole, millis: s.previous.MaxTimestamp}
	for _, id := range slices.Sorted(maps.Keys(s.open)) {
		if txn := s.open[id]; txn.firstOffset < hole.DecidedBelow {
			m := &lostMarker{producer: txn.producer, commits: !slices.Contains(hole.Aborted, id)}
			s.endTransaction(id, m.commits)
			s.awaiting[id] = m
			found.markers = append(found.markers, m)
		}
	}
	s.found[hole.Start] = found
}

// appendAndFill appends a batch. If a hole follows, it adds as many of its markers as fit, the optional ones last.
func (w *logWriter) appendAndFill(h batch.Header, b []byte) error {
	hole := w.holes[h.NextOffset()]
	if err := w.append(h, b); err != nil || hole == nil {
		return err
	}
	for _, optional := range []bool{false, true} {
		for _, m := range hole.markers {
			if m.optional != optional || w.log.LogEndOffset() >= hole.End {
				continue
			}
			if err := w.addMarker(m.producer, m.commits, min(hole.millis, w.timestamp)); err != nil {
				return err
			}
		}
	}
	return nil
}
