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
		h := &History{Writes: []*Write{w}, Finals: []Final{{Partition: "p"}}, Truncated: map[string]bool{"p": true}}
		expect.Equal(t, fmt.Sprint("whether a missing record counts if Dropped is ", dropped), breaks(h, "Durable"), !dropped)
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
