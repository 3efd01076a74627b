package history

import (
	"slices"
	"strings"
	"testing"
)

// scene is a correct history: one plain write, one committed transaction of two writes and an offset, and one aborted
// transaction.
func scene() (h *History, committed, aborted *Transaction) {
	committed = &Transaction{Name: "committed", Begin: 10, CommitRequestedAt: 20, End: 30, Outcome: Done}
	aborted = &Transaction{Name: "aborted", Begin: 10, CommitRequestedAt: Never, End: 30, Outcome: Rejected}
	h = &History{Compacted: map[string]bool{}}
	write := func(value string, seq int, offset int64, t *Transaction) {
		w := &Write{Partition: "p", Value: value, Producer: "x", Seq: seq, Transaction: t, Begin: 1, End: Never}
		w.Acked(15, offset)
		h.Writes = append(h.Writes, w)
		if t != nil {
			t.Writes = append(t.Writes, w)
		}
	}
	write("a", 1, 0, nil)
	write("b", 2, 1, committed)
	write("c", 3, 2, committed)
	write("d", 4, 4, aborted)
	k := &Commit{Group: "g", Partition: "p", Offset: 7, Generation: 1, Transaction: committed, Begin: 12, End: 14,
		Outcome: Done}
	committed.Commits = append(committed.Commits, k)
	h.Commits = append(h.Commits, k, &Commit{Group: "g", Partition: "q", Offset: 1, Generation: -1, Begin: 1, End: 2,
		Outcome: Done},
		&Commit{Group: "g", Partition: "q", Offset: 2, Generation: -1, Begin: 40, End: 42, Outcome: Done})
	read := func(who string, offset int64, value string, stable bool) Read {
		return Read{Consumer: who, Partition: "p", Offset: offset, Value: value, Committed: stable, At: 50}
	}
	h.Finals = []Final{{
		Partition: "p", LastStable: 6, End: 6,
		Uncommitted: []Read{read("last", 0, "a", false), read("last", 1, "b", false), read("last", 2, "c", false),
			read("last", 4, "d", false)},
		Committed: []Read{read("last", 0, "a", true), read("last", 1, "b", true), read("last", 2, "c", true)},
	}}
	h.Reads = []Read{read("r", 0, "a", true), read("r", 1, "b", true), read("r", 2, "c", true)}
	h.Sequential = map[string]bool{"r": true}
	h.Positions = []Position{{Consumer: "r", Partition: "p", Committed: true, From: 0, Next: 6}}
	h.Marks = []Marks{{Partition: "p", LastStable: 1, HighWatermark: 3, Begin: 10, At: 11},
		{Partition: "p", LastStable: 6, HighWatermark: 6, Begin: 50, At: 51}}
	h.OffsetReads = []OffsetRead{
		{Group: "g", Partition: "p", Offset: -1, Stable: true, Begin: 5, End: 6}, {Group: "g", Partition: "p", Offset: 7,
			Stable: true, Begin: 40, End: 41},
		{Group: "g", Partition: "q", Offset: 1, Begin: 41, End: 43}, {Group: "g", Partition: "q", Offset: 2, Stable: true,
			Begin: 45, End: 46},
	}
	h.Generations = []Generation{{Group: "g", Member: "m", Generation: 1, At: 3},
		{Group: "g", Member: "m", Generation: 2, At: 20}}
	return h, committed, aborted
}

// copyFirst adds a copy of the scene's first record, by a group with the given committed offset.
func copyFirst(h *History, committed int64) {
	w := &Write{Partition: "out", Value: "copy of a", Producer: "copier"}
	w.Acked(16, 0)
	h.Writes = append(h.Writes, w)
	read := []Read{{Consumer: "last", Partition: "out", Value: w.Value}}
	h.Finals = append(h.Finals, Final{Partition: "out", LastStable: 1, End: 1, Uncommitted: read, Committed: read})
	h.Copies = []Copy{{From: []string{"p"}, To: []string{"out"}, Committed: map[string]int64{"p": committed},
		Value: func(s string) string { return strings.TrimPrefix(s, "copy of ") }}}
}

func TestCheck_a_good_history_has_nothing(t *testing.T) {
	h, _, _ := scene()
	copyFirst(h, 1)
	if v := Check(h); len(v) > 0 {
		t.Fatalf("violations: got %v, want none", v)
	}
}

// Each rule finds its violation.
func TestCheck(t *testing.T) {
	for _, c := range []struct {
		invariant, says string
		change          func(h *History, committed, aborted *Transaction)
	}{
		{"Durable", `"a" was acknowledged`,
			func(h *History, _, _ *Transaction) { h.Finals[0].Uncommitted = h.Finals[0].Uncommitted[1:] }},
		{"One value", `was "a", and "z"`, func(h *History, _, _ *Transaction) {
			h.Writes = append(h.Writes, &Write{Partition: "p", Value: "z", Producer: "y", Offset: -1})
			h.Reads = append(h.Reads, Read{Consumer: "s", Partition: "p", Offset: 0, Value: "z"})
		}},
		{"One value", "nobody wrote", func(h *History, _, _ *Transaction) {
			h.Reads = append(h.Reads, Read{Consumer: "s", Partition: "p", Offset: 9, Value: "?"})
		}},
		{"One value", "refused", func(h *History, _, _ *Transaction) {
			h.Writes = append(h.Writes, &Write{Partition: "p", Value: "n", Producer: "n", Outcome: Rejected, Offset: -1})
			h.Reads = append(h.Reads, Read{Consumer: "s", Partition: "p", Offset: 5, Value: "n"})
		}},
		{"One value", "log start fell", func(h *History, _, _ *Transaction) {
			h.Marks[0].LogStart, h.Marks[1].LogStart = 3, 2
		}},
		{"End offset", "was 1 at", func(h *History, _, _ *Transaction) {
			h.Marks = append(h.Marks, Marks{Partition: "p", LastStable: -1, HighWatermark: 1, Begin: 60, At: 60})
		}},
		{"End offset", "ends at 4", func(h *History, _, _ *Transaction) { h.Finals[0].End, h.Finals[0].LastStable = 4, 4 }},
		{"Dedup survives", "sent again", func(h *History, _, _ *Transaction) { h.Writes[0].Acked(60, 5) }},
		{"Duplicate", `"a" stands at`, func(h *History, _, _ *Transaction) {
			h.Reads = append(h.Reads, Read{Consumer: "s", Partition: "p", Offset: 5, Value: "a"})
		}},
		{"Order", `"b" before "a"`, func(h *History, _, _ *Transaction) { h.Writes[0].Seq, h.Writes[1].Seq = 2, 1 }},
		{"Lost write", `not "b"`, func(h *History, _, _ *Transaction) { h.Reads = []Read{h.Reads[0], h.Reads[2]} }},
		{"Unseen", `"c" was acknowledged`,
			func(h *History, _, _ *Transaction) { h.Finals[0].Committed = h.Finals[0].Committed[:2] }},
		{"Aborted unseen", `"d"`, func(h *History, _, _ *Transaction) {
			h.Reads = append(h.Reads, Read{Consumer: "r", Partition: "p", Offset: 4, Value: "d", Committed: true, At: 50})
		}},
		// before its commit was asked for
		{"Aborted unseen", `"b"`, func(h *History, _, _ *Transaction) { h.Reads[1].At = 19 }},
		{"Atomic", "committed was seen", func(h *History, committed, _ *Transaction) {
			committed.Outcome = Unknown
			h.Finals[0].Committed = h.Finals[0].Committed[:2]
		}},
		{"Beginning", `has its "c", and not "b"`, func(h *History, _, _ *Transaction) {
			h.Lossy = true
			h.Finals[0].Uncommitted = slices.Delete(h.Finals[0].Uncommitted, 1, 2)
		}},
		{"LSO", "above the high watermark", func(h *History, _, _ *Transaction) { h.Marks[0].LastStable = 4 }},
		{"LSO", "fell from", func(h *History, _, _ *Transaction) { h.Marks[1].LastStable = 0 }},
		{"LSO", "stays at", func(h *History, _, _ *Transaction) { h.Finals[0].LastStable = 5 }},
		{"One leader", "high watermark fell", func(h *History, _, _ *Transaction) { h.Marks[0].HighWatermark = 7 }},
		{"EOS copy", "wasn't copied", func(h *History, _, _ *Transaction) {
			h.Copies = []Copy{{From: []string{"p"}, To: []string{"q"}, Value: func(s string) string { return s }}}
		}},
		{"EOS copy", "too often", func(h *History, _, _ *Transaction) {
			h.Copies = []Copy{{From: []string{"p"}, To: []string{"p", "p"}, Value: func(s string) string { return s }}}
		}},
		{"EOS copy", `"b" wasn't copied`, func(h *History, _, _ *Transaction) { copyFirst(h, 2) }},
		{"EOS copy", `"a" was copied 1 times too often`, func(h *History, _, _ *Transaction) { copyFirst(h, 0) }},
		{"Order", "after offset 2", func(h *History, _, _ *Transaction) { h.Reads = append(h.Reads, h.Reads[0]) }},
		{"Lost write", `skipped "b"`, func(h *History, _, _ *Transaction) { h.Reads = slices.Delete(h.Reads, 1, 2) }},
		{"Durable", "which is gone", func(h *History, committed, _ *Transaction) {
			committed.Outcome = Unknown
			h.Finals[0].Committed = h.Finals[0].Committed[:1]
		}},
		{"Fencing", "of a later instance", func(h *History, committed, _ *Transaction) {
			committed.ID = "x"
			h.Writes[0].Transaction = &Transaction{ID: "x", Instance: 1, Outcome: Done}
		}},
		{"Commit register", "after a later commit", func(h *History, _, _ *Transaction) { h.OffsetReads[3].Offset = 1 }},
		{"Commit register", "nobody can have committed", func(h *History, _, _ *Transaction) { h.OffsetReads[3].Offset = 3 }},
		{"Commit register", "nobody can have committed", func(h *History, _, _ *Transaction) {
			// before the transaction's commit
			h.OffsetReads[0].Offset, h.OffsetReads[0].Stable, h.OffsetReads[0].End = 7, false, 19
		}},
		{"No reset", "though one was committed", func(h *History, _, _ *Transaction) { h.OffsetReads[3].Offset = -1 }},
		{"Fencing", "generation 1", func(h *History, committed, _ *Transaction) { h.Commits[0].Begin = 21 }},
	} {
		t.Run(c.invariant+" "+c.says, func(t *testing.T) {
			h, committed, aborted := scene()
			c.change(h, committed, aborted)
			found := Check(h)
			if !slices.ContainsFunc(found,
				func(v Violation) bool { return v.Invariant == c.invariant && strings.Contains(v.Detail, c.says) }) {
				t.Errorf("not found: %v", found)
			}
		})
	}
}

// If the history is lossy, losing the end of a partition is no violation.
func TestCheck_lossy(t *testing.T) {
	h, _, _ := scene()
	h.Lossy = true
	h.Finals[0].Uncommitted, h.Finals[0].Committed = h.Finals[0].Uncommitted[:2], h.Finals[0].Committed[:2]
	if v := Check(h); len(v) > 0 {
		t.Errorf("violations in a history that may lose records: got %v, want none", v)
	}
}

// Records may be missing below the log start. In compacted partitions, they may also be missing if a later record has
// the same key.
func TestCheck_what_may_be_gone(t *testing.T) {
	h, _, _ := scene()
	h.Finals[0].LogStart = 1
	h.Sequential = nil
	h.Finals[0].Uncommitted, h.Finals[0].Committed = h.Finals[0].Uncommitted[1:], h.Finals[0].Committed[1:]
	h.Reads, h.Positions[0].From = h.Reads[1:], 1
	if v := Check(h); len(v) > 0 {
		t.Errorf("below the log start: %v", v)
	}
	h, _, _ = scene()
	h.Compacted["p"] = true
	h.Sequential = nil
	h.Writes[0].Key, h.Writes[2].Key = "k", "k"
	for _, reads := range [][]Read{h.Finals[0].Uncommitted, h.Finals[0].Committed} {
		reads[2].Key = "k"
	}
	h.Finals[0].Uncommitted, h.Finals[0].Committed = h.Finals[0].Uncommitted[1:3], h.Finals[0].Committed[1:]
	if v := Check(h); len(v) > 0 {
		t.Errorf("compacted: %v", v)
	}
	h.Writes[1].Key = "other"
	h.Finals[0].Uncommitted, h.Finals[0].Committed = h.Finals[0].Uncommitted[1:], h.Finals[0].Committed[1:]
	if v := Check(h); len(v) == 0 {
		t.Error("the only record of a key is gone, and nobody minds")
	}
}
