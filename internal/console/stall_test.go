package console

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestMarkUnknownCauses(t *testing.T) {
	stalled := func(owner string) progress { return progress{StalledMillis: 1, ownerID: owner} }
	blocked := progress{StalledMillis: 1, ownerID: "a", BlockedBy: &openTransaction{}}
	for name, c := range map[string]struct {
		all  []progress
		want []int
	}{
		"one stall for each member":        {[]progress{stalled("a"), {ownerID: "a"}, stalled("b")}, nil},
		"two stalls of one member":         {[]progress{stalled("a"), stalled("b"), stalled("a")}, []int{0, 2}},
		"the only stall in a rebalance":    {[]progress{stalled(""), {}}, nil},
		"two stalls in a rebalance":        {[]progress{stalled(""), stalled("")}, []int{0, 1}},
		"stalls with and without a member": {[]progress{stalled(""), stalled("a")}, []int{0}},
		"a transaction in two partitions":  {[]progress{blocked, blocked}, nil},
		// A read_uncommitted consumer may hang on the transaction's record.
		"a stall beside a transaction": {[]progress{blocked, stalled("a")}, []int{1}},
	} {
		markUnknownCauses(c.all)
		var got []int
		for i, p := range c.all {
			if p.CauseUnknown {
				got = append(got, i)
			}
		}
		expect.Equal(t, "partitions with an unknown cause, given "+name, got, c.want)
	}
}

func TestMarkUnknownCauses_after_a_rebalance_suspects_partitions_without_a_commit(t *testing.T) {
	for name, c := range map[string]struct {
		owners         []string // at each snapshot
		uncommittedLag int64
		want           bool
	}{
		"a member that stays":                   {[]string{"", "a", "a", "a", "a"}, 9, false},
		"a member that rejoins":                 {[]string{"a", "", "b", "b", "b"}, 9, true},
		"a member that crashes on its only lag": {[]string{"a", "", "b", "c", "d"}, 0, false},
	} {
		s, now := &groupSnapshot{}, time.Unix(1e9, 0)
		for _, owner := range c.owners {
			now = now.Add(sampleInterval)
			s = s.next(now, []*group{{Members: []*member{{}}, Progress: []progress{
				{End: 9, Lag: 9, ownerID: owner},
				{partitionID: partitionID{Partition: 1}, Committed: unknown, End: 9, Lag: c.uncommittedLag, ownerID: owner},
			}}}, nil)
		}
		all := s.groups[0].Progress
		markUnknownCauses(all)
		expect.Equal(t, "the cause is unknown, given "+name, all[0].CauseUnknown, c.want)
	}
}
