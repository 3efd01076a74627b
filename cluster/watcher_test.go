package cluster

import (
	"fmt"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

type testWatcher struct {
	mu    sync.Mutex
	wakes []int64
}

func newTestWatcher() *testWatcher { return &testWatcher{} }

func (w *testWatcher) Wake(more int64, _ bool) {
	w.mu.Lock()
	w.wakes = append(w.wakes, more)
	w.mu.Unlock()
}

// take returns how often w was woken since the last call, and for how many bytes in total.
func (w *testWatcher) take() (n int, bytes int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n = len(w.wakes)
	for _, b := range w.wakes {
		bytes += b
	}
	w.wakes = nil
	return n, bytes
}

func TestWatch_wakes_each_watcher_once_per_append_until_Unwatch(t *testing.T) {
	n := runNode(t, newMem())
	n.create("a", 1)
	p := n.partition("a", 0)
	var ws []*testWatcher
	for range 1000 {
		w := newTestWatcher()
		ws = append(ws, w)
		p.Watch(w)
		p.Watch(w)
	}

	info := mustAppend(t, p, "x")
	for i, w := range ws {
		woken, bytes := w.take()
		expect.RequireEqual(t, fmt.Sprint("wake-ups of watcher ", i), woken, 1)
		expect.RequireEqual(t, fmt.Sprint("bytes reported to watcher ", i), bytes, int64(info.Bytes))
		p.Unwatch(w)
		p.Unwatch(w)
	}

	mustAppend(t, p, "x")
	for i, w := range ws {
		woken, _ := w.take()
		expect.RequireEqual(t, fmt.Sprintf("wake-ups of watcher %d after Unwatch", i), woken, 0)
	}
}
