package sharecoord

import (
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// RemoteTimeout is how long a request from another broker waits for its operations to be committed. The remaining
// operations then fail with COORDINATOR_NOT_AVAILABLE, so that one slow partition doesn't delay the responses for all
// others on the same connection.
const RemoteTimeout = time.Second

// WithTimeout wraps a function that executes operations. The returned function fails any operation that exceeds the
// timeout. An operation that has timed out may still take effect.
func WithTimeout(timeout time.Duration, host coord.Host, do func(ops []*Operation)) func(ops []*Operation) {
	host = host.OrDefault()
	return func(ops []*Operation) {
		var mu sync.Mutex
		var alarm coord.Alarm
		left, completed := len(ops), make([]bool, len(ops))
		copies, bounded := make([]Operation, len(ops)), make([]*Operation, len(ops))
		for i, op := range ops {
			copies[i], bounded[i] = *op, &copies[i]
			copies[i].Done = func(a Result) {
				mu.Lock()
				again := completed[i]
				if !again {
					completed[i] = true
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
			alarm = host.AfterReal(timeout, func() { fail(bounded, kerr.CoordinatorNotAvailable.Code) })
		}
	}
}
