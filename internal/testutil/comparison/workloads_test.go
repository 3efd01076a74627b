package comparison

import "testing"

func TestPairwise_covers_each_pair_of_choices(t *testing.T) {
	choices := []struct {
		name   string
		values []any
		of     func(Choices) any
	}{
		{"storage", []any{Disk, Memory, Tiered}, func(c Choices) any { return c.Storage }},
		{"pace", []any{Quick, SlowLink, Paused}, func(c Choices) any { return c.Pace }},
		{"consumer", []any{Plain, ReadCommitted, Share}, func(c Choices) any { return c.Consumer }},
		{"budgets", []any{ample, small}, func(c Choices) any { return c.Budgets }},
		{"large fetches", []any{false, true}, func(c Choices) any { return c.LargeFetches }},
		{"brokers", []any{1, 3}, func(c Choices) any { return c.Brokers }},
		{"TLS", []any{false, true}, func(c Choices) any { return c.TLS }},
		{"fsync", []any{false, true}, func(c Choices) any { return c.Fsync }},
	}

	for i, a := range choices {
		for _, b := range choices[i+1:] {
			covered := map[[2]any]bool{}
			for _, row := range pairwise {
				covered[[2]any{a.of(row), b.of(row)}] = true
			}
			for _, x := range a.values {
				for _, y := range b.values {
					if !covered[[2]any{x, y}] {
						t.Errorf("no workload has %s %v with %s %v", a.name, x, b.name, y)
					}
				}
			}
		}
	}
}

func TestWorkloads_have_work_and_names_of_their_own(t *testing.T) {
	names := map[string]bool{}
	for _, w := range Workloads() {
		if names[w.Name] {
			t.Errorf("two workloads are named %s", w.Name)
		}
		names[w.Name] = true

		if w.Records() == 0 {
			t.Errorf("%s has no records to deliver", w.Name)
		}
	}
}
