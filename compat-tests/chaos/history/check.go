package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Rule is the name of an invariant.
type Rule string

// The rules.
const (
	AbortedUnseen Rule = "Aborted unseen" // read_committed reads nothing of a transaction without a commit request
	Atomic        Rule = "Atomic"         // all records of a transaction are read, over all partitions, or none
	// Acknowledged records are at their acknowledged offsets, and acknowledged commits are in the log.
	Durable   Rule = "Durable"
	OneValue  Rule = "One value"  // an offset has the same value for every reader at all times
	Duplicate Rule = "Duplicate"  // a value is at one offset only
	Order     Rule = "Order"      // the offsets of one producer in a partition rise in the order in which it sent
	Fencing   Rule = "Fencing"    // an earlier instance of a transactional id commits nothing behind a later one
	LostWrite Rule = "Lost write" // a consumer skips nothing that is committed
	// The output has exactly the input below the committed offsets, each record once.
	EOSCopy   Rule = "EOS copy"
	LSO       Rule = "LSO"        // the last stable offset rises, never above the high watermark, and reaches it
	EndOffset Rule = "End offset" // the high watermark is above all that was acknowledged and never falls
	Phantom   Rule = "Phantom"    // every value that was read was sent by a producer
)

// Violation is a rule that was broken, and where.
type Violation struct {
	Rule Rule
	Text string
}

// String is a line of a report.
func (v Violation) String() string { return string(v.Rule) + ": " + v.Text }

// perRule is how many violations of one rule a report lists at most.
const perRule = 5

// Report returns the violations as lines, at most perRule for each rule, and their number.
func Report(all []Violation) string {
	counts := map[Rule]int{}
	var b strings.Builder
	for _, v := range all {
		if counts[v.Rule]++; counts[v.Rule] <= perRule {
			fmt.Fprintln(&b, v)
		}
	}
	for _, rule := range slices.Sorted(mapKeys(counts)) {
		fmt.Fprintf(&b, "%s: %d in all\n", rule, counts[rule])
	}
	return b.String()
}

func mapKeys(m map[Rule]int) func(func(Rule) bool) {
	return func(yield func(Rule) bool) {
		for k := range m {
			if !yield(k) {
				return
			}
		}
	}
}

// sent is a write, and its position among the writes of its instance.
type sent struct {
	*Write
	t *Transaction
	n int // within the transaction
}

func (s sent) before(o sent) bool {
	return cmp.Or(cmp.Compare(s.t.Number, o.t.Number), cmp.Compare(s.n, o.n)) < 0
}

type checker struct {
	*History
	sent  map[string]sent
	found []Violation
}

// Check returns all violations of all rules.
func (h *History) Check() []Violation {
	c := &checker{History: h, sent: map[string]sent{}}
	for _, t := range h.Transactions {
		for n := range t.Writes {
			c.sent[t.Writes[n].Value] = sent{&t.Writes[n], t, n}
		}
	}
	c.values()
	c.acknowledged()
	c.unseen()
	c.atomic()
	c.order()
	c.skipped()
	c.ends()
	for _, copied := range h.Copies {
		c.copied(copied)
	}
	return c.found
}

func (c *checker) fail(rule Rule, format string, args ...any) {
	c.found = append(c.found, Violation{rule, fmt.Sprintf(format, args...)})
}

// values looks for offsets with two values, values at two offsets, and values that no producer sent.
func (c *checker) values() {
	at := map[Position]string{}
	note := func(p Position, value, how string) {
		if old, ok := at[p]; ok && old != value {
			c.fail(OneValue, "%v holds %q, %s %q", p, old, how, value)
			return
		}
		at[p] = value
	}
	for _, reading := range []struct {
		how     string
		records []Record
	}{{"read_uncommitted reads", c.All}, {"read_committed reads", c.Committed}, {"a consumer read", c.Seen}} {
		where := map[string]Position{}
		for _, r := range reading.records {
			note(r.Position, r.Value, reading.how)
			if old, ok := where[r.Value]; ok {
				c.fail(Duplicate, "%q stands at %v and at %v (%s)", r.Value, old, r.Position, reading.how)
			}
			where[r.Value] = r.Position
			if _, ok := c.sent[r.Value]; !ok {
				c.fail(Phantom, "%s %q at %v", reading.how, r.Value, r.Position)
			}
		}
	}
	for _, t := range c.Transactions {
		for _, w := range t.Writes {
			if w.Offset >= 0 {
				note(Position{w.Partition, w.Offset}, w.Value, "acknowledged was")
			}
		}
	}
}

// acknowledged looks for acknowledged writes that aren't in the log. They must be there even if their transaction was
// aborted.
func (c *checker) acknowledged() {
	there := index(c.All)
	for _, t := range c.Transactions {
		for _, w := range t.Writes {
			if w.Offset < 0 {
				continue
			}
			if p := (Position{w.Partition, w.Offset}); there[p] != w.Value {
				c.fail(Durable, "%q was acknowledged at %v; there is %q", w.Value, p, there[p])
			}
		}
	}
}

// unseen looks for records that consumers read but shouldn't have seen.
func (c *checker) unseen() {
	for _, records := range [][]Record{c.Committed, c.Seen} {
		for _, r := range records {
			if s, ok := c.sent[r.Value]; ok && !s.t.End.mayCommit() {
				c.fail(AbortedUnseen, "%q at %v was read, its transaction was never asked to commit", r.Value, r.Position)
			}
		}
	}
}

// atomic looks for partly visible transactions, and for missing ones whose commit was acknowledged.
func (c *checker) atomic() {
	visible := map[*Transaction]int{}
	for _, r := range c.Committed {
		if s, ok := c.sent[r.Value]; ok {
			visible[s.t]++
		}
	}
	for _, t := range c.Transactions {
		n := visible[t]
		switch {
		case n != 0 && n < len(t.Writes) && t.End.mayCommit():
			c.fail(Atomic, "%d of the %d records of %s %d %d are read", n, len(t.Writes), t.ID, t.Instance, t.Number)
		case n == 0 && len(t.Writes) > 0 && t.End == Committed:
			c.fail(Durable, "nothing of %s %d %d is read, its commit was answered", t.ID, t.Instance, t.Number)
		}
	}
}

// order looks at each producer's records in each partition, in the order of the log.
func (c *checker) order() {
	type producer struct {
		Partition
		id       string
		instance int
	}
	type id struct {
		Partition
		id string
	}
	for i, records := range [][]Record{c.All, c.Committed} {
		last, latest := map[producer]sent{}, map[id]sent{}
		for _, r := range inOrder(records) {
			s, ok := c.sent[r.Value]
			if !ok {
				continue
			}
			who := producer{r.Partition, s.t.ID, s.t.Instance}
			if prev, ok := last[who]; ok && s.before(prev) {
				c.fail(Order, "%v holds %q behind %q", r.Position, r.Value, prev.Value)
			}
			last[who] = s
			if i == 0 {
				continue // a fenced instance's aborted records may be in the log
			}
			if prev, ok := latest[id{r.Partition, s.t.ID}]; ok && s.t.Instance < prev.t.Instance {
				c.fail(Fencing, "%v holds %q behind %q of a later instance", r.Position, r.Value, prev.Value)
			}
			latest[id{r.Partition, s.t.ID}] = s
		}
	}
}

// skipped looks for records that the observer didn't see, although it saw later ones.
func (c *checker) skipped() {
	seen, last := index(c.Seen), map[Partition]int64{}
	for _, r := range c.Seen {
		if prev, ok := last[r.Partition]; ok && r.Offset <= prev {
			c.fail(Order, "a consumer read %v behind offset %d", r.Position, prev)
		}
		last[r.Partition] = max(last[r.Partition], r.Offset)
	}
	for _, r := range c.Committed {
		if end, ok := last[r.Partition]; ok && r.Offset <= end && seen[r.Position] == "" {
			c.fail(LostWrite, "a consumer read up to %d and skipped %q at %v", end, r.Value, r.Position)
		}
	}
	committed := index(c.Committed)
	for _, r := range c.Seen {
		if committed[r.Position] == "" {
			c.fail(Durable, "a consumer read %q at %v, which is gone", r.Value, r.Position)
		}
	}
}

// ends looks at the last stable offsets and the high watermarks.
func (c *checker) ends() {
	last := map[Partition]Ends{}
	for _, e := range c.Ends {
		prev := last[e.Partition]
		switch {
		case e.LastStable < prev.LastStable:
			c.fail(LSO, "of %v falls from %d to %d", e.Partition, prev.LastStable, e.LastStable)
		case e.LastStable > e.HighWatermark:
			c.fail(LSO, "of %v is %d, above the high watermark %d", e.Partition, e.LastStable, e.HighWatermark)
		}
		if e.HighWatermark < prev.HighWatermark {
			c.fail(EndOffset, "of %v falls from %d to %d", e.Partition, prev.HighWatermark, e.HighWatermark)
		}
		last[e.Partition] = e
	}
	for p, e := range last {
		if e.LastStable < e.HighWatermark {
			c.fail(LSO, "of %v stays at %d, the high watermark is %d", p, e.LastStable, e.HighWatermark)
		}
	}
	for _, t := range c.Transactions {
		for _, w := range t.Writes {
			if e, ok := last[w.Partition]; ok && w.Offset >= e.HighWatermark {
				c.fail(EndOffset, "of %v is %d, %q was acknowledged at %d", w.Partition, e.HighWatermark, w.Value, w.Offset)
			}
		}
	}
}

// copied compares the input of a group with its output.
func (c *checker) copied(g Copy) {
	copies := map[string]int{}
	for _, r := range c.Committed {
		if r.Topic == g.To {
			copies[payload(r.Value)]++
		}
	}
	for _, r := range c.Committed {
		if r.Topic != g.From {
			continue
		}
		done := r.Offset < g.Offsets[r.Partition.Partition]
		n := copies[r.Position.String()]
		delete(copies, r.Position.String())
		switch {
		case n > 1:
			c.fail(EOSCopy, "%v is %d times in %s", r.Position, n, g.To)
		case done && n == 0:
			c.fail(EOSCopy, "%v isn't in %s, the committed offset is %d", r.Position, g.To, g.Offsets[r.Partition.Partition])
		case !done && n == 1:
			c.fail(EOSCopy, "%v is in %s, the committed offset is %d", r.Position, g.To, g.Offsets[r.Partition.Partition])
		case !done && g.Done:
			c.fail(EOSCopy, "%v wasn't consumed, the committed offset is %d", r.Position, g.Offsets[r.Partition.Partition])
		}
	}
	for payload := range copies {
		c.fail(EOSCopy, "%s holds a copy of %s, which isn't in %s", g.To, payload, g.From)
	}
}

// index returns the values by their position.
func index(records []Record) map[Position]string {
	at := make(map[Position]string, len(records))
	for _, r := range records {
		at[r.Position] = r.Value
	}
	return at
}

// inOrder returns the records in the order of their offsets.
func inOrder(records []Record) []Record {
	sorted := slices.Clone(records)
	slices.SortStableFunc(sorted, func(a, b Record) int { return cmp.Compare(a.Offset, b.Offset) })
	return sorted
}
