package console

import (
	"slices"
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

// blamedAt returns the seconds at which the group's page blames a record.
func blamedAt(seconds, interval int64, partitions ...workload) (at []int64) {
	watch(seconds, interval, nil, partitions, func(second int64, all []progress) {
		if slices.ContainsFunc(all, func(p progress) bool { return p.StalledMillis > 0 && !p.CauseUnknown }) {
			at = append(at, second)
		}
	})
	return at
}

// slowConsumer reads 10 records a second from two partitions. It fetches up to limit records from each, and processes
// one partition's records after the other's.
func slowConsumer(seconds, limit int64, end func(int64) int64) []workload {
	positions := make([][2]int64, seconds)
	var position, fetched [2]int64
	for second := range seconds {
		positions[second] = position
		for range 10 {
			if position == fetched {
				fetched = [2]int64{min(position[0]+limit, end(second)), min(position[1]+limit, end(second))}
			}
			if position[0] < fetched[0] {
				position[0]++
			} else if position[1] < fetched[1] {
				position[1]++
			}
		}
	}
	return []workload{
		{"a", autoCommitted(func(second int64) int64 { return positions[second][0] }), end},
		{"a", autoCommitted(func(second int64) int64 { return positions[second][1] }), end},
	}
}

func TestMarkUnknownCauses_blames_no_record_of_a_consumer_that_is_slower_than_its_producer(t *testing.T) {
	const seconds = 200
	for _, limit := range []int64{70, 110, 150, 400, 5000} {
		for _, arriving := range []int64{6, 10, 50} { // in each partition and second
			for _, backlog := range []int64{0, 30, 1000} {
				for _, interval := range []int64{2, 5} {
					if at := blamedAt(seconds, interval, slowConsumer(seconds, limit, growing(backlog, arriving))...); at != nil {
						t.Errorf("fetches of %d, %d new records a second after %d, snapshots every %d s: a record is "+
							"blamed at the seconds %v, want never", limit, arriving, backlog, interval, at)
					}
				}
			}
		}
	}
}

func TestMarkUnknownCauses_blames_a_record_unless_its_member_is_behind_elsewhere(t *testing.T) {
	const seconds = 60
	stuck := workload{"a", constant(0), constant(100)}
	keepingUp := autoCommitted(growing(0, 100))
	for name, c := range map[string]struct {
		other workload
		want  int
	}{
		"an idle partition":             {workload{"a", constant(7), constant(7)}, seconds - 12},
		"a partition that keeps up":     {workload{"a", keepingUp, growing(0, 100)}, seconds - 12},
		"another member that is behind": {workload{"b", keepingUp, growing(6000, 200)}, seconds - 12},
		"an overdue backlog":            {workload{"a", keepingUp, growing(6000, 200)}, 0},
		"a stall that is 5 s younger":   {workload{"a", constant(0), func(second int64) int64 { return second / 5 }}, 0},
	} {
		for _, interval := range []int64{1, 5} {
			got := len(blamedAt(seconds, interval, stuck, c.other))
			expect.Equal(t, "seconds with a blamed record beside "+name, got, c.want)
		}
	}
}
