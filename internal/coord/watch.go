package coord

import (
	"slices"
	"sync"
	"sync/atomic"
)

// watchers are notified when shards may have changed. Without watchers, the overhead is one atomic load per operation.
type watchers struct {
	mu  sync.Mutex // held while the list of watchers is replaced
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

// Watch registers a callback that is called after every operation on a shard, once the operation's responses are
// delivered. Its argument is true if the operation wrote records, or loaded or unloaded the shard. The callback runs
// with no lock held, must return quickly, and must tolerate spurious calls. Calling the returned function unregisters
// it.
func (r *Runtime[M]) Watch(changed func(wrote bool)) (stop func()) {
	r.watchers.replace(func(all []*func(bool)) []*func(bool) { return append(all, &changed) })
	return func() {
		r.watchers.replace(func(all []*func(bool)) []*func(bool) {
			return slices.DeleteFunc(all, func(x *func(bool)) bool { return x == &changed })
		})
	}
}

// Inspect gives the caller read-only access to a shard's state machine, without notifying watchers. It fails with
// ErrNotCoordinator or ErrLoading.
func (r *Runtime[M]) Inspect(partition int32, inspect func(m M)) error {
	s, err := r.shardOf(partition)
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer func() {
		s.mu.Unlock()
		if s.commitSignaled.Load() { // a commit notification arrived in the meantime
			s.onCommit()
		}
	}()

	if err := s.checkActive(); err != nil {
		return err
	}
	if s.log.CheckLeader() != nil {
		return ErrNotCoordinator
	}
	inspect(s.machine)
	return nil
}

// OnUnload registers a callback that receives the final state machine of each active shard that is unloaded. It
// replaces any previous callback. The shard's lock is held during the call, so the callback must not call the Runtime.
func (r *Runtime[M]) OnUnload(inspect func(partition, leaderEpoch int32, m M)) {
	r.unloading.Store(&inspect)
}
