package reset

import (
	"sync"

	"github.com/kbroker/kbroker/internal/txncoord"
)

// unloaded stores the contents that a coordinator's shards had when they were unloaded, by partition. A reset uses it
// to find all clients, including those of a shard whose broker was just killed and that no other broker has loaded yet.
type unloaded[T any] struct {
	mu     sync.Mutex
	shards map[int32]unloadedShard[T]
}

type unloadedShard[T any] struct {
	leaderEpoch int32
	contents    []T
}

// record stores a shard's contents, unless contents from a later leader epoch are already stored. If contents were
// already stored for the partition and inherit is not nil, inherit is called to copy information from the earlier
// contents to the later ones.
func (u *unloaded[T]) record(partition, leaderEpoch int32, had []T, inherit func(later, earlier []T)) {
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
		inherit(later.contents, earlier.contents)
	}
	u.shards[partition] = later
}

func (u *unloaded[T]) all() (all []T) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range u.shards {
		all = append(all, s.contents...)
	}
	return all
}

func (u *unloaded[T]) clear() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.shards = nil
}

// inheritLastEpochs copies each producer's previous epoch (LastEpoch), which the producer may still use in a retry,
// from earlier to later. LastEpoch is not persisted, so a newly loaded coordinator doesn't have it.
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
