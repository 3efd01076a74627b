package comparison

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// workload delivers 100,000 records of 400 MB.
var workload = Workload{Name: "w", Choices: Choices{Budgets: ample},
	Load: Load{Topics: 1, Partitions: 1, PartitionBytes: 4e6, Steady: 90, Paused: 10}}

// healthy returns a run of workload, with changes.
func healthy(changes ...func(*Run)) Run {
	r := Run{Records: 100_000, SentBytes: 400e6, ReadBytes: 400e6, PeakMemoryBytes: 100e6, PeakDescriptors: 200,
		CPU: time.Second, Took: 10 * time.Second}
	for _, change := range changes {
		change(&r)
	}
	return r
}

// retrying is a run whose responses keep being cut off.
func retrying(records, closed int64) Run {
	return healthy(func(r *Run) {
		r.Records, r.Closed, r.Errors, r.CutOff = records, closed, closed, closed
		r.SentBytes, r.OverTrafficLimit = workload.TrafficLimit(), true
	})
}

func TestWorse_tells_a_fault_from_noise(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*Run)
		want   []string
	}{
		"the same":               {func(*Run) {}, nil},
		"one record is missing":  {func(r *Run) { r.Records-- }, []string{"records"}},
		"nothing arrives":        {func(r *Run) { r.Records = 0 }, []string{"records", "sent/B", "read/B"}},
		"a few errors":           {func(r *Run) { r.Errors = 5 }, nil},
		"more errors":            {func(r *Run) { r.Errors = 6 }, []string{"errors"}},
		"two closed connections": {func(r *Run) { r.Closed = 2 }, nil},
		"three":                  {func(r *Run) { r.Closed = 3 }, []string{"closed"}},
		"a quarter more is sent": {func(r *Run) { r.SentBytes = 500e6 }, nil},
		"a third more is sent":   {func(r *Run) { r.SentBytes = 533e6 }, []string{"sent/B"}},
		"twice as much is read":  {func(r *Run) { r.ReadBytes *= 2 }, nil},
		"three times as much":    {func(r *Run) { r.ReadBytes *= 3 }, []string{"read/B"}},
		"a late collection":      {func(r *Run) { r.PeakMemoryBytes = 180e6 }, nil},
		"twice the memory":       {func(r *Run) { r.PeakMemoryBytes *= 2 }, []string{"peak MB"}},
		"half more descriptors":  {func(r *Run) { r.PeakDescriptors = 300 }, nil},
		"twice the descriptors":  {func(r *Run) { r.PeakDescriptors *= 2 }, []string{"descriptors"}},
		"a busy machine":         {func(r *Run) { r.CPU, r.Took = 10*r.CPU, 10*r.Took }, nil},
	} {
		row := Row{workload, []Round{{Baseline: healthy(), Candidate: healthy(c.change)}}}
		expect.Equal(t, name, row.Worse(), c.want)
	}
}

func TestWorse_with_runs_that_reach_the_traffic_limit(t *testing.T) {
	for name, c := range map[string]struct {
		round Round
		want  []string
	}{
		"only the candidate": {Round{healthy(), retrying(22_500, 1353)},
			[]string{"records", "errors", "closed", "sent/B", "read/B"}},
		"only the baseline": {Round{retrying(22_500, 1353), healthy()}, nil},
		"both alike":        {Round{retrying(22_500, 1000), retrying(13_000, 1353)}, nil},
		"both, but one far more": {Round{retrying(22_500, 1000), retrying(5000, 1353)},
			[]string{"records", "sent/B", "read/B"}},
	} {
		expect.Equal(t, name, Row{workload, []Round{c.round}}.Worse(), c.want)
	}
}

func TestWorse_lets_only_small_budgets_disconnect_paused_consumers(t *testing.T) {
	disconnected := func(n int64) []Round {
		return []Round{{healthy(), healthy(func(r *Run) { r.Closed, r.Errors = n, n })}}
	}
	short := workload
	short.Budgets = small

	expect.Equal(t, "ample budgets", Row{workload, disconnected(10)}.Worse(), []string{"errors", "closed"})
	expect.Equal(t, "small budgets", Row{short, disconnected(10)}.Worse(), nil)
	expect.Equal(t, "others too", Row{short, disconnected(20)}.Worse(), []string{"errors", "closed"})
}

func TestWorse_lets_the_candidate_keep_stalled_connections_that_the_baseline_closes(t *testing.T) {
	rounds := []Round{{healthy(func(r *Run) { r.Closed = 1000 }), healthy(func(r *Run) { r.PeakDescriptors += 1000 })}}
	stalled := workload
	stalled.Stalled = 1000

	expect.Equal(t, "with stalled connections", Row{stalled, rounds}.Worse(), nil)
	expect.Equal(t, "with clients that reconnect", Row{workload, rounds}.Worse(), []string{"descriptors"})
}

func TestPlan_repeats_a_row_only_while_the_same_count_is_worse(t *testing.T) {
	fine := Round{healthy(), healthy()}
	memory := Round{healthy(), healthy(func(r *Run) { r.PeakMemoryBytes = 3600e6 })}
	closed := Round{healthy(), healthy(func(r *Run) { r.Closed = 100 })}

	for name, c := range map[string]struct {
		rounds []Round // all that the plan asks for
		want   []string
	}{
		"never worse":      {[]Round{fine, fine}, nil},
		"worse once":       {[]Round{memory, fine}, nil},
		"different counts": {[]Round{memory, closed}, nil},
		"not confirmed":    {[]Round{memory, memory, fine}, nil},
		"confirmed":        {[]Round{memory, memory, memory}, []string{"peak MB"}},
	} {
		plan, row := Plan{Rounds: 2, Repeats: 1}, Row{Workload: workload}
		for _, round := range c.rounds {
			expect.Equal(t, name+": needs a round", plan.NeedsRound(row), true)
			row.Rounds = append(row.Rounds, round)
		}
		expect.Equal(t, name+": needs a round at the end", plan.NeedsRound(row), false)
		expect.Equal(t, name, row.Worse(), c.want, cmpopts.EquateEmpty())
	}
}

func TestTable_shows_medians_and_verdicts(t *testing.T) {
	using := func(mb int64, cpu time.Duration) Round {
		return Round{healthy(), healthy(func(r *Run) { r.PeakMemoryBytes, r.CPU = mb*1e6, cpu })}
	}
	table := Table([]Row{
		{workload, []Round{using(100, time.Second), using(120, 2*time.Second)}},
		{workload, []Round{using(900, time.Second), using(200, time.Second), using(300, time.Second)}},
		{workload, []Round{{retrying(25_000, 7), retrying(25_000, 8)}}},
	})

	var lines []string
	for line := range strings.Lines(table) {
		lines = append(lines, strings.ReplaceAll(strings.Join(strings.Fields(line), " "), " > ", ">"))
	}
	expect.Equal(t, "the table", lines, []string{
		"workload records % errors closed sent/B read/B peak MB descriptors cut off seconds MB/s CPU verdict",
		"w 100>100 0>0 0>0 1.00>1.00 1.00>1.00 100>110 200>200 0>0 10.0>10.0 40.0>40.0 1.50 ok",
		"w 100>100 0>0 0>0 1.00>1.00 1.00>1.00 100>300 200>200 0>0 10.0>10.0 40.0>40.0 1.00 WORSE: peak MB",
		"w 25>25 7>8 7>8 6.00>6.00 4.00>4.00 100>100 200>200 7>8 10.0>10.0 10.0>10.0 1.00 not worse, but incomplete",
	})
}
