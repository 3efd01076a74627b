package replica

import (
	"math/rand/v2"
	"testing"
)

type countingWatcher struct{ wakes int }

func (w *countingWatcher) Wake(int64, bool) { w.wakes++ }

// However watchers come and go, each one is woken exactly once per change while it watches.
func TestWatcherSet_wakes_each_watcher_once(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	all := make([]*countingWatcher, 3*maxFewWatchers)
	for i := range all {
		all[i] = &countingWatcher{}
	}
	var s *watcherSet
	watching := map[*countingWatcher]bool{}
	many, emptied := 0, 0
	for step := range 20_000 {
		w := all[random.IntN(len(all))]
		if random.IntN(100) < 50+40*(1-step/500%2*2) { // the set fills and empties by turns
			s, watching[w] = s.with(w), true
		} else {
			s.remove(w)
			delete(watching, w)
		}
		var woken wakeups
		s.collect(&woken)
		(&Partition{host: &Host{}}).wake(&woken)
		for i, w := range all {
			want := 0
			if watching[w] {
				want = 1
			}
			if w.wakes != want {
				t.Fatalf("step %d: watcher %d of %d was woken %d times, want %d", step, i, len(watching), w.wakes, want)
			}
			w.wakes = 0
		}
		if s != nil && s.many != nil {
			many++
		}
		if len(watching) == 0 {
			emptied++
		}
	}
	if many == 0 || emptied == 0 {
		t.Errorf("steps with many watchers and with none: got %d and %d, want some of each", many, emptied)
	}
}
