package history

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"
)

// good returns a small history without violations: two producers, one of them with two instances, an aborted
// transaction, a transaction that is there although its commit wasn't answered, and a group that copied two of three
// records.
func good() *History {
	in, out, side := Partition{"in", 0}, Partition{"out", 0}, Partition{"side", 0}
	h := &History{}
	offsets := map[Partition]int64{}
	add := func(id string, instance, number int, end Ending, to ...Partition) *Transaction {
		t := &Transaction{ID: id, Instance: instance, Number: number, End: end}
		for n, p := range to {
			payload := "-"
			if p == out {
				payload = Position{in, []int64{0, 4}[n]}.String()
			}
			w := Write{p, Value(id, instance, number, n, payload), offsets[p]}
			t.Writes = append(t.Writes, w)
			r := Record{Position{p, w.Offset}, w.Value}
			h.All = append(h.All, r)
			if end.mayCommit() {
				h.Committed = append(h.Committed, r)
				h.Seen = append(h.Seen, r)
			}
			offsets[p]++
		}
		for _, p := range []Partition{in, out, side} { // the markers
			if slices.Contains(to, p) {
				offsets[p]++
			}
		}
		h.Transactions = append(h.Transactions, t)
		return t
	}
	add("a", 0, 0, Committed, in, side)     // in 0, side 0
	add("a", 0, 1, Aborting, in, side)      // in 2, side 2
	add("a", 1, 0, Committing, in, side)    // in 4, side 4
	add("b", 0, 0, Committed, in, in, side) // in 6 and 7, side 6
	add("copy", 0, 0, Committed, out, out)  // out 0 and 1
	add("b", 0, 1, Aborted, side).Writes[0].Offset = -1
	h.Ends = []Ends{{in, 2, 4}, {in, offsets[in], offsets[in]}, {side, offsets[side], offsets[side]}}
	h.Copies = []Copy{{From: "in", To: "out", Offsets: map[int32]int64{0: 6}}}
	return h
}

func TestCheck_findsNothingWhereAllIsWell(t *testing.T) {
	if found := good().Check(); len(found) != 0 {
		t.Errorf("found\n%s", Report(found))
	}
}

// TestCheck_findsEachKindOfDamage damages the good history in many ways. Check must report the rule that forbids each.
func TestCheck_findsEachKindOfDamage(t *testing.T) {
	remove := func(records []Record, p Position) []Record {
		n := len(records)
		records = slices.DeleteFunc(records, func(r Record) bool { return r.Position == p })
		if len(records) != n-1 {
			t.Fatalf("there is no %v", p)
		}
		return records
	}
	at := func(topic string, offset int64) Position { return Position{Partition{topic, 0}, offset} }
	for _, c := range []struct {
		name   string
		rules  []Rule
		damage func(h *History)
	}{
		{"an aborted record is read", []Rule{AbortedUnseen}, func(h *History) {
			h.Transactions[0].End = Aborted
		}},
		{"a record of a transaction that nobody ended is read while it is open", []Rule{AbortedUnseen, Durable, Order},
			func(h *History) {
				h.Seen = append(h.Seen, Record{at("in", 2), h.Transactions[1].Writes[0].Value})
			}},
		{"a committed transaction is torn", []Rule{Atomic}, func(h *History) {
			h.Committed, h.Seen = remove(h.Committed, at("side", 6)), remove(h.Seen, at("side", 6))
		}},
		{"a transaction is torn whose commit wasn't answered", []Rule{Atomic}, func(h *History) {
			h.Committed, h.Seen = remove(h.Committed, at("side", 4)), remove(h.Seen, at("side", 4))
		}},
		{"a committed transaction isn't there", []Rule{Durable}, func(h *History) {
			for _, p := range []Position{at("in", 6), at("in", 7), at("side", 6)} {
				h.Committed, h.Seen = remove(h.Committed, p), remove(h.Seen, p)
			}
		}},
		{"an acknowledged record is lost", []Rule{Durable}, func(h *History) {
			h.All = remove(h.All, at("in", 2))
		}},
		{"an acknowledged record stands elsewhere", []Rule{Durable, OneValue}, func(h *History) {
			h.All = remove(h.All, at("in", 2))
			h.All[0], h.All[1] = h.All[1], h.All[0]
			h.Transactions[1].Writes[0].Offset = 7
		}},
		{"an offset has two values", []Rule{OneValue}, func(h *History) {
			h.Seen[0].Value = h.Seen[1].Value
			h.Seen = remove(h.Seen, at("side", 0))
		}},
		{"a value stands twice", []Rule{Duplicate}, func(h *History) {
			h.All = append(h.All, Record{at("in", 8), h.All[0].Value})
			h.Transactions[0].Number = 2
		}},
		{"a record comes from nowhere", []Rule{Phantom}, func(h *History) {
			h.All = append(h.All, Record{at("in", 8), "x"})
		}},
		{"two records of a transaction are in the wrong order", []Rule{Order}, func(h *History) {
			w := h.Transactions[3].Writes
			w[0].Value, w[1].Value = w[1].Value, w[0].Value
			w[0].Offset, w[1].Offset = 7, 6
		}},
		{"an earlier instance commits behind a later one", []Rule{Fencing}, func(h *History) {
			h.Transactions[0].Instance = 2
		}},
		{"a consumer skips a record", []Rule{LostWrite}, func(h *History) {
			h.Seen = remove(h.Seen, at("in", 4))
		}},
		{"a consumer goes back", []Rule{Order, Duplicate}, func(h *History) {
			h.Seen = append(h.Seen, h.Seen[0])
		}},
		{"what a consumer read is gone", []Rule{Durable}, func(h *History) {
			h.Committed = slices.DeleteFunc(h.Committed,
				func(r Record) bool { return r == Record{at("in", 4), h.Transactions[2].Writes[0].Value} })
			h.Committed = remove(h.Committed, at("side", 4))
		}},
		{"the last stable offset falls", []Rule{LSO}, func(h *History) {
			h.Ends[0].LastStable, h.Ends[0].HighWatermark = 20,
				20
			h.Ends[1].HighWatermark = 20
		}},
		{"the last stable offset is above the high watermark", []Rule{LSO}, func(h *History) { h.Ends[0].LastStable = 5 }},
		{"the last stable offset doesn't reach the high watermark", []Rule{LSO}, func(h *History) { h.Ends[1].LastStable-- }},
		{"the high watermark falls", []Rule{EndOffset}, func(h *History) { h.Ends[0].HighWatermark = 100 }},
		{"an acknowledged offset is above the high watermark", []Rule{EndOffset}, func(h *History) {
			h.Ends[1].LastStable, h.Ends[1].HighWatermark = 7, 7
		}},
		{"a record is copied twice", []Rule{EOSCopy}, func(h *History) {
			h.Committed = append(h.Committed, Record{at("out", 5), Value("copy", 0, 0, 0, at("in", 0).String())})
			h.Transactions[4].Writes = append(h.Transactions[4].Writes,
				Write{Partition{"out", 0}, h.Transactions[4].Writes[0].Value, -1})
		}},
		{"offsets are committed without the output", []Rule{EOSCopy}, func(h *History) { h.Copies[0].Offsets[0] = 7 }},
		{"output is committed without its offsets", []Rule{EOSCopy}, func(h *History) { h.Copies[0].Offsets[0] = 4 }},
		{"the copying ends too early", []Rule{EOSCopy}, func(h *History) { h.Copies[0].Done = true }},
		{"a copy of an aborted record", []Rule{EOSCopy}, func(h *History) {
			v := Value("copy", 0, 0, 1, at("in", 2).String())
			h.Transactions[4].Writes[1].Value = v
			for _, records := range [][]Record{h.All, h.Committed, h.Seen} {
				for i := range records {
					if records[i].Position == at("out", 1) {
						records[i].Value = v
					}
				}
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := good()
			c.damage(h)
			found := map[Rule]bool{}
			for _, v := range h.Check() {
				found[v.Rule] = true
			}
			for _, rule := range c.rules {
				if !found[rule] {
					t.Errorf("%q wasn't found; found was %v", rule, slices.Collect(maps.Keys(found)))
				}
			}
		})
	}
}

func TestRegister(t *testing.T) {
	const lost = -1 // a return that never came
	commit := func(v int64, call, ret time.Duration) Operation {
		return Operation{Value: v, Call: call, Return: max(call, ret), Acknowledged: ret != lost}
	}
	fetch := func(v int64, call, ret time.Duration) Operation {
		return Operation{Client: 1, Fetch: true, Value: v, Call: call, Return: ret, Acknowledged: true}
	}
	for _, c := range []struct {
		name string
		ops  []Operation
		want bool
	}{
		{"nothing, then the last commit", []Operation{fetch(-1, 0, 1), commit(5, 2, 3), commit(6, 4, 5), fetch(6, 6, 7)},
			true},
		{"one of two commits at once", []Operation{commit(5, 0, 3), commit(6, 1, 4), fetch(5, 5, 6)}, true},
		{"both orders of two commits at once", []Operation{commit(5, 0, 3), commit(6, 1, 4), fetch(5, 5, 6), fetch(6, 7, 8)},
			false},
		{"an older commit than the last", []Operation{commit(5, 0, 1), commit(6, 2, 3), fetch(5, 4, 5)}, false},
		{"no offset after a commit", []Operation{commit(5, 0, 1), fetch(-1, 2, 3)}, false},
		{"an offset that nobody committed", []Operation{commit(5, 0, 1), fetch(7, 2, 3)}, false},
		{"an unanswered commit that wasn't done", []Operation{commit(5, 0, 1), commit(6, 2, lost), fetch(5, 4, 5)}, true},
		{"an unanswered commit that was done late", []Operation{commit(5, 0, 1), commit(6, 2, lost), fetch(5, 4, 5),
			fetch(6, 6, 7), fetch(6, 8, 9)}, true},
		{"an unanswered commit that was undone", []Operation{commit(5, 0, 1), commit(6, 2, lost), fetch(6, 4, 5),
			fetch(5, 6, 7)}, false},
		{"an unanswered commit that came after one that followed its answer to a reader",
			[]Operation{commit(6, 0, lost), fetch(6, 1, 2), commit(7, 3, 4), fetch(6, 5, 6)}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := Register{Operations: c.ops}
			if got := r.Check(10 * time.Second); got != c.want {
				t.Errorf("one after the other: %v, want %v", got, c.want)
			}
		})
	}
}

func TestReport_tellsSomeOfEachRuleAndCountsAll(t *testing.T) {
	var all []Violation
	for i := range 7 {
		all = append(all, Violation{Atomic, fmt.Sprint(i)})
	}
	const want = "Atomic: 0\nAtomic: 1\nAtomic: 2\nAtomic: 3\nAtomic: 4\nAtomic: 7 in all\n"
	if got := Report(all); got != want {
		t.Errorf("got %q", got)
	}
}
