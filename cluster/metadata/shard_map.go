package metadata

import "iter"

// numShards is the number of shards in a ShardMap. A change copies one shard and the shard table. With 10,000 topics,
// a shard has about 40 entries; the table takes 2 KB.
const numShards = 256

// ShardMap is an immutable map. A changed copy (EditShards) shares every shard that didn't change, so that a new image
// with thousands of topics is cheap. The zero value is empty. Reading needs no lock.
type ShardMap[K comparable, V any] struct {
	shards *[numShards]map[K]V
	n      int
}

func (m ShardMap[K, V]) Get(h uint8, k K) (V, bool) {
	if m.shards == nil {
		var none V
		return none, false
	}
	v, ok := m.shards[h][k]
	return v, ok
}

// All ranges over the entries in no particular order.
func (m ShardMap[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if m.shards == nil {
			return
		}
		for i := range m.shards {
			for k, v := range m.shards[i] {
				if !yield(k, v) {
					return
				}
			}
		}
	}
}

// shardEdit builds a modified copy of a ShardMap. It copies each shard at most once.
type shardEdit[K comparable, V any] struct {
	M     ShardMap[K, V]
	owned *[numShards]bool // nil until the first change
}

func EditShards[K comparable, V any](m ShardMap[K, V]) shardEdit[K, V] { return shardEdit[K, V]{M: m} }

func (e *shardEdit[K, V]) Get(h uint8, k K) (V, bool) { return e.M.Get(h, k) }

func (e *shardEdit[K, V]) own(h uint8) map[K]V {
	if e.owned == nil {
		e.owned = new([numShards]bool)
		shards := new([numShards]map[K]V)
		if e.M.shards != nil {
			*shards = *e.M.shards
		}
		e.M.shards = shards
	}
	if !e.owned[h] {
		e.owned[h] = true
		old := e.M.shards[h]
		part := make(map[K]V, len(old)+1)
		for k, v := range old {
			part[k] = v
		}
		e.M.shards[h] = part
	}
	return e.M.shards[h]
}

func (e *shardEdit[K, V]) Set(h uint8, k K, v V) {
	part := e.own(h)
	if _, had := part[k]; !had {
		e.M.n++
	}
	part[k] = v
}

func (e *shardEdit[K, V]) Remove(h uint8, k K) {
	if _, had := e.M.Get(h, k); !had {
		return
	}
	delete(e.own(h), k)
	e.M.n--
}

// ShardOfString hashes a string: FNV-1a, folded to 8 bits.
func ShardOfString(s string) uint8 {
	h := uint32(2166136261)
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return uint8(h ^ h>>8 ^ h>>16 ^ h>>24)
}

func shardOfID(id TopicID) uint8 { return id[7] ^ id[15] }
