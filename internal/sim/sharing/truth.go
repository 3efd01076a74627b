package sharing

import (
	"time"

	"github.com/kbroker/kbroker/internal/share"
	"github.com/kbroker/kbroker/internal/sim/clients"
)

// truth is what has really become of the records of a share partition.
type truth struct {
	w   *world
	key partitionKey
	// begun says that the share partition is initialized, so that members read it.
	begun bool
	// start is the highest start offset that the coordinator has stored.
	start int64
	// finished is how many records from the first one on the coordinator knows to be finished.
	finished int64
	records  map[int64]*record
}

// holding is a member's claim to a record. It lasts until the end of the lock, as long as the member's connection does
// and the leader of epoch leads.
type holding struct {
	member string
	conn   *clients.Conn
	epoch  int32
	until  time.Time // on that leader's clock
}

type record struct {
	holding
	// deliveries counts all of them, also those that no leader remembers.
	deliveries int16
	// tried says that a member has sent that it is done with the record, told that it was answered.
	tried, told bool
	// accepted says that a member has sent that it accepts the record, buried that the dead-letter topic has it.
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

// delivered notes that a member got records.
func (t *truth) delivered(d share.Delivery, now time.Time, to holding) {
	t.w.stats.Deliveries++
	for offset := d.First; offset <= d.Last; offset++ {
		r := t.record(offset)
		r.deliveries++
		if r.deliveries > 1 {
			t.w.stats.Redeliveries++
		}
		switch {
		case r.told:
			t.w.Broken("Acknowledged", "%v: record %d is delivered again", t.key, offset)
		case r.member != "" && r.epoch == to.epoch && now.Before(r.until) && !r.conn.Broken():
			t.w.Broken("One holder", "%v: record %d goes to %s, while %s holds it", t.key, offset, to.member, r.member)
		}
		r.holding = to
	}
}

// tried notes that an acknowledgement has arrived.
func (t *truth) tried(a share.Acknowledgement) {
	for offset := a.First; offset <= a.Last && a.Types[0] != share.Release; offset++ {
		r := t.record(offset)
		r.tried, r.accepted = true, r.accepted || a.Types[0] == share.Accept
	}
}

// acknowledged notes the outcome of an acknowledgement.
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
		r.told = r.told || a.Types[0] != share.Release
	}
}

// stored notes what the coordinator has stored, or returns: the start offset, and how many records are finished.
func (t *truth) stored(start, finished int64, by string) {
	if start < t.start {
		t.w.Broken("Start offset", "%v: %s has %d after %d", t.key, by, start, t.start)
	}
	t.start, t.finished = max(t.start, start), max(t.finished, start, finished)
}

// check looks at the end whether a record was forgotten.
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
				if buries(g) && !r.accepted && !r.buried {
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
