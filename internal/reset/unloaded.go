package reset

import (
	"sync"

	"github.com/kbroker/kbroker/internal/txncoord"
)

// unloaded keeps what a coordinator's shards held when they were unloaded, by partition. It tells a reset who the
// clients are, including those of a shard whose broker was just killed and that no other broker has loaded yet.
type unloaded[T any] struct {
	mu     sync.Mutex
	shards map[int32]unloadedShard[T]
}

type unloadedShard[T any] struct {
	leaderEpoch int32
	had         []T
}

// note keeps what a shard had, unless a later leader's is kept already. inherit, unless nil, adds to the later of two
// what only the earlier one knows.
func (u *unloaded[T]) note(partition, leaderEpoch int32, had []T, inherit func(later, earlier []T)) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.shards == nil {
		u.shards = map[int32]unloadedShard[T]{}
	}
	later, earlier := unloadedShard[T]{leaderEpoch, had}, u.shards[partition]
	if later.leaderEpoch < earlier.leaderEpoch {
		later, earlier = earlier, later
	}
	if inherit != nil {
		inherit(later.had, earlier.had)
	}
	u.shards[partition] = later
}

func (u *unloaded[T]) all() (all []T) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.shards {
		all = append(all, s.had...)
	}
	return all
}

func (u *unloaded[T]) clear() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.shards = nil
}

// inheritLastEpochs adds the epochs that producers may still have. They aren't in the log that a coordinator loads.
func inheritLastEpochs(later, earlier []txncoord.Owner) {
	last := make(map[txncoord.Producer]int16, len(earlier))
	for _, o := range earlier {
		last[o.Producer] = o.LastEpoch
	}
	for i, o := range later {
		if epoch, known := last[o.Producer]; known && o.LastEpoch < 0 {
			later[i].LastEpoch = epoch
		}
	}
}
