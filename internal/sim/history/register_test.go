package history

import (
	"testing"
	"time"
)

func TestRegister(t *testing.T) {
	const lost = -1 // a return that never came
	commit := func(v int64, call, ret time.Duration) Operation {
		return Operation{Value: v, Call: call, Return: max(call, ret), Acknowledged: ret != lost}
	}
	fetch := func(v int64, call, ret time.Duration) Operation {
		return Operation{Client: 1, Fetch: true, Value: v, Call: call, Return: ret, Acknowledged: true}
	}
	for _, c := range []struct {
		name string
		ops  []Operation
		want bool
	}{
		{"nothing, then the last commit", []Operation{fetch(-1, 0, 1), commit(5, 2, 3), commit(6, 4, 5), fetch(6, 6, 7)},
			true},
		{"one of two commits at once", []Operation{commit(5, 0, 3), commit(6, 1, 4), fetch(5, 5, 6)}, true},
		{"both orders of two commits at once", []Operation{commit(5, 0, 3), commit(6, 1, 4), fetch(5, 5, 6), fetch(6, 7, 8)},
			false},
		{"an older commit than the last", []Operation{commit(5, 0, 1), commit(6, 2, 3), fetch(5, 4, 5)}, false},
		{"no offset after a commit", []Operation{commit(5, 0, 1), fetch(-1, 2, 3)}, false},
		{"an offset that nobody committed", []Operation{commit(5, 0, 1), fetch(7, 2, 3)}, false},
		{"an unanswered commit that wasn't done", []Operation{commit(5, 0, 1), commit(6, 2, lost), fetch(5, 4, 5)}, true},
		{"an unanswered commit that was done late", []Operation{commit(5, 0, 1), commit(6, 2, lost), fetch(5, 4, 5),
			fetch(6, 6, 7), fetch(6, 8, 9)}, true},
		{"an unanswered commit that was undone", []Operation{commit(5, 0, 1), commit(6, 2, lost), fetch(6, 4, 5),
			fetch(5, 6, 7)}, false},
		{"an unanswered commit that came after one that followed its answer to a reader",
			[]Operation{commit(6, 0, lost), fetch(6, 1, 2), commit(7, 3, 4), fetch(6, 5, 6)}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := Register{Operations: c.ops}
			if got := r.Check(10 * time.Second); got != c.want {
				t.Errorf("one after the other: %v, want %v", got, c.want)
			}
		})
	}
}
