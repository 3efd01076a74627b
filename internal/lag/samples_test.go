package lag

import (
	"fmt"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// findsRecord is the prober of a log that has a record at each offset.
func findsRecord(_ ID, f unread.Fetch) (unread.Fetched, error) {
	return unread.Fetched{Next: f.Offset, HasRecord: true}, nil
}

func at(second int64) time.Time { return time.Unix(1e9+second, 0) }

func position(partition int32, committed, end int64) Position {
	next := max(committed, 0)
	return Position{ID: ID{"t", partition}, Committed: committed, Next: next, End: end, Lag: end - next}
}

func onePartition(hasMembers bool, committed, end int64) Group {
	return Group{ID: "g", HasMembers: hasMembers, Positions: []Position{position(0, committed, end)}}
}

func lagging(id string, partitions int, lag int64) Group {
	g := Group{ID: id, HasMembers: true}
	for n := range int32(partitions) {
		g.Positions = append(g.Positions, position(n, 0, lag))
	}
	return g
}

func TestSamples_detect_stalled_groups(t *testing.T) {
	// offsets gives the committed offset and the end of a partition at each sample. They are 5 seconds apart.
	for _, c := range []struct {
		name             string
		members, markers bool
		offsets          func(n int64) (committed, end int64)
		stalled          bool
		lag              int64
	}{
		{"at a record", true, false, func(int64) (int64, int64) { return 4, 6 }, true, 2},
		{"slow, but moving", true, false, func(n int64) (int64, int64) { return n, 100 }, false, 91},
		{"without members", false, false, func(int64) (int64, int64) { return 4, 6 }, false, 2},
		{"caught up until a moment ago", true, false, func(n int64) (int64, int64) { return 4, 4 + n/9 }, false, 1},
		{"before the marker of a transaction", true, true, func(int64) (int64, int64) { return 4, 5 }, false, 0},
		{"began at the end of a quiet topic", true, false, func(int64) (int64, int64) { return -1, 50 }, false, 50},
		{"at the very first record", true, false, func(n int64) (int64, int64) { return -1, 50 + n }, true, 59},
	} {
		s, row := &Samples{}, Row{}
		for n := range int64(10) {
			committed, end := c.offsets(n)
			g := onePartition(c.members, committed, end)
			s = s.next(at(5*n), []Group{g}, nil, func(id ID, f unread.Fetch) (unread.Fetched, error) {
				if c.markers {
					return unread.Fetched{Next: end}, nil
				}
				return findsRecord(id, f)
			})
			row = s.Rows(g, at(5*n))[0]
		}
		expect.Equal(t, c.name+": stalled", row.StalledMillis > 0, c.stalled)
		expect.Equal(t, c.name+": lag", row.Lag, c.lag)
	}
}

func TestSamples_an_empty_group_pauses_the_timer_of_a_stall(t *testing.T) {
	s, stalledFor := &Samples{}, map[int64]int64{}
	for second := range int64(100) {
		g := onePartition(second%10 < 3, 4, 100) // it crashes after 3 seconds, and restarts after 7
		s = s.next(at(second), []Group{g}, nil, findsRecord)
		row := s.Rows(g, at(second))[0]
		stalledFor[second] = row.StalledMillis / 1000
		expect.Equal(t, fmt.Sprintf("stalled at %d s", second), row.StalledMillis > 0, second >= 33)
		expect.Equal(t, fmt.Sprintf("cause unknown at %d s", second), row.CauseUnknown, false)
	}
	expect.Equal(t, "seconds stalled after ten runs", stalledFor[99], 30)
}

func TestSamples_a_waiting_partition_does_not_stall_while_its_consumer_is_down(t *testing.T) {
	s := &Samples{}
	for second := int64(0); second < 200; second += 5 {
		isUp := second <= 60
		g := Group{ID: "g", HasMembers: isUp, Positions: []Position{position(0, min(second, 60), 1000), position(1, 0, 100)}}
		if isUp {
			g.Positions[0].Owner = &groups.Member{ID: "a"}
			g.Positions[1].Owner = g.Positions[0].Owner
		}
		s = s.next(at(second), []Group{g}, nil, findsRecord)
		row := s.Rows(g, at(second))[1]
		expect.Equal(t, fmt.Sprintf("stall at %d s", second), row.StalledMillis, 0)
		expect.Equal(t, fmt.Sprintf("waiting at %d s", second), row.Waiting, isUp && second >= 15)
	}
}

func TestSamples_rates_follow_the_last_half_minute_and_restart_after_a_reset(t *testing.T) {
	s := &Samples{}
	sample := func(second, committed, end int64) *Rates {
		g := onePartition(true, committed, end)
		s = s.next(at(second), []Group{g}, nil, findsRecord)
		return s.Rows(g, at(second))[0].Rates
	}
	expect.Equal(t, "rates of the first sample", sample(0, -1, 1000), nil)
	expect.Equal(t, "rates of the first commit", sample(5, 900, 1000), nil)
	expect.Equal(t, "first rates", sample(10, 950, 1500), &Rates{Arriving: 100, Committed: 10, OverMillis: 5000})
	for second := int64(15); second < 45; second += 5 {
		sample(second, 940+second, 1500)
	}
	expect.Equal(t, "rates after the burst", sample(45, 985, 1500), &Rates{Committed: 1, OverMillis: 25_000})
	expect.Equal(t, "rates after a reset", sample(50, 0, 1500), nil)
}

func TestSamples_fetch_nothing_for_a_group_between_its_automatic_commits(t *testing.T) {
	s, fetches := &Samples{}, 0
	sample := func(second, offset int64) {
		s = s.next(at(second), []Group{onePartition(true, offset, 100)}, nil,
			func(id ID, f unread.Fetch) (unread.Fetched, error) { fetches++; return findsRecord(id, f) })
	}
	for second := range int64(20) {
		sample(second, second/5)
	}
	expect.Equal(t, "fetches for a group that advances", fetches, 0)
	sample(25, 3)
	expect.Equal(t, "fetches after 10 seconds at one offset", fetches, 1)
}

func TestSamples_at_the_limits_of_peeks_and_times(t *testing.T) {
	for _, c := range []struct {
		partitions int
		lag        int64
		want       int
	}{{1, 0, 0}, {1, maxMarkers, 1}, {1, maxMarkers + 1, 0}, {maxPeeks + 1, 1, maxPeeks}} {
		peeks := 0
		new(Samples).next(at(0), []Group{lagging("g", c.partitions, c.lag)}, nil,
			func(id ID, f unread.Fetch) (unread.Fetched, error) { peeks++; return findsRecord(id, f) })
		expect.Equal(t, fmt.Sprintf("peeks for %+v", c), peeks, c.want)
	}

	g := lagging("g", 1, 99)
	first := new(Samples).next(at(0), []Group{g}, nil, nil)
	for after, stalled := range map[time.Duration]bool{stalledAfter - 1: false, stalledAfter: true, MaxGap: true,
		MaxGap + 1: false} {
		now := at(0).Add(after)
		row := first.next(now, []Group{g}, nil, findsRecord).Rows(g, now)[0]
		expect.Equal(t, fmt.Sprint("stalled after ", after), row.StalledMillis > 0, stalled)
	}
}

func TestSamples_beyond_their_limit_go_to_watched_groups_and_then_to_those_with_members(t *testing.T) {
	abandoned, idle := lagging("abandoned", MaxSampled, 99), lagging("idle", MaxSampled, 0)
	abandoned.HasMembers = false
	crashing, large, watched := lagging("crashing", 10, 99), lagging("large", MaxSampled, 99), lagging("watched", 5, 0)
	watched.Watched = true
	counts := func(s *Samples) map[string]int {
		byGroup := map[string]int{}
		for id, h := range s.groups {
			byGroup[id] = len(h.partitions)
		}
		return byGroup
	}

	s := new(Samples).next(at(0), []Group{abandoned, idle, crashing, watched}, nil, findsRecord)
	expect.Equal(t, "samples", counts(s), map[string]int{"watched": 5, "crashing": 10, "abandoned": MaxSampled - 15})
	expect.Equal(t, "omitted partitions", s.Omitted, 0)

	crashing.HasMembers = false
	s = s.next(at(5), []Group{abandoned, crashing, large, watched}, nil, findsRecord)
	expect.Equal(t, "samples", counts(s), map[string]int{"watched": 5, "crashing": 10, "large": MaxSampled - 15})
	expect.Equal(t, "omitted partitions", s.Omitted, 15)
}
