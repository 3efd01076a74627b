package brokers

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// storedRecord is a record with the delete horizon of its batch, which is noHorizon until a compaction sets it.
type storedRecord struct {
	record
	horizon int64
}

const noHorizon = math.MaxInt64

// storedRecords reads a sound replica up to an offset. ok is false if that isn't possible.
func (l *life) storedRecords(r *hostedReplica, end int64) (all []storedRecord, ok bool) {
	if !l.isSound(r) {
		return nil, false
	}
	all, next := readStored(r.log(), r.log().LogStartOffset(), end)
	return all, next >= end
}

// readStored reads the batches that have the offsets from next up to end. It returns the offset at which it has
// stopped, which is below end after an error.
func readStored(log *storage.Log, next, end int64) (all []storedRecord, stoppedAt int64) {
	for next < end {
		read, err := log.Read(next, end, 1<<20, true)
		if err != nil {
			break
		}
		err = clients.EachBatch(clients.BytesOf(read), func(raw []byte, h batch.Header) error {
			horizon, hasHorizon := h.DeleteHorizonMillis()
			if !hasHorizon {
				horizon = noHorizon
			}
			records, _, err := parseRecords(raw)
			for _, found := range records {
				all = append(all, storedRecord{found, horizon})
			}
			return err
		})
		if err != nil || read.Next <= next {
			break
		}
		next = read.Next
	}
	return all, next
}

// compaction has the records of a log before and after it was compacted.
type compaction struct {
	before, after []storedRecord
	// lostMarkers were at offsets that have been given up. Their transactions may have either outcome.
	lostMarkers []record
	// logStart is the log start offset afterwards, and highWatermark the high watermark before.
	logStart, highWatermark int64
	// nowMillis is the broker's time at the start, and retentionMillis is delete.retention.ms.
	nowMillis, retentionMillis int64
}

// find returns a record as the compaction has left it.
func (c compaction) find(offset int64) (r storedRecord, kept bool) {
	i, kept := slices.BinarySearchFunc(c.after, offset, func(r storedRecord, offset int64) int {
		return cmp.Compare(r.offset, offset)
	})
	if kept {
		r = c.after[i]
	}
	return r, kept
}

// mistake describes a change that the compaction must not have made, or returns "".
func (c compaction) mistake() string {
	superseded := map[string]bool{} // the keys of the committed records behind the current one
	markers := map[int64]record{}   // each producer's next marker
	for _, r := range slices.Backward(c.before) {
		if r.offset < c.logStart {
			break
		}
		marker, ended := markers[r.producer]
		inTransaction := r.transactional && !r.marker
		aborted := inTransaction && ended && !marker.commits()
		left, kept := c.find(r.offset)
		_, markerKept := c.find(marker.offset)
		markerLost := inTransaction && slices.ContainsFunc(c.lostMarkers, func(lost record) bool {
			return lost.producer == r.producer && lost.offset > r.offset && (!ended || lost.offset < marker.offset)
		})

		switch {
		case kept && left.horizon != r.horizon && left.horizon < c.nowMillis+c.retentionMillis:
			return fmt.Sprintf("gives offset %d a horizon in %d ms", r.offset, left.horizon-c.nowMillis)
		case markerLost:
		case kept && inTransaction && ended && !markerKept:
			return fmt.Sprintf("removes the marker of %v", r.record)
		case kept, aborted:
		case inTransaction && !ended:
			return fmt.Sprintf("removes %v from an open transaction", r.record)
		case !r.marker && superseded[r.key]:
		case !r.marker && r.value != "":
			return fmt.Sprintf("removes %v, the latest record of its key", r.record)
		case r.horizon > c.nowMillis:
			return fmt.Sprintf("removes the tombstone or marker at %d before its horizon", r.offset)
		}

		visible := !inTransaction || (ended && !aborted) || markerLost
		if r.marker {
			markers[r.producer] = r.record
		} else if visible && r.offset < c.highWatermark {
			superseded[r.key] = true
		}
	}
	return ""
}

// watchCompaction is called before a replica is compacted. The returned function checks the result.
func (l *life) watchCompaction(r *hostedReplica, nowMillis int64) (check func()) {
	w, truncations := l.w, r.truncations
	highWatermark, end := r.p.HighWatermark(), r.p.LogEndOffset()
	before, wasRead := l.storedRecords(r, end)
	return func() {
		after, isRead := l.storedRecords(r, end)
		if !wasRead || !isRead || r.truncations != truncations {
			return
		}
		c := compaction{before: before, after: after, logStart: r.log().LogStartOffset(), nowMillis: nowMillis,
			highWatermark: highWatermark, retentionMillis: r.log().Config().DeleteRetentionMillis}
		for _, marker := range w.markers[r.tp] {
			if w.givenUp[r.key].Skip(marker.offset) > marker.offset {
				c.lostMarkers = append(c.lostMarkers, marker)
			}
		}
		if mistake := c.mistake(); mistake != "" {
			w.Broken("Compaction", "%v: node %d %s", r.tp, l.n.id, mistake)
		}
	}
}
