package sharecoord

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// RemotePatience is how long another broker's request waits until its operations are committed. Then those that aren't
// get COORDINATOR_NOT_AVAILABLE. So one slow partition doesn't hold up the responses for all others, which share a
// connection.
const RemotePatience = time.Second

// Within returns a function that executes operations with do, and fails those that exceed the timeout. They may still
// be executed.
func Within(patience time.Duration, host coord.Host, do func(ops []*Operation)) func(ops []*Operation) {
	host = host.OrProcess()
	return func(ops []*Operation) {
		var mu sync.Mutex
		var alarm coord.Alarm
		left, answered := len(ops), make([]bool, len(ops))
		copies, bounded := make([]Operation, len(ops)), make([]*Operation, len(ops))
		for i, op := range ops {
			copies[i], bounded[i] = *op, &copies[i]
			copies[i].Done = func(a Answer) {
				mu.Lock()
				again := answered[i]
				if !again {
					answered[i] = true
					left--
				}
				if left == 0 && alarm != nil {
					alarm.Stop()
				}
				mu.Unlock()
				if !again {
					op.Done(a)
				}
			}
		}
		do(bounded)
		mu.Lock()
		defer mu.Unlock()
		if left > 0 {
			alarm = host.AfterReal(patience, func() { fail(bounded, kerr.CoordinatorNotAvailable.Code) })
		}
	}
}
