package lag

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// workload is a partition's committed offset and end offset, as functions of the second.
type workload struct {
	owner          string
	committed, end func(second int64) int64
}

func constant(offset int64) func(int64) int64 { return func(int64) int64 { return offset } }

func growing(from, perSecond int64) func(int64) int64 {
	return func(second int64) int64 { return from + perSecond*second }
}

// autoCommitted returns the committed offset of a consumer that commits its position every 5 seconds.
func autoCommitted(position func(int64) int64) func(int64) int64 {
	return func(second int64) int64 { return position(second - second%5) }
}

// watch takes a sample at each interval, and asks the latest one every second, as the group's page does. Offsets from
// markersFrom on have no records.
func watch(seconds, interval int64, markersFrom func(second int64) int64, partitions []workload,
	show func(second int64, all []Row)) {
	s := &Samples{}
	for second := range seconds {
		g := Group{ID: "g", HasMembers: true}
		for i, w := range partitions {
			p := position(int32(i), w.committed(second), w.end(second))
			p.Owner = &groups.Member{ID: w.owner}
			g.Positions = append(g.Positions, p)
		}
		if second%interval == 0 {
			s = s.next(at(second), []Group{g}, nil, func(id ID, f unread.Fetch) (unread.Fetched, error) {
				if markersFrom != nil && f.Offset >= markersFrom(second) {
					return unread.Fetched{Next: partitions[id.Partition].end(second)}, nil
				}
				return findsRecord(id, f)
			})
		}
		show(second, s.Rows(g, at(second)))
	}
}

// verdicts returns each partition's changes of verdict, such as "12s waiting".
func verdicts(seconds, interval int64, markersFrom func(second int64) int64, partitions ...workload) [][]string {
	changes, last := make([][]string, len(partitions)), slices.Repeat([]string{"fine"}, len(partitions))
	watch(seconds, interval, markersFrom, partitions, func(second int64, all []Row) {
		for i, p := range all {
			verdict := "fine"
			if p.Waiting {
				verdict = "waiting"
			}
			if p.StalledMillis > 0 {
				verdict = "stalled"
			}
			if verdict != last[i] {
				changes[i], last[i] = append(changes[i], fmt.Sprintf("%ds %s", second, verdict)), verdict
			}
		}
	})
	return changes
}

func TestBacklog_only_commits_in_an_overdue_one_excuse_a_partition_that_does_not_advance(t *testing.T) {
	stuck := workload{"a", constant(0), constant(100)}
	until := func(end int64, position func(int64) int64) func(int64) int64 {
		return func(second int64) int64 { return min(end, position(second)) }
	}
	sparse := func(second int64) int64 { return (second + 19) / 20 * 3 } // three records at 1 s, 21 s and so on
	late := func(by int64, position func(int64) int64) func(int64) int64 {
		return func(second int64) int64 { return position(max(0, second-by)) }
	}
	// Each transaction has one record and a marker, and the consumer commits the marker's offset.
	transactions := func(second int64) int64 { return 1002 + second/30*2 }
	lastMarker := func(second int64) int64 { return transactions(second) - 1 }

	for _, c := range []struct {
		name        string
		other       workload
		markersFrom func(int64) int64
		want        []string
	}{
		{name: "a backlog that ends at 60 s", want: []string{"15s waiting", "72s stalled"},
			other: workload{"a", autoCommitted(until(6000, growing(0, 100))), constant(6000)}},
		{name: "a backlog in a live partition", want: []string{"15s waiting", "72s stalled"},
			other: workload{"a", autoCommitted(func(second int64) int64 { return min(110*second, 6000+10*second) }),
				growing(6000, 10)}},
		{name: "a backlog that grows first", want: []string{"22s stalled", "35s waiting", "132s stalled"},
			other: workload{"a", autoCommitted(until(12000, growing(0, 100))), until(12000, growing(0, 400))}},
		{name: "the backlog of another member", want: []string{"12s stalled"},
			other: workload{"b", autoCommitted(growing(0, 10)), constant(6000)}},
		{name: "a backlog that is stuck too", want: []string{"12s stalled"}, other: stuck},
		{name: "keeping up with steady traffic", want: []string{"22s stalled"},
			other: workload{"a", late(1, autoCommitted(growing(0, 100))), growing(0, 100)}},
		{name: "keeping up with occasional records", want: []string{"22s stalled"},
			other: workload{"a", late(1, autoCommitted(sparse)), sparse}},
		{name: "keeping up with occasional transactions", want: []string{"12s stalled"}, markersFrom: lastMarker,
			other: workload{"a", late(1, lastMarker), transactions}},
		{name: "staying a minute behind", want: []string{"15s waiting"},
			other: workload{"a", func(second int64) int64 { return 100 * (second - second%7) }, growing(6000, 100)}},
		{name: "falling behind, as in a hot partition", want: []string{"15s waiting"},
			other: workload{"a", autoCommitted(growing(0, 50)), growing(6000, 100)}},
	} {
		got := verdicts(300, 5, c.markersFrom, stuck, c.other)[0]
		expect.Equal(t, "verdicts next to "+c.name, got, c.want)
	}
}

func TestBacklog_a_consumer_that_reads_twelve_partitions_in_turn_is_never_stalled(t *testing.T) {
	const partitions, perSecond = 12, 100
	for _, turn := range []int64{2, 4, 5, 9, 13, 40} { // the seconds that one partition takes
		for _, interval := range []int64{2, 5} {
			for _, arriving := range []int64{0, 2} {
				var all []workload
				for n := range int64(partitions) {
					position := func(second int64) int64 { return perSecond * min(turn, max(0, second-n*turn)) }
					all = append(all, workload{"a", autoCommitted(position), growing(perSecond*turn, arriving)})
				}

				for n, got := range verdicts(partitions*turn, interval, nil, all...) {
					if slices.ContainsFunc(got, func(change string) bool { return strings.HasSuffix(change, "stalled") }) {
						t.Errorf("turns of %d s, samples every %d s, %d new records a second: partition %d got %v, "+
							"want it never stalled", turn, interval, arriving, n, got)
					}
				}
			}
		}
	}
}

func TestBacklog_is_not_reduced_by_retention(t *testing.T) {
	start := time.Unix(1e9, 0)
	b := newBacklog(Position{Committed: 5, Next: 5, End: 1000, Lag: 995}, start)
	_, change := b.observe(Position{Committed: 5, Next: 500, End: 1000, Lag: 500}, start.Add(time.Minute))
	expect.Equal(t, "change after the log start offset has advanced", change, lagNotReduced)
}
