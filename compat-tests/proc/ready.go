package proc

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// readyText is part of the broker's "ready" log line. It is also passed as KBROKER_READY_TEXT, which is printed at
// every log level; the oldest release has only the log line.
const readyText = "msg=ready "

// readyWatcher looks for readyText in the output of one process.
type readyWatcher struct {
	seen atomic.Bool
	last []byte // the end of the output so far, as the text may be split between two writes
}

func (w *readyWatcher) Write(p []byte) (int, error) {
	if !w.seen.Load() {
		w.last = append(w.last, p...)
		w.seen.Store(bytes.Contains(w.last, []byte(readyText)))
		w.last = w.last[max(0, len(w.last)-len(readyText)):]
	}
	return len(p), nil
}

// AwaitUp waits until the broker is ready: all listeners and their fronts accept connections, the HTTP server knows it,
// and Output has everything that was logged before. For a broker of StartOther, it waits only until Addr accepts.
func (b *Broker) AwaitUp() error {
	if b.portOnly {
		return b.await("accept connections", func() bool {
			c, err := (&net.Dialer{}).DialContext(context.Background(), "tcp", b.listen)
			return err == nil && c.Close() == nil
		})
	}
	if err := b.await("report that it is ready", b.ready.seen.Load); err != nil {
		return err
	}
	return b.await("become reachable through its fronts", func() bool {
		return !slices.ContainsFunc(b.fronts, (*netproxy.Front).IsDown)
	})
}

// await polls a condition until it holds, the process exits or startLimit has passed.
func (b *Broker) await(what string, ok func() bool) error {
	return testkit.Retry(context.Background(), startLimit, func() error {
		switch {
		case ok():
			return nil
		case !b.Running():
			return testkit.Permanent(fmt.Errorf("the broker exited during startup:\n%s", b.log))
		}
		return fmt.Errorf("the broker did not %s:\n%s", what, b.log)
	})
}
