package fetcher

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/replica"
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
		expect.Equal(t, name+": whether it misses the deletions below offset 10",
			c.at.missesDeletions(replica.Compaction{DeletionsRemovedBelow: 10, CleanedBelow: 10}), c.misses)
	}
}

func TestMissesDeletions_beyond_what_a_leader_has_cleaned_only_if_that_has_changed(t *testing.T) {
	at := position{offset: 5, cleanedBelow: 7, copiedFrom: replica.Compaction{DeletionsRemovedBelow: 10, CleanedBelow: 7}}
	for name, c := range map[string]struct {
		leader replica.Compaction
		misses bool
	}{
		"an unchanged leader":             {leader: at.copiedFrom},
		"a leader that has cleaned more":  {replica.Compaction{DeletionsRemovedBelow: 10, CleanedBelow: 12}, true},
		"a leader that has removed more":  {replica.Compaction{DeletionsRemovedBelow: 11, CleanedBelow: 7}, true},
		"a leader that has removed fewer": {leader: replica.Compaction{DeletionsRemovedBelow: 7, CleanedBelow: 12}},
	} {
		expect.Equal(t, "whether the log misses deletions of "+name, at.missesDeletions(c.leader), c.misses)
	}
}
