// Package mapkeys orders the keys of a map.
package mapkeys

import (
	"cmp"
	"maps"
	"slices"
)

// Sorted returns a map's keys in ascending order, or nil if it has none. It allocates once, unlike slices.Sorted.
func Sorted[K cmp.Ordered, V any](m map[K]V) []K {
	keys := slices.AppendSeq(slices.Grow([]K(nil), len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}
