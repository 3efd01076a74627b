package console

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/unread"
)

// findRecord is the prober of a log that has a record at each offset.
func findRecord(_ partitionID, f unread.Fetch) (unread.Fetched, error) {
	return unread.Fetched{Next: f.Offset, HasRecord: true}, nil
}

func TestGroupSnapshot_DetectsStalledGroups(t *testing.T) {
	// at gives the committed offset and the end of a partition at each snapshot. They are 5 seconds apart.
	for _, c := range []struct {
		name             string
		members, markers bool
		at               func(n int64) (committed, end int64)
		still            bool
		lag              int64
	}{
		{"at a record", true, false, func(int64) (int64, int64) { return 4, 6 }, true, 2},
		{"slow, but moving", true, false, func(n int64) (int64, int64) { return n, 100 }, false, 91},
		{"without members", false, false, func(int64) (int64, int64) { return 4, 6 }, false, 2},
		{"caught up until a moment ago", true, false, func(n int64) (int64, int64) { return 4, 4 + n/9 }, false, 1},
		{"before the marker of a transaction", true, true, func(int64) (int64, int64) { return 4, 5 }, false, 0},
		{"began at the end of a quiet topic", true, false, func(int64) (int64, int64) { return unknown, 50 }, false, 50},
		{"at the very first record", true, false, func(n int64) (int64, int64) { return unknown, 50 + n }, true, 59},
	} {
		s, now := &groupSnapshot{}, time.Unix(1e9, 0)
		for n := range int64(10) {
			committed, end := c.at(n)
			next := max(committed, 0)
			g := &group{Name: "g", Progress: []progress{{Committed: committed, Next: next, End: end, Lag: end - next}}}
			if c.members {
				g.Members = []*member{{}}
			}
			now = now.Add(sampleInterval)
			s = s.next(now, []*group{g}, func(id partitionID, f unread.Fetch) (unread.Fetched, error) {
				if c.markers {
					return unread.Fetched{Next: end}, nil
				}
				return findRecord(id, f)
			})
		}
		if p := s.groups[0].Progress[0]; p.StalledMillis > 0 != c.still || p.Lag != c.lag {
			t.Errorf("%s: got the progress %+v, want stalled=%t and lag %d", c.name, p, c.still, c.lag)
		}
	}
}

func TestGroupSnapshot_KeepsABoundedHistoryOfExistingGroups(t *testing.T) {
	s, now := &groupSnapshot{}, time.Unix(1e9, 0)
	look := func(after time.Duration, name string) {
		now = now.Add(after)
		s = s.next(now, []*group{{Name: name}}, nil)
	}
	for range 20 * maxSamples {
		look(time.Second, "g")
	}
	samples := s.samples["g"]
	if len(samples) != maxSamples || samples[1][0]-samples[0][0] != sampleInterval.Milliseconds() {
		t.Errorf("%d samples, beginning with %v", len(samples), samples[:2])
	}
	if look(time.Hour, "g"); len(s.samples["g"]) != 1 {
		t.Error("a line is drawn through the time in which nobody looked")
	}
	if look(time.Second, "other"); len(s.samples) != 1 {
		t.Error("a deleted group keeps its history")
	}
}

func TestGroupSnapshot_FetchesNothingForAGroupBetweenItsAutomaticCommits(t *testing.T) {
	s, start, fetches := &groupSnapshot{}, time.Unix(1e9, 0), 0
	look := func(second, offset int64) {
		g := &group{Name: "g", Members: []*member{{}},
			Progress: []progress{{Committed: offset, Next: offset, End: 100, Lag: 100 - offset}}}
		now := start.Add(time.Duration(second) * time.Second)
		s = s.next(now, []*group{g}, func(id partitionID, f unread.Fetch) (unread.Fetched, error) {
			fetches++
			return findRecord(id, f)
		})
	}
	for second := range int64(20) {
		look(second, second/5)
	}
	if fetches != 0 {
		t.Errorf("got %d fetches for a group that advances, want none", fetches)
	}
	if look(25, 3); fetches != 1 {
		t.Errorf("got %d fetches after 10 seconds at one offset, want 1", fetches)
	}
}
