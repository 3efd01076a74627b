package quorum

import "slices"

const (
	// maxRecentEvents is the maximum number of times that a recentTimes list keeps.
	maxRecentEvents = 8
	// recentWindowMillis is how long an event counts as recent.
	recentWindowMillis = 600_000
)

// recentTimes are the times of the last maxRecentEvents events of one kind.
type recentTimes []int64

func (r *recentTimes) add(at int64) {
	*r = append(*r, at)
	if len(*r) > maxRecentEvents {
		*r = slices.Delete(*r, 0, 1)
	}
}

// recent returns how many of the times are within recentWindowMillis.
func (r recentTimes) recent(at int64) (n int) {
	for _, t := range r {
		if at-t < recentWindowMillis {
			n++
		}
	}
	return n
}
