package diskbudget

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestChooseRolls_leaves_at_most_a_quarter_of_the_free_space_in_large_active_segments(t *testing.T) {
	for name, c := range map[string]struct {
		activeKiB, want []int64
		freeKiB         int64
	}{
		"exactly a quarter":               {activeKiB: []int64{100, 300}, freeKiB: 1600},
		"the largest is enough":           {activeKiB: []int64{100, 300, 200}, freeKiB: 1600, want: []int64{300}},
		"several, the largest first":      {activeKiB: []int64{100, 200, 300}, freeKiB: 800, want: []int64{300, 200}},
		"small segments don't count":      {activeKiB: []int64{63, 63, 63, 100}, freeKiB: 400},
		"small segments are never rolled": {activeKiB: []int64{63, 64}, want: []int64{64}},
	} {
		var active []ActiveSegment[int64]
		for _, kib := range c.activeKiB {
			active = append(active, ActiveSegment[int64]{Log: kib, Bytes: kib << 10})
		}
		var rolled []int64
		for _, s := range ChooseRolls(active, c.freeKiB<<10) {
			rolled = append(rolled, s.Log)
		}
		expect.Equal(t, name, rolled, c.want)
	}
}

func TestLimits_nothing_is_rolled_below_a_fifth_of_the_budget(t *testing.T) {
	const budget = 100 << 20
	for name, limits := range map[string]Limits{"disk": NewLimits(budget, 0, false), "memory": NewMemoryLimits(budget)} {
		expect.Equal(t, "rolls at a fifth in "+name, limits.MayNeedRolls(budget/5), false)
		expect.Equal(t, "rolls above a fifth in "+name, limits.MayNeedRolls(budget/5+1), true)
	}
	expect.Equal(t, "rolls without a budget", Limits{}.MayNeedRolls(budget), false)
}

func TestMonitor_in_memory_checks_periodically_only_above_the_soft_limit(t *testing.T) {
	m := NewMonitor(NewMemoryLimits(100))
	for _, used := range []int64{85, 86, 85} {
		m.StartCheck(Measurement{UsedBytes: used})
		m.FinishCheck(Outcome{UsedBytes: used}, func() bool { return false })
		expect.Equal(t, "periodic checks", m.NeedsPeriodicChecks(), used > 85)
	}
}
