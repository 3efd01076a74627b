package storage

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

func openWithLargeSegments(t *testing.T, indexInterval int) *cleanLog {
	cfg := DefaultLogConfig()
	cfg.IndexIntervalBytes = indexInterval
	return openClean(t, cfg)
}

func (l *cleanLog) snapshotNow() {
	testkit.Check(l.t, l.Sync())
	testkit.Check(l.t, l.Snapshot())
}

// sendRandom appends a batch with a timestamp that is missing or out of order. Producer 3 is transactional.
func (l *cleanLog) sendRandom(random *rand.Rand, timed bool) {
	s := send{pid: random.Int64N(4), ts: noTimestamp, records: []kv{{"k", strings.Repeat("v", random.IntN(200))}}}
	s.txn = s.pid == 3
	if timed && random.IntN(10) > 0 {
		s.ts = testNow + l.LogEndOffset() - random.Int64N(100)
		s.records = slices.Repeat(s.records, 1+random.IntN(3))
	}
	for _, p := range l.Producers() {
		if p.ProducerID == s.pid {
			s.seq = p.LastSequence + 1
		}
	}
	l.send(s)
	if timed && s.txn && random.IntN(3) == 0 {
		l.end(s.pid, batch.ControlType(random.IntN(2)))
	}
}

// wantStateOfFullScan compares the active segment's indexes and the producers with what all batches imply. A restart
// adds the largest timestamp to the time index, so the entries in sealed may be there too.
func (l *cleanLog) wantStateOfFullScan(sealed []timeEntry) {
	v := l.segments.current()
	s := v.active()
	h := testkit.Must(s.acquire())
	defer h.unref()
	want := s.newIndexBuilder()
	expect.Equal(l.t, "log end offset", v.leo, testkit.Must(s.indexFrom(h, 0, &want)))

	offsets, times, err := s.readIndexes(v.size)
	testkit.Check(l.t, err)
	times = slices.DeleteFunc(times,
		func(e timeEntry) bool { return slices.Contains(sealed, e) && !slices.Contains(want.times, e) })
	expect.Equal(l.t, "offset index", fmt.Sprint(offsets), fmt.Sprint(want.offsets))
	expect.Equal(l.t, "time index", fmt.Sprint(times), fmt.Sprint(want.times))
	expect.Equal(l.t, "bytes since the last entry", s.sinceIndex, want.sinceIndex)
	largest := testkit.Must(v.maxTimeEntry(len(v.segments) - 1))
	expect.Equal(l.t, "largest timestamp", fmt.Sprint(largest), fmt.Sprint(want.maxTime))

	replayed := &producerState{tp: l.tp, maxProducers: defaultMaxProducers, expiryMillis: defaultProducerExpiryMillis}
	replayed.reset(0)
	testkit.Check(l.t, replayInto(l.Log, replayed, v, l.now, func(*segment, AbortedTxn) {}))
	expect.Equal(l.t, "producers", l.Producers(), replayed.list())
}

func TestTruncateTo_leaves_the_state_of_a_full_scan(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			l := openWithLargeSegments(t, random.IntN(600))
			l.put(kv{"first", "v"})
			var sealed []timeEntry
			for range 6 {
				for range 1 + random.IntN(3*maxIndexTail) {
					l.sendRandom(random, seed%4 > 0)
				}
				switch event := random.IntN(6); event {
				case 0:
					l.newSegment()
				case 1:
					l.snapshotNow()
				case 2, 3:
					sealed = append(sealed, *l.segments.current().active().maxTime.Load())
					l.snapshotNow()
					l.reopen(event == 2)
				}
				for range random.IntN(50) {
					l.sendRandom(random, seed%4 > 0)
				}

				testkit.Check(t, l.TruncateTo(max(l.LogEndOffset()-1-random.Int64N(100), 1)))
				l.wantStateOfFullScan(sealed)
			}
		})
	}
}

func TestTruncateTo_reads_a_whole_segment_only_if_it_must_and_reports_its_progress(t *testing.T) {
	shorten := func(suffix string) func(*segment) {
		return func(s *segment) { testkit.Check(t, vfs.WriteFile(s.log.fs, s.path(suffix), nil, false)) }
	}
	for _, c := range []struct {
		name      string
		timestamp int64
		change    func(*segment)
		whole     bool
	}{
		{"intact", testNow, func(*segment) {}, false},
		{"without timestamps", noTimestamp, func(*segment) {}, false},
		{"closed", testNow, func(s *segment) { testkit.Check(t, rollNow(s.log, testNow)) }, false},
		{"suspect", testNow, (*segment).markSuspect, true},
		{"offset index emptied", testNow, shorten(suffixIndex), true},
		{"time index emptied", testNow, shorten(suffixTimes), true},
		{"no snapshot", testNow, func(s *segment) { s.log.producers.snapshots = nil }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			const batches = 2000
			l := openWithLargeSegments(t, 4096)
			for i := range int32(batches) {
				if i == batches-10 {
					l.snapshotNow()
				}
				l.send(send{pid: 1, seq: i, ts: c.timestamp, records: []kv{{"k", strings.Repeat("v", 2000)}}})
			}
			c.change(l.segments.current().active())
			var read, unreported, mostUnreported int64
			l.fs.(*vfs.Mem).SetFault(func(op vfs.Op) error {
				if op.Kind == vfs.OpRead {
					read += op.Len
					unreported += op.Len
					mostUnreported = max(mostUnreported, unreported)
				}
				return nil
			})

			testkit.Check(t, l.TruncateWithProgress(batches-2, func() { unreported = 0 }))
			little := l.Size() / 20
			expect.Equal(t, fmt.Sprintf("%d bytes read are over 5 %%", read), read > little, c.whole)
			if mostUnreported > little {
				t.Errorf("bytes read without a report of progress: got %d, want at most %d", mostUnreported, little)
			}
			l.wantStateOfFullScan(nil)
		})
	}
}
