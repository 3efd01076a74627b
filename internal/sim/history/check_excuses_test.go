package history

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func breaks(h *History, invariant string) bool {
	return slices.ContainsFunc(Check(h), func(v Violation) bool { return v.Invariant == invariant })
}

func TestCheck_an_unclean_election_excuses_only_the_dropped_records(t *testing.T) {
	for _, dropped := range []bool{false, true} {
		w := &Write{Partition: "p", Value: "v", Dropped: dropped}
		w.Acked(1, 0)
		h := &History{Writes: []*Write{w}, Finals: []Final{{Partition: "p"}}}
		expect.Equal(t, fmt.Sprint("whether a missing record counts if Dropped is ", dropped), breaks(h, "Durable"), !dropped)
	}
}

// removeOffset takes a record out of everything that was read.
func removeOffset(h *History, offset int64) {
	for _, reads := range []*[]Read{&h.Reads, &h.Finals[0].Committed, &h.Finals[0].Uncommitted} {
		*reads = slices.DeleteFunc(*reads, func(r Read) bool { return r.Offset == offset })
	}
}

// In each case, the excuse covers the first loss, and not the second.
func TestCheck_each_excuse_covers_only_its_own_loss(t *testing.T) {
	type change = func(*History)
	missing := func(offset int64) change { return func(h *History) { removeOffset(h, offset) } }
	repeated := func(write int) change { return func(h *History) { h.Writes[write].Acked(60, 5) } }
	overtaken := func(write int) change { return func(h *History) { h.Writes[write].Seq = 9 } }
	superseded := func(h *History) { h.Writes[0].Key, h.Finals[0].Uncommitted[2].Key = "k", "k" }
	for name, c := range map[string]struct {
		excuse, covered, other change
		invariant              string
	}{
		"the log start": {func(h *History) { h.Finals[0].LogStart = 1 }, missing(0), missing(1), "Durable"},
		"the log start, for a consumer": {func(h *History) { h.Finals[0].LogStart = 1 }, missing(0), missing(1),
			"Lost write"},
		"Dropped": {func(h *History) { h.Writes[0].Dropped = true }, missing(0), missing(1), "Lost write"},
		"SupersededByDropped": {func(h *History) { h.Writes[0].SupersededByDropped = true }, missing(0), missing(1),
			"Durable"},
		"Expired, for a retry": {func(h *History) { h.Writes[0].Expired = true }, repeated(0), repeated(1),
			"Dedup survives"},
		"Expired, for the order": {func(h *History) { h.Writes[0].Expired = true }, overtaken(0), overtaken(1), "Order"},
		"Expired, for a loss":    {func(h *History) { h.Writes[0].Expired = true }, repeated(0), missing(0), "Durable"},
		"Forgotten": {func(h *History) { h.Forgotten = map[string]int64{"p": 1} }, repeated(0), repeated(1),
			"Dedup survives"},
		"a later record of the key": {func(h *History) { h.Compacted["p"], h.Writes[1].Key = true, "x"; superseded(h) },
			missing(0), missing(1), "Durable"},
		"an aborted record in a compacted log": {func(h *History) { h.Compacted["p"], h.Writes[1].Key = true, "x" },
			missing(4), missing(1), "Durable"},
		"MarkerLost": {func(h *History) { h.MarkerLost = map[Place]bool{{"p", 1}: true} }, missing(2), missing(0), "Unseen"},
		"a loss within a transaction": {func(*History) {},
			func(h *History) { removeOffset(h, 1); h.Lost = map[Place]bool{{"p", 1}: true} },
			func(h *History) { removeOffset(h, 1); h.Lost = map[Place]bool{{"q", 1}: true} }, "Beginning"},
		"Lossy": {func(h *History) { h.Lossy = true }, missing(2), missing(1), "Beginning"},
	} {
		for i, loss := range []change{c.covered, c.other} {
			h, _, _ := scene()
			h.Sequential = nil
			c.excuse(h)
			loss(h)
			expect.Equal(t, fmt.Sprintf("%s: whether loss %d breaks %q", name, i+1, c.invariant), breaks(h, c.invariant), i == 1)
		}
	}
}

func TestCheck_a_source_that_loses_records_is_still_copied_exactly_once(t *testing.T) {
	for copies, broken := range map[string]bool{"kept": false, "gone kept": false, "gone": true, "gone gone kept": true} {
		target := Final{Partition: "to"}
		for i, value := range strings.Fields(copies) {
			target.Committed = append(target.Committed, Read{Partition: "to", Offset: int64(i), Value: value})
		}
		h := &History{
			Finals: []Final{{Partition: "from", Committed: []Read{{Partition: "from", Value: "kept"}}}, target},
			Copies: []Copy{{From: []string{"from"}, To: []string{"to"}, Value: strings.Clone,
				Required: func(Read) bool { return true }}},
		}
		expect.Equal(t, "whether these copies are wrong: "+copies, breaks(h, "EOS copy"), broken)
	}
}

// oneTruncation returns an unclean election from time 20 to 30, which gives the offsets 2 and 3 to other records.
func oneTruncation() map[string][]*Truncation {
	return map[string][]*Truncation{"p": {{Begin: 20, End: 30, From: 2, To: 4}}}
}

func TestCheck_a_consumer_may_miss_only_the_offsets_that_an_unclean_election_has_reused(t *testing.T) {
	for offset, broken := range map[int64]bool{1: true, 2: false, 3: false, 4: true} {
		w := &Write{Partition: "p", Value: "v"}
		w.Acked(40, offset)
		read := []Read{{Partition: "p", Offset: offset, Value: "v"}}
		h := &History{Writes: []*Write{w}, Truncations: oneTruncation(),
			Positions: []Position{{Partition: "p", Next: 5}},
			Finals:    []Final{{Partition: "p", Uncommitted: read, Committed: read}},
			Copies:    []Copy{{From: []string{"p"}, Required: func(Read) bool { return true }}},
		}
		expect.Equal(t, fmt.Sprint("whether a consumer must read offset ", offset), breaks(h, "Lost write"), broken)
		expect.Equal(t, fmt.Sprint("whether a group must copy offset ", offset), breaks(h, "EOS copy"), broken)
	}
}

func TestCheck_offsets_may_fall_only_at_an_unclean_election(t *testing.T) {
	for name, c := range map[string]struct {
		firstAt, secondAt, highWatermark int64
		broken                           bool
	}{
		"before the election":           {firstAt: 10, secondAt: 19, highWatermark: 2, broken: true},
		"during the election":           {firstAt: 10, secondAt: 25, highWatermark: 0},
		"to where the election has cut": {firstAt: 10, secondAt: 31, highWatermark: 2},
		"below that":                    {firstAt: 10, secondAt: 31, highWatermark: 1, broken: true},
		"after the election":            {firstAt: 31, secondAt: 32, highWatermark: 2, broken: true},
	} {
		h := &History{Truncations: oneTruncation(), Marks: []Marks{
			{Partition: "p", LastStable: 4, HighWatermark: 4, Begin: c.firstAt, At: c.firstAt},
			{Partition: "p", LastStable: 0, HighWatermark: c.highWatermark, Begin: c.secondAt, At: c.secondAt},
		}}
		expect.Equal(t, "whether the high watermark must not fall "+name, breaks(h, "One leader"), c.broken)
	}
}

func TestCheck_the_end_offset_covers_what_is_acknowledged_after_an_unclean_election(t *testing.T) {
	for highWatermark, broken := range map[int64]bool{2: true, 3: false} {
		w := &Write{Partition: "p", Value: "v"}
		w.Acked(40, 2)
		h := &History{Writes: []*Write{w}, Truncations: oneTruncation(),
			Marks: []Marks{{Partition: "p", HighWatermark: highWatermark, Begin: 50, At: 50}}}
		expect.Equal(t, fmt.Sprint("whether this is too low: ", highWatermark), breaks(h, "End offset"), broken)
	}
}

func TestCheck_a_group_may_miss_a_record_that_was_compacted_for_a_dropped_one(t *testing.T) {
	for droppedKey, broken := range map[string]bool{"k": false, "other": true} {
		w := &Write{Partition: "p", Key: "k", Value: "v"}
		w.Acked(10, 1)
		read := []Read{{Partition: "p", Offset: 1, Key: "k", Value: "v"}}
		h := &History{Writes: []*Write{w, {Partition: "p", Key: droppedKey, Value: "dropped", Dropped: true}},
			Truncations: oneTruncation(), Compacted: map[string]bool{"p": true},
			Finals: []Final{{Partition: "p", Uncommitted: read, Committed: read}},
			Copies: []Copy{{From: []string{"p"}, Required: func(Read) bool { return true }}},
		}
		expect.Equal(t, "whether it must be copied if the dropped key is "+droppedKey, breaks(h, "EOS copy"), broken)
	}
}
