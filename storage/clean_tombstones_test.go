package storage

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestClean_COMPACT_04_tombstones_stay_until_their_horizon(t *testing.T) {
	cfg := cleanConfig()
	cfg.DeleteRetentionMillis = 1000
	l := openClean(t, cfg)
	l.put(kv{"a", "1"}, kv{"b", "1"})
	l.put(kv{"a", ""}, kv{"c", "1"})
	l.newSegment()
	l.compact()
	l.want("0-1 1:b=1", "2-3 horizon 1000 2:a=null 3:c=1")
	records := readStored(t, l.Log, 1<<20)[1].records
	expect.Equal(t, "timestamps of the records in the batch with the horizon", []int64{records[0].ts, records[1].ts},
		[]int64{testNow, testNow + 1})

	l.now += 999
	l.put(kv{"x", "1"})
	l.newSegment()
	l.compact()
	l.want("0-1 1:b=1", "2-3 horizon 1000 2:a=null 3:c=1", "4-4 4:x=1")

	l.now++
	l.put(kv{"x", "2"})
	l.newSegment()
	l.compact()
	l.want("0-1 1:b=1", "2-3 horizon 1000 3:c=1", "5-5 5:x=2")

	// A tombstone that is replaced by a later one is removed immediately. The later one has its own delete horizon.
	l.put(kv{"b", ""})
	l.newSegment()
	l.put(kv{"b", ""})
	l.newSegment()
	l.compact()
	l.want("2-3 horizon 1000 3:c=1", "5-5 5:x=2", "7-7 horizon 2000 7:b=null")
}

// A reader that begins at the log start and reaches the end within delete.retention.ms sees the tombstone of every
// deleted key that it has read.
func TestClean_COMPACT_05_a_reader_from_the_beginning_sees_each_final_tombstone(t *testing.T) {
	cfg := cleanConfig()
	cfg.DeleteRetentionMillis = 1000
	l := openClean(t, cfg)
	for i := range 20 {
		l.put(kv{fmt.Sprint("k", i), "1"})
	}
	l.newSegment()

	began, at, seen := l.now, int64(0), map[string]string{}
	for round := 0; at < l.LogEndOffset(); round++ {
		r, err := l.Read(at, l.LogEndOffset(), 1, true)
		testkit.Check(t, err)
		at = r.Next
		for _, b := range parseStored(t, contents(t, r)) {
			for _, rec := range b.records {
				if seen[rec.key] = rec.value; rec.tombstone {
					delete(seen, rec.key)
				}
			}
		}
		if round < 20 {
			l.put(kv{fmt.Sprint("k", round), ""}) // the key that was just read
			l.newSegment()
			l.compact()
		}
		l.now += 20
	}
	if took := l.now - began; took > cfg.DeleteRetentionMillis {
		t.Fatalf("time to read the log: got %d ms, want at most delete.retention.ms, %d", took, cfg.DeleteRetentionMillis)
	}
	expect.RequireEqual(t, "keys whose tombstone the reader has missed", seen, map[string]string{})

	l.now += cfg.DeleteRetentionMillis
	for range 2 {
		l.put(kv{"x", "1"})
		l.newSegment()
		l.compact()
	}
	if got := withRecords(readStored(t, l.Log, 1<<20)); len(got) != 1 {
		t.Fatalf("batches with records after the horizon: got\n%swant only the latest", linesOf(got))
	}
}

func TestClean_COMPACT_04_a_tombstone_that_the_map_did_not_reach_has_no_horizon_yet(t *testing.T) {
	l := openClean(t, cleanConfig())
	var first []kv
	for i := range 20_000 {
		first = append(first, kv{fmt.Sprint("k", i), "v"})
	}
	l.put(first...)
	l.put(kv{"k7", ""})
	l.newSegment()

	r, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1, 0.9)})
	expect.RequireNoError(t, "compaction", err)
	expect.RequireEqual(t, "the offset map is full", r.MapFull, true)
	if r.CleanedTo < 500 || r.CleanedTo >= 20_000 {
		t.Fatalf("end of the compaction: got %d, want an offset in [500, 20000)", r.CleanedTo)
	}

	all := readStored(t, l.Log, 1<<30)
	_, hasHorizon := all[1].DeleteHorizonMillis()
	expect.Equal(t, "the tombstone has a delete horizon", hasHorizon, false)
	expect.Equal(t, "the second batch starts with the tombstone", all[1].records[0].tombstone, true)
	expect.Equal(t, "key of the record that the tombstone deletes", all[0].records[7].key, "k7")
}
