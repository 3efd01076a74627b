package history

import "testing"

func TestCheck_one_owner(t *testing.T) {
	first := Holding{Group: "g", Partition: "p", Member: "a", Epoch: 5, From: 10, Until: 40, Confirmed: 30}
	for name, c := range map[string]struct {
		second Holding
		wrong  bool
	}{
		"after the first gave it up": {Holding{Member: "b", Epoch: 6, From: 35, Confirmed: 34}, false},
		"while the first has it":     {Holding{Member: "b", Epoch: 6, From: 20, Confirmed: 19}, true},
		"a late answer":              {Holding{Member: "b", Epoch: 4, From: 20, Confirmed: 8}, false},
		"an earlier epoch goes on":   {Holding{Member: "b", Epoch: 4, From: 20, Confirmed: 25}, true},
		"the same member again":      {Holding{Member: "a", Epoch: 6, From: 20, Confirmed: 19}, false},
	} {
		a, b := first, c.second
		b.Group, b.Partition = a.Group, a.Partition
		v := Check(&History{Holdings: []*Holding{&a, &b}})
		if len(v) > 0 != c.wrong {
			t.Errorf("%s: got the violations %v, want some=%t", name, v, c.wrong)
		}
	}
}
