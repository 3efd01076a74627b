package coord

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// watchers are notified when shards may have changed. While there are none, that costs one atomic load for each
// operation.
type watchers struct {
	mu  sync.Mutex // held to replace the list
	all atomic.Pointer[[]*func(wrote bool)]
}

// notify calls the watchers. The caller holds no lock.
func (w *watchers) notify(wrote bool) {
	if all := w.all.Load(); all != nil {
		for _, changed := range *all {
			(*changed)(wrote)
		}
	}
}

func (w *watchers) replace(next func(all []*func(bool)) []*func(bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	var all []*func(bool)
	if old := w.all.Load(); old != nil {
		all = slices.Clone(*old)
	}
	if all = next(all); len(all) == 0 {
		w.all.Store(nil)
		return
	}
	w.all.Store(&all)
}

// Watch calls changed after every operation on a shard, when its replies are delivered, until stop is called. wrote
// reports that the operation wrote records. No lock is held; changed must be quick, and there are needless calls.
func (r *Runtime[M]) Watch(changed func(wrote bool)) (stop func()) {
	r.watchers.replace(func(all []*func(bool)) []*func(bool) { return append(all, &changed) })
	return func() {
		r.watchers.replace(func(all []*func(bool)) []*func(bool) {
			return slices.DeleteFunc(all, func(x *func(bool)) bool { return x == &changed })
		})
	}
}

// Look lets a watcher see a shard's machine, which it must not change. Watchers aren't notified. Errors:
// ErrNotCoordinator, ErrLoading.
func (r *Runtime[M]) Look(partition int32, inspect func(m M)) error {
	r.mu.RLock()
	s := r.shards[partition]
	r.mu.RUnlock()
	if s == nil {
		return fmt.Errorf("%w: partition %d", ErrNotCoordinator, partition)
	}
	s.mu.Lock()
	defer func() {
		s.mu.Unlock()
		if s.commitSignaled.Load() { // a commit was reported meanwhile
			s.onCommit()
		}
	}()
	switch {
	case s.state == loading:
		return ErrLoading
	case s.state != active || s.log.Leads() != nil:
		return ErrNotCoordinator
	}
	inspect(s.machine)
	return nil
}

// OnUnload calls look with the machine of each loaded shard that is unloaded, as it is after its last response. It
// replaces an earlier function. The shard's lock is held, so look must not call the Runtime.
func (r *Runtime[M]) OnUnload(inspect func(partition, leaderEpoch int32, m M)) {
	r.unloading.Store(&inspect)
}
