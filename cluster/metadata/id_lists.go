package metadata

import "slices"

// These functions treat ordered lists of IDs, such as an ISR, as sets. They never modify their arguments, which images
// share.

// keepIDs returns the elements of the slice for which keep is true, or nil if there are none. It doesn't modify the
// slice.
func keepIDs(ids []int32, keep func(int32) bool) (kept []int32) {
	for _, id := range ids {
		if keep(id) {
			kept = append(kept, id)
		}
	}
	return kept
}

// firstID returns the first element of the slice for which ok is true, or noBroker.
func firstID(ids []int32, ok func(int32) bool) int32 {
	if n := slices.IndexFunc(ids, ok); n >= 0 {
		return ids[n]
	}
	return noBroker
}

func withoutID(ids []int32, id int32) []int32 {
	return keepIDs(ids, func(other int32) bool { return other != id })
}

func withinIDs(ids, all []int32) []int32 {
	return keepIDs(ids, func(id int32) bool { return slices.Contains(all, id) })
}

// unionIDs returns the elements of a, followed by the elements of b that aren't in a.
func unionIDs[ID comparable](a, b []ID) []ID {
	all := slices.Clone(a)
	for _, id := range b {
		if !slices.Contains(all, id) {
			all = append(all, id)
		}
	}
	return all
}

func containsIDs[ID comparable](all, ids []ID) bool {
	return !slices.ContainsFunc(ids, func(id ID) bool { return !slices.Contains(all, id) })
}
