package brokers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestCompaction_mistake_allows_only_what_has_expired_or_is_superseded(t *testing.T) {
	const abort, commit = "\x00\x00\x00\x00", "\x00\x00\x00\x01"
	log := []storedRecord{
		{record{offset: 0, key: "a", value: "old"}, noHorizon},
		{record{offset: 1, key: "a", value: "latest"}, noHorizon},
		{record{offset: 2, key: "a", value: "aborted", producer: 7, transactional: true}, noHorizon},
		{record{offset: 3, key: abort, producer: 7, transactional: true, marker: true}, 100},
		{record{offset: 4, key: commit, producer: 8, transactional: true, marker: true}, 101},
		{record{offset: 5, key: "b"}, 100},
		{record{offset: 6, key: "c"}, 101},
		{record{offset: 7, key: "d"}, noHorizon},
		{record{offset: 8, key: "d", value: "open", producer: 7, transactional: true}, noHorizon},
	}
	for name, c := range map[string]struct {
		removed []int64
		allowed bool
	}{
		"a superseded record":             {[]int64{0}, true},
		"an aborted transaction":          {[]int64{2, 3}, true},
		"an expired tombstone":            {[]int64{5}, true},
		"a key's latest committed record": {[]int64{1}, false},
		"a marker whose record remains":   {[]int64{3}, false},
		"a marker before its horizon":     {[]int64{4}, false},
		"a tombstone before its horizon":  {[]int64{6}, false},
		"a tombstone without a horizon":   {[]int64{7}, false},
		"a record of an open transaction": {[]int64{8}, false},
	} {
		isRemoved := func(r storedRecord) bool { return slices.Contains(c.removed, r.offset) }
		run := compaction{before: log, after: slices.DeleteFunc(slices.Clone(log), isRemoved), nowMillis: 100,
			highWatermark: 9}
		expect.Equal(t, "whether compaction may remove "+name, run.mistake() == "", c.allowed)
	}

	for horizon, allowed := range map[int64]bool{109: false, 110: true} {
		run := compaction{before: log, after: slices.Clone(log), nowMillis: 100, retentionMillis: 10}
		run.after[7].horizon = horizon
		expect.Equal(t, fmt.Sprint("whether compaction may set the horizon ", horizon), run.mistake() == "", allowed)
	}
}

func TestCompaction_mistake_excuses_only_the_transaction_of_a_lost_marker(t *testing.T) {
	log := []storedRecord{{record{offset: 5, key: "a", value: "v", producer: 7, transactional: true}, noHorizon}}
	for name, c := range map[string]struct {
		lost    record
		allowed bool
	}{
		"its own":                  {record{offset: 6, producer: 7}, true},
		"an earlier transaction's": {record{offset: 4, producer: 7}, false},
		"another producer's":       {record{offset: 6, producer: 8}, false},
	} {
		run := compaction{before: log, lostMarkers: []record{c.lost}, highWatermark: 9}
		expect.Equal(t, "whether compaction may remove a record if the lost marker is "+name, run.mistake() == "", c.allowed)
	}
}
