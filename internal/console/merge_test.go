package console

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

// logs are partitions in memory. read counts the bytes that scans have seen.
type logs struct {
	records [][]record
	read    atomic.Int64
}

func (l *logs) scan(_ context.Context, id partitionID, s span, each func(*record) error) error {
	all := l.records[id.Partition]
	from, _ := slices.BinarySearchFunc(all, s.start,
		func(r record, offset int64) int { return cmp.Compare(r.offset, offset) })
	for _, r := range all[from:] {
		if r.offset >= s.end {
			break
		}
		if l.read.Add(int64(recordSize(&r))); errors.Is(each(&r), errStopScan) {
			break
		}
	}
	return nil
}

// pages returns the first pages of a search, each from a new merge that continues the previous one.
func (l *logs) pages(t *testing.T, m merge, left []span, deadline time.Time, most int) (rows []*recordRow) {
	for range most {
		m.scan, m.lanes = l.scan, nil
		for n, s := range left {
			m.lanes = append(m.lanes, newLane(partitionID{Partition: int32(n)}, s))
		}
		page, err := m.run(t.Context(), deadline)
		if err != nil || len(page) > m.limit {
			t.Fatalf("%d rows, %v", len(page), err)
		}
		rows = append(rows, page...)
		more := false
		for n, lane := range m.lanes {
			left[n], more = lane.left, more || lane.left.start < lane.left.end
		}
		if !more {
			break
		}
	}
	return rows
}

func everyNth(n int64) func(*record) *recordRow {
	return func(r *record) *recordRow {
		if r.millis%n != 0 {
			return nil
		}
		return &recordRow{Partition: r.Partition, Offset: r.offset, Millis: r.millis}
	}
}

func TestMerge_pages_have_each_record_once_in_timestamp_order(t *testing.T) {
	large := make([]byte, 9<<20)
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		l, left := &logs{records: make([][]record, 1+random.IntN(5))}, []span{}
		ends, nth := make([]int64, len(l.records)), int64(1+random.IntN(3)*random.IntN(30))
		var want []int64
		for millis := range int64(random.IntN(600)) {
			n := random.IntN(len(ends))
			if random.IntN(30) == 0 { // what compaction leaves
				ends[n] += random.Int64N(1 << random.IntN(40))
			}
			r := record{partitionID: partitionID{Partition: int32(n)}, offset: ends[n], millis: millis}
			if random.IntN(10) == 0 {
				r.value = large
			}
			l.records[n], ends[n] = append(l.records[n], r), ends[n]+1
			if millis%nth == 0 {
				want = append(want, millis)
			}
		}
		for _, end := range ends {
			left = append(left, span{0, end + random.Int64N(3)})
		}
		m := merge{pick: everyNth(nth), backward: seed%2 == 0, limit: 1 + random.IntN(60)}
		if m.backward {
			slices.Reverse(want)
		}
		deadline := time.Now().Add(time.Hour)
		if seed%3 == 0 {
			deadline = time.Time{}
		}
		var got []int64
		for _, row := range l.pages(t, m, left, deadline, 5000) {
			got = append(got, row.Millis)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: %v, want %v", seed, got, want)
		}
	}
}

func TestMerge_reads_little_more_than_one_page(t *testing.T) {
	for _, size := range []int{100, 20 << 20} {
		for _, backward := range []bool{true, false} {
			l, value := &logs{records: make([][]record, 4)}, make([]byte, size)
			for i := range int64(40_000) {
				l.records[i%4] = append(l.records[i%4], record{offset: i / 4, millis: i, value: value})
			}
			rows := l.pages(t, merge{pick: everyNth(1), backward: backward, limit: pageRows},
				slices.Repeat([]span{{0, 10_000}}, 4), time.Now().Add(time.Hour), 1)
			if read := int(l.read.Load()) / (size + recordOverhead); len(rows) != pageRows || read > 3*pageRows {
				t.Errorf("values of %d bytes, backward %v: %d records read for %d rows", size, backward, read, len(rows))
			}
		}
	}
}
