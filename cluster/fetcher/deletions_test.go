package fetcher

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestMissesDeletions_if_a_log_ends_before_them_and_was_not_compacted_that_far(t *testing.T) {
	for name, c := range map[string]struct {
		at     position
		misses bool
	}{
		"a log that has reached the removed deletions": {at: position{offset: 10}},
		"an empty log":                          {at: position{logStart: 2, offset: 2}},
		"an older copy":                         {at: position{offset: 5, cleanedBelow: 5}, misses: true},
		"an interrupted copy":                   {at: position{offset: 5, cleanedBelow: 10}},
		"the leader removes more during a copy": {at: position{offset: 5, cleanedBelow: 9}, misses: true},
	} {
		expect.Equal(t, name+": whether it misses the deletions below offset 10", c.at.missesDeletions(10), c.misses)
	}
}
