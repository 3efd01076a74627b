package cluster

import (
	"sync"
	"testing"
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
		if woken, bytes := w.take(); woken != 1 || bytes != int64(info.Bytes) {
			t.Fatalf("watcher %d: woken %d times, %d bytes", i, woken, bytes)
		}
		p.Unwatch(w)
		p.Unwatch(w)
	}
	mustAppend(t, p, "x")
	for _, w := range ws {
		if woken, _ := w.take(); woken != 0 {
			t.Fatal("woken after Unwatch")
		}
	}
}
