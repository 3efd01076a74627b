package fetcher

import "testing"

func TestMissesDeletions(t *testing.T) {
	type response struct {
		end, removedBelow int64
		misses            bool
	}
	for name, responses := range map[string][]response{
		"a log that has reached the removed deletions": {{end: 10, removedBelow: 0}, {end: 10, removedBelow: 10}},
		"an older copy is discarded once": {{end: 5, removedBelow: 10, misses: true}, {end: 2, removedBelow: 10},
			{end: 5, removedBelow: 10}},
		"the leader removes more during a copy": {{end: 2, removedBelow: 10}, {end: 5, removedBelow: 12, misses: true}},
	} {
		var p followedPartition
		for i, r := range responses {
			p.at = position{logStart: 2, offset: r.end}
			if got := p.missesDeletions(r.removedBelow); got != r.misses {
				t.Errorf("%s, response %d: got %v", name, i, got)
			}
		}
	}
}
