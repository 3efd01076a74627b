package history

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// checker is a history with the indexes that the rules need.
type checker struct {
	h          *History
	violations []Violation

	writes map[string]*Write // by value
	finals map[string]*Final
	values map[Place]string // the value that any client saw at each offset
	places map[string]Place // the offset of each value
	final  map[Place]string // what a final read_uncommitted reader sees
	stable map[Place]string // what a final read_committed reader sees
	latest map[string]int64 // by partition and key: the largest offset in finals
	seen   map[*Transaction]int64
	// repeatable has the values that were at an offset below History.Forgotten, and those that are dropped or expired.
	repeatable map[string]bool
}

// maxViolations is how many violations of one invariant are reported. One bug often shows up in many places.
const maxViolations = 5

func (c *checker) fail(invariant, format string, args ...any) {
	n := 0
	for _, v := range c.violations {
		if v.Invariant == invariant {
			n++
		}
	}
	if n < maxViolations {
		c.violations = append(c.violations, Violation{invariant, fmt.Sprintf(format, args...)})
	}
}

// Check returns the violations, in the order of the rules.
func Check(h *History) []Violation {
	c := &checker{
		h: h, writes: map[string]*Write{}, finals: map[string]*Final{}, values: map[Place]string{},
		places: map[string]Place{},
		final:  map[Place]string{}, stable: map[Place]string{}, latest: map[string]int64{}, seen: map[*Transaction]int64{},
		repeatable: map[string]bool{},
	}
	for _, w := range h.Writes {
		c.writes[w.Value] = w
	}
	for i := range h.Finals {
		f := &h.Finals[i]
		c.finals[f.Partition] = f
		for _, r := range f.Uncommitted {
			c.final[Place{f.Partition, r.Offset}] = r.Value
			c.latest[f.Partition+"\x00"+r.Key] = r.Offset
		}
		for _, r := range f.Committed {
			c.stable[Place{f.Partition, r.Offset}] = r.Value
		}
	}
	c.beginning()
	if h.Lossy {
		return c.violations
	}
	c.oneValue()
	c.durable()
	c.endOffset()
	c.dedup()
	c.order()
	c.lostWrite()
	c.sequentialReads()
	c.fencedInstances()
	c.unseen()
	c.abortedUnseen()
	c.atomic()
	c.lastStable()
	c.copies()
	c.commitRegister()
	c.fencing()
	c.oneOwner()
	return c.violations
}

// everyRead calls fn for all reads, including those of Finals.
func (c *checker) everyRead(fn func(r *Read)) {
	for i := range c.h.Reads {
		fn(&c.h.Reads[i])
	}
	for i := range c.h.Finals {
		f := &c.h.Finals[i]
		for j := range f.Uncommitted {
			fn(&f.Uncommitted[j])
		}
		for j := range f.Committed {
			fn(&f.Committed[j])
		}
	}
}

func (c *checker) findRepeatable() {
	for _, w := range c.h.Writes {
		forgotten := slices.ContainsFunc(w.Offsets, func(o int64) bool { return o < c.h.Forgotten[w.Partition] })
		if forgotten || w.Dropped || w.Expired {
			c.repeatable[w.Value] = true
		}
	}
	c.everyRead(func(r *Read) {
		if r.Offset < c.h.Forgotten[r.Partition] {
			c.repeatable[r.Value] = true
		}
	})
}

// oneValue checks that an offset never has two values, and that a value is at only one offset (Duplicate).
func (c *checker) oneValue() {
	c.findRepeatable()
	put := func(p Place, value, who string) {
		if w := c.writes[value]; w != nil && w.Dropped {
			return
		}
		if old, ok := c.values[p]; ok && old != value {
			c.fail("One value", "%s@%d was %q, and %q for %s", p.Partition, p.Offset, old, value, who)
		}
		c.values[p] = value
		if old, ok := c.places[value]; ok && old != p && !c.repeatable[value] {
			c.fail("Duplicate", "%q stands at %s@%d and at %s@%d", value, old.Partition, old.Offset, p.Partition, p.Offset)
		}
		c.places[value] = p
	}
	for _, w := range c.h.Writes {
		for _, o := range w.Offsets {
			// Differing offsets are reported by the rule "Dedup survives".
			if prev, ok := c.places[w.Value]; !ok || prev.Offset == o {
				put(Place{w.Partition, o}, w.Value, w.Producer+", who was told so")
			}
		}
	}
	c.everyRead(func(r *Read) {
		put(Place{r.Partition, r.Offset}, r.Value, r.Consumer)
		switch w := c.writes[r.Value]; {
		case w == nil:
			c.fail("One value", "%s read %q at %s@%d, which nobody wrote", r.Consumer, r.Value, r.Partition, r.Offset)
		case w.Partition != r.Partition:
			c.fail("One value", "%s read %q in %s, which was written to %s", r.Consumer, r.Value, r.Partition, w.Partition)
		case w.Outcome == Rejected:
			c.fail("One value", "%s read %q at %s@%d, which was refused", r.Consumer, r.Value, r.Partition, r.Offset)
		}
	})
}

// mayBeGone reports whether a written record may be missing, because the log starts after it, compaction removed it, or
// it is lost.
func (c *checker) mayBeGone(w *Write, f *Final) bool {
	if w.Offset >= 0 && w.Offset < f.LogStart {
		return true
	}
	if w.Dropped || w.SupersededByDropped || c.lostAfterAck(w) {
		return true
	}
	if !c.h.Compacted[w.Partition] {
		return false
	}
	if w.Transaction != nil && (w.Transaction.Outcome != Done || c.markerLost(w)) {
		return true
	}
	newer, ok := c.latest[w.Partition+"\x00"+w.Key]
	return ok && newer > w.Offset
}

// lostAfterAck reports whether a storage fault has taken a record that wasn't acknowledged afterwards.
func (c *checker) lostAfterAck(w *Write) bool {
	return c.h.Lost[Place{w.Partition, w.Offset}] && w.LastAckAt <= c.h.LostAt
}

// markerLost reports whether a partition no longer shows how the transaction of a record has ended.
// That includes the records that its producer has added after the loss.
func (c *checker) markerLost(w *Write) bool {
	isLost := func(other *Write) bool {
		place, known := c.places[other.Value]
		if !known { // oneValue skips the writes that may have been dropped
			place = Place{other.Partition, other.Offset}
		}
		return other.Partition == w.Partition && c.h.MarkerLost[place]
	}
	return w.Dropped || isLost(w) || (w.Transaction != nil && slices.ContainsFunc(w.Transaction.Writes, isLost))
}

// durable checks that an acknowledged record is at the offset in its acknowledgement.
func (c *checker) durable() {
	for _, w := range c.h.Writes {
		f := c.finals[w.Partition]
		if f == nil || w.Outcome != Done || w.Offset < 0 || c.mayBeGone(w, f) {
			continue
		}
		if got, ok := c.final[Place{w.Partition, w.Offset}]; !ok || got != w.Value {
			c.fail("Durable", "%q was acknowledged at %s@%d by time %d, where %q stands in the end (log start %d, end %d)",
				w.Value, w.Partition, w.Offset, w.LastAckAt, got, f.LogStart, f.End)
		}
	}
}

// endOffset checks that a high watermark is above every record that was acknowledged before it was requested.
func (c *checker) endOffset() {
	acked := map[string][]*Write{}
	for _, w := range c.h.Writes {
		if w.Outcome == Done && w.Offset >= 0 && !w.Dropped {
			acked[w.Partition] = append(acked[w.Partition], w)
		}
	}
	marks := map[string][]*Marks{}
	for i := range c.h.Marks {
		m := &c.h.Marks[i]
		if m.HighWatermark >= 0 && !c.h.isTruncating(m) {
			marks[m.Partition] = append(marks[m.Partition], m)
		}
	}
	for _, p := range slices.Sorted(maps.Keys(marks)) {
		writes := acked[p]
		slices.SortStableFunc(writes, func(a, b *Write) int { return cmp.Compare(a.End, b.End) })
		of := slices.Clone(marks[p])
		slices.SortStableFunc(of, func(a, b *Marks) int { return cmp.Compare(a.Begin, b.Begin) })
		var last *Write
		i := 0
		for _, m := range of {
			for ; i < len(writes) && writes[i].End < m.Begin; i++ {
				if last == nil || writes[i].Offset > last.Offset {
					last = writes[i]
				}
			}
			if last != nil && m.HighWatermark <= last.Offset {
				c.fail("End offset", "the high watermark of %s was %d at time %d, after offset %d was acknowledged at time %d", p,
					m.HighWatermark, m.At, last.Offset, last.End)
			}
		}
	}
	for _, f := range c.h.Finals {
		for _, w := range acked[f.Partition] {
			if w.Offset >= f.End {
				c.fail("End offset", "%s ends at %d, and offset %d was acknowledged", f.Partition, f.End, w.Offset)
			}
		}
	}
}

// dedup checks that all acknowledgements of a write have the same offset.
func (c *checker) dedup() {
	for _, w := range c.h.Writes {
		for _, o := range w.Offsets {
			if o != w.Offsets[0] && !c.repeatable[w.Value] {
				c.fail("Dedup survives", "%q was acknowledged at %s@%d, and when it was sent again at %d", w.Value, w.Partition,
					w.Offsets[0], o)
				break
			}
		}
	}
}

// order checks that a producer's values are in a partition in the order in which it wrote them.
func (c *checker) order() {
	type line struct{ producer, partition string }
	lines := map[line][]*Write{}
	for _, w := range c.h.Writes {
		if p, ok := c.places[w.Value]; ok && p.Partition == w.Partition && !c.repeatable[w.Value] {
			l := line{w.Producer, w.Partition}
			lines[l] = append(lines[l], w)
		}
	}
	for _, w := range c.h.Writes {
		l := line{w.Producer, w.Partition}
		writes := lines[l]
		delete(lines, l)
		slices.SortStableFunc(writes, func(a, b *Write) int { return cmp.Compare(a.Seq, b.Seq) })
		for i := 1; i < len(writes); i++ {
			a, b := c.places[writes[i-1].Value], c.places[writes[i].Value]
			if a.Offset >= b.Offset {
				c.fail("Order", "%s wrote %q before %q, which stand at %s@%d and @%d", w.Producer, writes[i-1].Value,
					writes[i].Value, w.Partition, a.Offset, b.Offset)
			}
		}
	}
}

// lostWrite checks that a consumer that read past an acknowledged record received it.
func (c *checker) lostWrite() {
	type who struct {
		consumer string
		Place
	}
	had := map[who]bool{}
	for _, r := range c.h.Reads {
		had[who{r.Consumer, Place{r.Partition, r.Offset}}] = true
	}
	byPartition := map[string][]*Write{}
	for _, w := range c.h.Writes {
		if w.Outcome == Done && w.Offset >= 0 {
			byPartition[w.Partition] = append(byPartition[w.Partition], w)
		}
	}
	for _, p := range c.h.Positions {
		for _, w := range byPartition[p.Partition] {
			f := c.finals[w.Partition]
			readPast := p.From <= w.Offset && w.Offset < p.Next
			deleted := f != nil && w.Offset < f.LogStart
			if !readPast || deleted || c.h.Compacted[w.Partition] {
				continue
			}
			if w.Dropped || c.h.MayHavePassed(Place{w.Partition, w.Offset}) {
				continue
			}
			if p.Committed && w.Transaction != nil && w.Transaction.Outcome != Done {
				continue
			}
			mayBeFiltered := p.Committed && c.markerLost(w)
			if mayBeFiltered || c.lostAfterAck(w) {
				continue
			}
			if !had[who{p.Consumer, Place{w.Partition, w.Offset}}] {
				c.fail("Lost write", "%s has read %s from %d up to %d, and not %q at %d", p.Consumer, p.Partition, p.From, p.Next,
					w.Value, w.Offset)
			}
		}
	}
}

// unseen checks that every acknowledged record is visible at the end, if its transaction, if any, was committed.
func (c *checker) unseen() {
	for _, w := range c.h.Writes {
		f := c.finals[w.Partition]
		acknowledged := w.Outcome == Done && w.Offset >= 0
		committed := w.Transaction == nil || w.Transaction.Outcome == Done
		if f == nil || !acknowledged || !committed || c.mayBeGone(w, f) || c.markerLost(w) {
			continue
		}
		if c.stable[Place{w.Partition, w.Offset}] != w.Value {
			c.fail("Unseen", "%q was acknowledged at %s@%d, and a read_committed reader doesn't find it there in the end",
				w.Value, w.Partition, w.Offset)
		}
	}
}

// abortedUnseen checks that read_committed returns nothing from transactions that were aborted, or whose commit wasn't
// requested yet.
func (c *checker) abortedUnseen() {
	c.everyRead(func(r *Read) {
		w := c.writes[r.Value]
		if !r.Committed || w == nil || w.Transaction == nil || c.markerLost(w) {
			return
		}
		t := w.Transaction
		if first, ok := c.seen[t]; !ok || r.At < first {
			c.seen[t] = r.At
		}
		if !t.CanBeSeen(r.At) {
			c.fail("Aborted unseen", "%s read %q at %s@%d at time %d, which is part of %s: commit %v, asked for at %s",
				r.Consumer, r.Value, r.Partition, r.Offset, r.At, t.Name, t.Outcome, instant(t.CommitRequestedAt))
		}
	})
}

func instant(at int64) string {
	if at == Never {
		return "no time"
	}
	return fmt.Sprint("time ", at)
}

// atomic checks that if one write of a transaction can be read, all can.
func (c *checker) atomic() {
	for _, t := range c.transactions() {
		if _, seen := c.seen[t]; !seen {
			continue
		}
		for _, w := range t.Writes {
			f := c.finals[w.Partition]
			if f == nil || w.Outcome != Done || w.Offset < 0 || c.mayBeGone(w, f) || c.markerLost(w) {
				continue
			}
			if c.stable[Place{w.Partition, w.Offset}] != w.Value {
				c.fail("Atomic", "%s was seen, and its %q at %s@%d isn't", t.Name, w.Value, w.Partition, w.Offset)
			}
		}
	}
}

// beginning checks that if a transaction's record is in a partition, so are all its earlier records for that partition.
func (c *checker) beginning() {
	there := map[string]bool{}
	for p, value := range c.final {
		there[p.Partition+"\x00"+value] = true
	}
	hasGap := map[string]bool{}
	for p := range c.h.Lost {
		hasGap[p.Partition] = true
	}
	for _, t := range c.transactions() {
		missing := map[string]*Write{}
		for _, w := range t.Writes {
			f := c.finals[w.Partition]
			switch before := missing[w.Partition]; {
			case f == nil || f.LogStart > 0 || c.h.Compacted[w.Partition] || hasGap[w.Partition] || w.Dropped:
			case !there[w.Partition+"\x00"+w.Value]:
				missing[w.Partition] = w
			case w.Expired: // the log accepts any sequence number
				delete(missing, w.Partition)
			case before != nil:
				c.fail("Beginning", "%s (commit %v): %s has its %q, and not %q, which comes before it", t.Name, t.Outcome,
					w.Partition, w.Value, before.Value)
			}
		}
	}
}

func (c *checker) transactions() []*Transaction {
	var all []*Transaction
	known := map[*Transaction]bool{}
	add := func(t *Transaction) {
		if t != nil && !known[t] {
			known[t] = true
			all = append(all, t)
		}
	}
	for _, w := range c.h.Writes {
		add(w.Transaction)
	}
	for _, k := range c.h.Commits {
		add(k.Transaction)
	}
	return all
}

// lastStable checks that the last stable offset and the high watermark never decrease, that the former never exceeds
// the latter, and that they are equal at the end.
func (c *checker) lastStable() {
	last := map[string]Marks{}
	for _, m := range c.h.Marks {
		before, ok := last[m.Partition]
		if !ok {
			before = Marks{LogStart: -1, LastStable: -1, HighWatermark: -1}
		}
		if m.HighWatermark >= 0 && m.LastStable > m.HighWatermark {
			c.fail("LSO", "%s: last stable offset %d above the high watermark %d at time %d", m.Partition, m.LastStable,
				m.HighWatermark, m.At)
		}
		if c.h.isTruncating(&m) {
			continue
		}
		before = c.afterTruncations(before, m)
		if m.LastStable >= 0 && m.LastStable < before.LastStable {
			c.fail("LSO", "%s: the last stable offset fell from %d to %d by time %d", m.Partition, before.LastStable,
				m.LastStable, m.At)
		}
		if m.HighWatermark >= 0 && m.HighWatermark < before.HighWatermark {
			c.fail("One leader", "%s: the high watermark fell from %d to %d by time %d", m.Partition, before.HighWatermark,
				m.HighWatermark, m.At)
		}
		if m.LogStart >= 0 && m.LogStart < before.LogStart {
			c.fail("One value", "%s: the log start fell from %d to %d by time %d", m.Partition, before.LogStart, m.LogStart,
				m.At)
		}
		before.LogStart, before.LastStable, before.HighWatermark = max(before.LogStart, m.LogStart), max(before.LastStable,
			m.LastStable), max(before.HighWatermark, m.HighWatermark)
		last[m.Partition] = before
	}
	for _, f := range c.h.Finals {
		if f.LastStable < f.End {
			c.fail("LSO", "%s: the last stable offset stays at %d of %d", f.Partition, f.LastStable, f.End)
		}
	}
}

// afterTruncations lowers a response's offsets as far as the unclean elections before the next response may have.
func (c *checker) afterTruncations(before, next Marks) Marks {
	for _, t := range c.h.Truncations[next.Partition] {
		if before.At <= t.Begin && t.Begin <= next.At {
			before.LogStart, before.HighWatermark = min(before.LogStart, t.From), min(before.HighWatermark, t.From)
			before.LastStable = -1 // a transaction whose marker was dropped is open again
		}
	}
	before.At = next.At
	return before
}

// copies checks that consume-transform-produce neither loses nor duplicates records.
func (c *checker) copies() {
	for _, k := range c.h.Copies {
		if k.Required != nil {
			c.partialCopy(k)
			continue
		}
		count := map[string]int{}
		for _, p := range k.From {
			for _, r := range c.committedIn(p) {
				if k.Committed == nil || r.Offset < k.Committed[p] {
					count[r.Value]--
				}
			}
		}
		for _, p := range k.To {
			for _, r := range c.committedIn(p) {
				count[k.Value(r.Value)]++
			}
		}
		for _, v := range slices.Sorted(maps.Keys(count)) {
			if n := count[v]; n > 0 {
				c.fail("EOS copy", "%q was copied %d times too often", v, n)
			} else if n < 0 {
				c.fail("EOS copy", "%q wasn't copied", v)
			}
		}
	}
}

// partialCopy is like copies, for a source that doesn't keep all its records.
func (c *checker) partialCopy(k Copy) {
	copied := map[string]bool{}
	for _, p := range k.To {
		for _, r := range c.committedIn(p) {
			v := k.Value(r.Value)
			if copied[v] && !c.repeatable[v] {
				c.fail("EOS copy", "%q was copied more than once", v)
			}
			copied[v] = true
		}
	}
	for _, p := range k.From {
		for _, r := range c.committedIn(p) {
			superseded := c.h.Compacted[p] && c.latest[p+"\x00"+r.Key] > r.Offset
			if k.Required(r) && !superseded && !copied[r.Value] && !c.mayHaveSkipped(r) {
				c.fail("EOS copy", "%q wasn't copied", r.Value)
			}
		}
	}
}

// mayHaveSkipped reports whether a read_committed consumer may have missed a record because of an unclean election.
func (c *checker) mayHaveSkipped(r Read) bool {
	if w := c.writes[r.Value]; w != nil && len(c.h.Truncations[r.Partition]) > 0 {
		if w.SupersededByDropped || (w.Transaction != nil && c.markerLost(w)) {
			return true
		}
		// The old leader may have compacted it for a dropped record, even if the winner hasn't.
		supersedes := func(other *Write) bool {
			return other.Dropped && other.Partition == r.Partition && other.Key == r.Key
		}
		if c.h.Compacted[r.Partition] && slices.ContainsFunc(c.h.Writes, supersedes) {
			return true
		}
	}
	return c.h.MayHavePassed(Place{r.Partition, r.Offset})
}

func (c *checker) committedIn(partition string) []Read {
	if f := c.finals[partition]; f != nil {
		return f.Committed
	}
	return nil
}
