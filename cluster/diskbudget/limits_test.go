package diskbudget

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

const (
	mib = 1 << 20
	gib = 1 << 30
)

func TestNewLimits(t *testing.T) {
	for _, c := range []struct {
		name         string
		budget, soft int64
		tiered       bool
		want         Limits
	}{
		{name: "there are no limits without a budget", soft: 100, tiered: true},
		{name: "a sixteenth of the budget is reserved", budget: 1600, soft: 1200,
			want: Limits{Hard: 1600, Soft: 1200, Evict: 1200, Reserve: 100}},
		{name: "at most 256 MiB are reserved", budget: 100 * gib, soft: gib,
			want: Limits{Hard: 100 * gib, Soft: gib, Evict: gib, Reserve: 256 * mib}},
		{name: "the soft limit defaults to the budget", budget: 1600,
			want: Limits{Hard: 1600, Soft: 1600, Evict: 1600, Reserve: 100}},
		{name: "the soft limit is at most the budget", budget: 1600, soft: 1601,
			want: Limits{Hard: 1600, Soft: 1600, Evict: 1600, Reserve: 100}},
		{name: "eviction starts at 60 percent of the budget", budget: 1600, soft: 1200, tiered: true,
			want: Limits{Hard: 1600, Soft: 1200, Evict: 960, Reserve: 100}},
		{name: "eviction starts at the soft limit if that is lower", budget: 1600, soft: 800, tiered: true,
			want: Limits{Hard: 1600, Soft: 800, Evict: 800, Reserve: 100}},
	} {
		t.Run(c.name, func(t *testing.T) {
			expect.Equal(t, "limits", NewLimits(c.budget, c.soft, c.tiered), c.want)
		})
	}
}

func TestLimits_the_budget_is_nearly_used_above_a_threshold(t *testing.T) {
	// Produce requests are rejected above 1500 bytes.
	for _, c := range []struct {
		name            string
		soft, threshold int64
	}{
		{name: "one reserve below the limit for clients", soft: 1200, threshold: 1400},
		{name: "the soft limit if that is closer", soft: 1450, threshold: 1450},
		{name: "not a soft limit that clients cannot exceed", soft: 1500, threshold: 1400},
	} {
		t.Run(c.name, func(t *testing.T) {
			limits := NewLimits(1600, c.soft, false)
			expect.Equal(t, "nearly used at the threshold", limits.NearlyUsed(c.threshold), false)
			expect.Equal(t, "nearly used one byte above the threshold", limits.NearlyUsed(c.threshold+1), true)
		})
	}
}

func TestNearlyFull(t *testing.T) {
	for _, c := range []struct {
		name        string
		total, free int64
		want        bool
	}{
		{name: "no free space is too little", total: 3200, free: 0, want: true},
		{name: "less than 1 in 32 bytes is too little", total: 3200, free: 99, want: true},
		{name: "1 in 32 bytes is enough", total: 3200, free: 100},
		{name: "less than 64 MiB is too little on a large disk", total: 100 * gib, free: 64*mib - 1, want: true},
		{name: "64 MiB is enough on any disk", total: 100 * gib, free: 64 * mib},
		{name: "unknown free space counts as enough", total: 3200, free: -1},
	} {
		t.Run(c.name, func(t *testing.T) {
			expect.Equal(t, "nearly full", NearlyFull(c.total, c.free), c.want)
		})
	}
}
