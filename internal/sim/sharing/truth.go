package sharing

import (
	"time"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/sim/clients"
)

// truth is the expected state of the records of a share partition.
type truth struct {
	w   *world
	key partitionKey
	// initialized means that the share partition is initialized, so that members read it.
	initialized bool
	// start is the highest start offset that the coordinator has stored.
	start int64
	// finished is the number of records, counted from the first, that the coordinator knows to be finished.
	finished int64
	records  map[int64]*record
}

// holding is a member's lock on a record. It lasts until the lock expires, the member's connection closes, or the
// leader of epoch is replaced or told to reload the state.
type holding struct {
	member string
	conn   *clients.Conn
	epoch  int32
	until  time.Time // on that leader's clock
}

type record struct {
	holding
	// deliveries counts all deliveries, including those that no leader remembers.
	deliveries int16
	// tried is set once a member has sent a final acknowledgement for the record. confirmed is set once the member has
	// received the response.
	tried, confirmed bool
	// accepted is set once a member has accepted the record. buried is set once the record is in the dead-letter topic.
	accepted, buried bool
}

func newTruth(w *world, k partitionKey) *truth {
	return &truth{w: w, key: k, records: map[int64]*record{}}
}

func (t *truth) record(offset int64) *record {
	r := t.records[offset]
	if r == nil {
		r = &record{}
		t.records[offset] = r
	}
	return r
}

// delivered records that a member got records.
func (t *truth) delivered(d share.Delivery, now time.Time, to holding) {
	t.w.stats.Deliveries++
	for offset := d.First; offset <= d.Last; offset++ {
		r := t.record(offset)
		r.deliveries++
		if r.deliveries > 1 {
			t.w.stats.Redeliveries++
		}
		switch {
		case r.confirmed:
			t.w.Broken("Acknowledged", "%v: record %d is delivered again", t.key, offset)
		case r.member != "" && r.epoch == to.epoch && now.Before(r.until) && !r.conn.Broken():
			t.w.Broken("One holder", "%v: record %d goes to %s, while %s holds it", t.key, offset, to.member, r.member)
		}
		r.holding = to
	}
}

// tried records that an acknowledgement has arrived.
func (t *truth) tried(a share.Acknowledgement) {
	for offset := a.First; offset <= a.Last && a.Types[0] != share.Release; offset++ {
		r := t.record(offset)
		r.tried, r.accepted = true, r.accepted || a.Types[0] == share.Accept
	}
}

// acknowledged records the outcome of an acknowledgement.
func (t *truth) acknowledged(a share.Acknowledgement, member string, epoch int32, stored bool) {
	if !stored {
		t.w.stats.Failed++
		return
	}
	t.w.stats.Acknowledged++
	for offset := a.First; offset <= a.Last; offset++ {
		r := t.record(offset)
		if r.member == member && r.epoch == epoch {
			r.member = ""
		}
		r.confirmed = r.confirmed || a.Types[0] != share.Release
	}
}

// stored records the start offset and the number of finished records that the share coordinator has stored or returned.
// It checks that the start offset never decreases.
func (t *truth) stored(start, finished int64, by string) {
	if start < t.start {
		t.w.Broken("Start offset", "%v: %s has %d after %d", t.key, by, start, t.start)
	}
	t.start, t.finished = max(t.start, start), max(t.finished, start, finished)
}

// check checks at the end of the run that no record was left unfinished.
func (w *world) check() {
	if len(w.Violations) > 0 {
		return
	}
	for g := range groups {
		for p := range dataPartitions {
			t, end := w.truth[partitionKey{g, p}], w.data[p].end
			if t.finished < end {
				w.Broken("Forgotten", "%v: only %d of %d records are ever finished", t.key, t.finished, end)
				continue
			}
			for offset := range end {
				r := t.record(offset)
				if hasDeadLetterTopic(g) && !r.accepted && !r.buried {
					w.Broken("Buried", "%v: nobody has accepted record %d, and the dead-letter topic doesn't have it", t.key, offset)
				}
				if !r.tried && r.deliveries < deliveryLimit {
					w.Broken("Forgotten", "%v: nobody is done with record %d, which was delivered %d times", t.key, offset,
						r.deliveries)
				}
			}
		}
	}
}
