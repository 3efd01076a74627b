package brokers

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage"
)

func TestCompactedFor_counts_a_marker_beyond_the_reach(t *testing.T) {
	w := &world{committed: map[storage.TopicPartition]map[int64]record{table: {
		1: {offset: 1, producer: 7, transactional: true},
		5: {offset: 5, producer: 7, transactional: true, marker: true},
	}}}
	for name, c := range map[string]struct {
		reach, dropped int64
		want           bool
	}{
		"it has reached a dropped record":     {reach: 7, dropped: 6, want: true},
		"its transaction's marker is dropped": {reach: 3, dropped: 5, want: true},
		"that marker is kept":                 {reach: 3, dropped: 6},
		"it ends before that transaction":     {reach: 1, dropped: 5},
	} {
		expect.Equal(t, "whether a compaction counts if "+name, w.compactedFor(table, c.reach, c.dropped), c.want)
	}
}
