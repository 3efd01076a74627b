package history

import (
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Register is the history of one committed offset of one group. Every fetch must return the latest commit. All
// committed values are different. Before the first commit, the value is -1.
//
// It is for clients that never send a request twice. Their operations must be linearizable, which is more than the
// invariant "Commit register" can require of clients that retry.
type Register struct {
	Operations []Operation
}

// Operation is a commit, or a fetch that returned a stable offset.
type Operation struct {
	Client       int
	Fetch        bool
	Value        int64
	Call         time.Duration // since the start of the history
	Return       time.Duration
	Acknowledged bool // false: a commit that may have taken effect then, later or never
}

const noOffset = -1

// Check reports whether there is an order in which the operations can have happened one after the other. limit is how
// long the search may take; after that, Check fails.
func (r *Register) Check(limit time.Duration) bool {
	return porcupine.CheckOperationsTimeout(registerModel(), r.operations(), limit) == porcupine.Ok
}

// operations returns the operations that need an order. It omits unacknowledged commits whose value no fetch returned:
// they don't affect the others. If a fetch returned the value, the commit happened before the first such response.
func (r *Register) operations() []porcupine.Operation {
	seen := map[int64]time.Duration{}
	for _, o := range r.Operations {
		if first, ok := seen[o.Value]; o.Fetch && (!ok || o.Return < first) {
			seen[o.Value] = o.Return
		}
	}
	var ops []porcupine.Operation
	for _, o := range r.Operations {
		end := o.Return
		if !o.Acknowledged {
			first, ok := seen[o.Value]
			if o.Fetch || !ok {
				continue
			}
			end = max(first, o.Call)
		}
		op := porcupine.Operation{ClientId: o.Client, Call: int64(o.Call), Return: int64(end)}
		if o.Fetch {
			op.Input, op.Output = nil, o.Value
		} else {
			op.Input = o.Value
		}
		ops = append(ops, op)
	}
	slices.SortFunc(ops, func(a, b porcupine.Operation) int { return int(max(-1, min(1, a.Call-b.Call))) })
	for i := range ops {
		ops[i].ClientId = i // only for display; an unacknowledged commit overlaps its client's next operation
	}
	return ops
}

func registerModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return int64(noOffset) },
		Step: func(state, input, output any) (bool, any) {
			if input == nil {
				return state == output, state
			}
			return true, input
		},
		Equal: func(a, b any) bool { return a == b },
	}
}
