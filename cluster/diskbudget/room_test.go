package diskbudget

import (
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestChooseRolls_leaves_at_most_a_quarter_of_the_free_space_in_large_active_segments(t *testing.T) {
	for name, c := range map[string]struct {
		activeKiB, want      []int64
		freeKiB, capacityKiB int64
	}{
		"exactly a quarter":               {activeKiB: []int64{100, 300}, freeKiB: 1600},
		"the largest is enough":           {activeKiB: []int64{100, 300, 200}, freeKiB: 1600, want: []int64{300}},
		"several, the largest first":      {activeKiB: []int64{100, 200, 300}, freeKiB: 800, want: []int64{300, 200}},
		"small segments don't count":      {activeKiB: []int64{63, 63, 63, 100}, freeKiB: 400},
		"small segments are never rolled": {activeKiB: []int64{63, 64}, want: []int64{64}},
		"1/64 of the capacity": {activeKiB: []int64{1999, 2000, 3000}, freeKiB: 100_000, capacityKiB: 128_000,
			want: []int64{3000, 2000}},
		"at least 1 MiB": {activeKiB: []int64{1023, 1024}, freeKiB: 30_000, capacityKiB: 32_000,
			want: []int64{1024}},
		"default segments in 64 GiB": {activeKiB: []int64{1<<20 - 1, 1<<20 - 1}, freeKiB: 62 << 20, capacityKiB: 64 << 20},
	} {
		var active []ActiveSegment[int64]
		for _, kib := range c.activeKiB {
			active = append(active, ActiveSegment[int64]{Log: kib, Bytes: kib << 10})
		}
		var rolled []int64
		for _, s := range ChooseRolls(active, Room{FreeBytes: c.freeKiB << 10, capacityBytes: c.capacityKiB << 10}) {
			rolled = append(rolled, s.Log)
		}
		expect.Equal(t, name, rolled, c.want)
	}
}

func TestChooseRolls_lets_no_number_of_tiered_partitions_fill_the_budget(t *testing.T) {
	const budget, activeBytes = 16 << 20, 40 << 10
	rolls := func(partitions int, uploaded bool) int {
		active := slices.Repeat([]ActiveSegment[int]{{Bytes: activeBytes, Uploaded: uploaded}}, partitions)
		return len(ChooseRolls(active, Room{FreeBytes: 4 * activeBytes, capacityBytes: budget}))
	}
	expect.Equal(t, "rolls of many tiered partitions", rolls(300, true), 299)
	expect.Equal(t, "rolls of tiered partitions below a quarter of the budget", rolls(100, true), 0)
	expect.Equal(t, "rolls of local partitions", rolls(300, false), 0)
}

func TestRoom_nothing_is_rolled_below_a_segment_and_a_fifth_of_the_budget(t *testing.T) {
	for budget, largest := range map[int64]int64{4 << 20: 4 << 20 / 5, 128 << 20: 2<<20 - 1} {
		for name, limits := range map[string]Limits{"disk": NewLimits(budget, 0, false), "memory": NewMemoryLimits(budget)} {
			expect.Equal(t, "rolls at the limit in "+name, limits.Room(largest).MayNeedRolls(largest), false)
			expect.Equal(t, "rolls above it in "+name, limits.Room(largest+1).MayNeedRolls(largest+1), true)
		}
	}
}

func TestRoom_segments_that_are_deleted_early_are_small_beside_the_soft_limit(t *testing.T) {
	limits := NewLimits(640<<20, 128<<20, false)
	expect.Equal(t, "segment size", limits.Room(0).SegmentBytes(), 10<<20)
	limits.DeletesEarly = true
	expect.Equal(t, "segment size with early deletion", limits.Room(0).SegmentBytes(), 2<<20)
}

func TestDirectory_Room(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	type result struct {
		Known, Short    bool
		Free, KeptBytes int64
	}
	for name, c := range map[string]struct {
		found Directory
		want  result
	}{
		"a laptop that is full of other things": {Directory{LogBytes: gib, TotalBytes: 100 * gib, FreeBytes: 5 * gib},
			result{Known: true, Free: 5 * gib}},
		"above 85 percent": {Directory{LogBytes: 86 * mib, TotalBytes: gib, FreeBytes: 14 * mib},
			result{Known: true, Short: true, Free: 14 * mib}},
		"above 85 percent, with 10 GiB free": {Directory{LogBytes: 990 * gib, TotalBytes: 1000 * gib, FreeBytes: 10 * gib},
			result{Known: true, Free: 10 * gib}},
		"no size":        {Directory{LogBytes: gib, TotalBytes: -1, FreeBytes: -1}, result{}},
		"no free bytes":  {Directory{LogBytes: gib, TotalBytes: gib}, result{}},
		"no free inodes": {Directory{LogBytes: gib, TotalBytes: 9 * gib, FreeBytes: gib, OutOfInodes: true}, result{}},
		"no size, after a failed write": {Directory{LogBytes: gib, TotalBytes: -1, FreeBytes: -1, WriteFailed: true},
			result{Known: true, Short: true}},
		"a quota": {Directory{LogBytes: gib, TotalBytes: 9 * gib, FreeBytes: gib, WriteFailed: true},
			result{Known: true, Short: true}},
		"no free inodes, after a failed write": {
			Directory{LogBytes: gib, TotalBytes: 9 * gib, FreeBytes: gib, OutOfInodes: true, WriteFailed: true},
			result{Known: true, Free: gib}},
		"a small compacted segment": {Directory{CompactedSegmentBytes: MinRollBytes, TotalBytes: gib, FreeBytes: gib},
			result{Known: true, Free: gib, KeptBytes: 3 * MinRollBytes}},
		"at most 1/16 is kept": {Directory{CompactedSegmentBytes: 2 * mib, TotalBytes: gib, FreeBytes: 24 * mib},
			result{Known: true, Free: 24 * mib, KeptBytes: 24 * mib / 16}},
		"at most 1.5 GiB is kept": {Directory{CompactedSegmentBytes: 2 * gib, TotalBytes: 99 * gib, FreeBytes: 99 * gib},
			result{Known: true, Free: 99 * gib, KeptBytes: 3 * gib / 2}},
	} {
		r, known := c.found.Room()
		kept, _, _ := r.KeptFrom()
		expect.Equal(t, name, result{Known: known, Short: r.MissingBytes() > 0, Free: r.FreeBytes, KeptBytes: kept}, c.want)
	}
}

func TestMonitor_a_short_directory_keeps_its_cut_files_until_a_write_is_rejected(t *testing.T) {
	m := NewMonitor(Limits{})
	expect.Equal(t, "plan", m.StartCheck(Measurement{DirectoryShort: true}), Plan{FreeSpace: true, KeepSetAside: true})
	expect.Equal(t, "periodic checks", m.NeedsPeriodicChecks(), true)
	expect.Equal(t, "plan after a rejection", m.StartCheck(Measurement{DirectoryShort: true, RejectedWrites: 1}),
		Plan{FreeSpace: true})
}

func TestMonitor_in_memory_checks_periodically_only_above_the_soft_limit(t *testing.T) {
	m := NewMonitor(NewMemoryLimits(100))
	for _, used := range []int64{85, 86, 85} {
		m.StartCheck(Measurement{UsedBytes: used})
		m.FinishCheck(Outcome{UsedBytes: used}, func() bool { return false })
		expect.Equal(t, "periodic checks", m.NeedsPeriodicChecks(), used > 85)
	}
}
