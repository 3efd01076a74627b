package history

import (
	"slices"
	"testing"
)

// A loss excuses only its own records, and those of the transactions whose markers it took.
func TestCheck_with_losses(t *testing.T) {
	for name, c := range map[string]struct {
		lost, markerLost int64
		// missing is the offset that nobody reads. If it is -1, read_committed returns the aborted record instead.
		missing int64
		// retryAt is when the missing record is acknowledged again, or 0. The loss is at time 100.
		retryAt int64
		passes  bool
	}{
		"a lost record is missing":                     {lost: 1, markerLost: -1, missing: 1, passes: true},
		"its retry was acknowledged before the loss":   {lost: 1, markerLost: -1, missing: 1, retryAt: 99, passes: true},
		"its retry was acknowledged after the loss":    {lost: 1, markerLost: -1, missing: 1, retryAt: 101},
		"a record behind the loss is missing":          {lost: 1, markerLost: -1, missing: 2},
		"an aborted record without its marker is read": {lost: 5, markerLost: 4, missing: -1, passes: true},
		"an aborted record with its marker is read":    {lost: 3, markerLost: 2, missing: -1},
	} {
		h, _, _ := scene()
		h.Sequential = nil
		h.Lost, h.LostAt = map[Place]bool{{"p", c.lost}: true}, 100
		h.MarkerLost = map[Place]bool{{"p", c.markerLost}: true}
		for _, reads := range []*[]Read{&h.Reads, &h.Finals[0].Committed, &h.Finals[0].Uncommitted} {
			*reads = slices.DeleteFunc(*reads, func(r Read) bool { return r.Offset == c.missing })
		}
		if c.retryAt > 0 {
			i := slices.IndexFunc(h.Writes, func(w *Write) bool { return w.Offset == c.missing })
			h.Writes[i].Acked(c.retryAt, c.missing)
		}
		if c.missing < 0 {
			h.Reads = append(h.Reads, Read{Consumer: "r", Partition: "p", Offset: 4, Value: "d", Committed: true, At: 50})
		}
		if violations := Check(h); (len(violations) == 0) != c.passes {
			t.Errorf("%s: got the violations %v, want the check to pass: %v", name, violations, c.passes)
		}
	}
}

func TestCheck_only_a_forgotten_record_may_be_repeated(t *testing.T) {
	for forgotten, passes := range map[int64]bool{0: false, 1: true} {
		h, _, _ := scene()
		h.Forgotten = map[string]int64{"p": forgotten}
		h.Writes[0].Acked(60, 5)
		if violations := Check(h); (len(violations) == 0) != passes {
			t.Errorf("forgotten below %d: got the violations %v, want the check to pass: %v", forgotten, violations, passes)
		}
	}
}
