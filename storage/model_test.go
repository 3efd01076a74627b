package storage

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
	"pgregory.net/rapid"
)

// modelLog is the simplest possible implementation of a log.
type modelLog struct {
	batches []batch.Header
	start   int64
	end     int64
	seq     map[int64]int32
}

func (m *modelLog) truncate(offset int64) {
	for i, b := range m.batches {
		if b.LastOffset() >= offset {
			m.batches = m.batches[:i]
			m.end = b.BaseOffset
			break
		}
	}
	m.start = min(m.start, m.end)
	m.seq = map[int64]int32{}
	for _, b := range m.batches {
		if b.HasProducerID() {
			m.seq[b.ProducerID] = b.LastSequence() + 1
		}
	}
}

// A log behaves like its model in any sequence of appends, reads, syncs, truncations, trims and restarts.
func TestModel_LOG_01_03_04_FETCH_01_04_06_13_a_log_behaves_like_a_list_of_batches(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fsys := vfs.NewMem(vfs.MemOptions{TrackSync: true})
		testkit.Check(t, fsys.MkdirAll("/data"))
		testkit.Check(t, fsys.SyncDir("/"))
		cfg := testConfig()
		cfg.SegmentBytes = rapid.IntRange(1000, 5000).Draw(t, "segment.bytes")
		cfg.IndexIntervalBytes = rapid.IntRange(1, 800).Draw(t, "index.interval.bytes")
		cfg.RetentionMillis = -1
		var saved savedOffsets
		open := func(o OpenOptions) *Log {
			o.NowMillis, o.Checkpointer = testNow, &saved
			l, err := OpenLog(fsys, "/data/t-0", testTP, testID, cfg, o)
			testkit.Check(t, err)
			return l
		}
		l := open(OpenOptions{})
		m := modelLog{seq: map[int64]int32{}}

		t.Repeat(map[string]func(*rapid.T){
			"append": func(t *rapid.T) {
				p := produce{n: rapid.IntRange(1, 4).Draw(t, "records"), size: rapid.IntRange(0, 200).Draw(t, "size")}
				if pid := rapid.Int64Range(-1, 2).Draw(t, "producer"); pid >= 0 {
					p.producer, p.pid, p.seq = true, pid, m.seq[pid]
					m.seq[pid] += int32(p.n)
				} else if rapid.Bool().Draw(t, "compressed") {
					p.codec = batch.LZ4
				}
				b := p.batch()
				info, err := appendAsLeader(l, testNow, 0, OriginClient, b)
				expect.RequireNoError(t, "append", err)
				expect.RequireEqual(t, "first offset of the append", info.FirstOffset, m.end)
				expect.RequireEqual(t, "the new batch is a duplicate", info.Duplicate, false)
				h, _ := batch.ParseHeader(b)
				m.batches = append(m.batches, h)
				m.end = info.LastOffset + 1
			},
			"read": func(t *rapid.T) {
				offset := rapid.Int64Range(max(m.start-2, 0), m.end+2).Draw(t, "offset")
				upTo := rapid.Int64Range(offset, m.end+2).Draw(t, "upTo")
				maxBytes := rapid.Int64Range(0, 2000).Draw(t, "maxBytes")
				atLeastOne := rapid.Bool().Draw(t, "atLeastOne")
				r, err := l.Read(offset, upTo, maxBytes, atLeastOne)
				if offset < m.start || offset > m.end {
					expect.RequireErrorIs(t, "read outside the log", err, ErrOffsetOutOfRange)
					return
				}
				testkit.Check(t, err)
				var raw []byte
				for _, c := range r.Chunks {
					raw = append(raw, c.Bytes...)
				}
				r.Release()

				var want []batch.Header
				size := int64(0)
				for _, b := range m.batches {
					if b.LastOffset() < offset {
						continue
					}
					if b.LastOffset() >= upTo || size+int64(b.Size()) > maxBytes && !(atLeastOne && len(want) == 0) {
						break
					}
					want = append(want, b)
					size += int64(b.Size())
				}

				var got []batch.Header
				for rest := raw; len(rest) > 0; {
					h, err := batch.ParseHeader(rest)
					testkit.Check(t, err)
					got = append(got, h)
					rest = rest[h.Size():]
				}
				// A read ends with its segment, so it may return less than the model, but not nothing if there is something to
				// read.
				wantBatches(t, "batches of the read", got, want[:min(max(len(got), 1), len(want))])

				next := offset
				if len(got) > 0 {
					next = got[len(got)-1].NextOffset()
				}
				follows := m.end // the last offset of the next batch
				for _, b := range m.batches {
					if b.LastOffset() >= next {
						follows = b.LastOffset()
						break
					}
				}
				if r.Next < next || r.Next > follows {
					t.Fatalf("next offset of the read: got %d, want %d to %d", r.Next, next, follows)
				}
			},
			"sync": func(t *rapid.T) {
				testkit.Check(t, l.Sync())
				saved.recoveryPoint = l.DurableEndOffset()
				expect.RequireEqual(t, "durable end offset after a sync", saved.recoveryPoint, m.end)
			},
			"truncate": func(t *rapid.T) {
				offset := rapid.Int64Range(m.start, m.end+1).Draw(t, "offset")
				testkit.Check(t, l.TruncateTo(offset))
				start, end := m.start, m.end
				if m.truncate(offset); m.end <= start && offset < end { // nothing is left
					m.batches, m.start, m.end = nil, start, start
				}
			},
			"trim": func(t *rapid.T) {
				m.start = max(m.start, rapid.Int64Range(m.start, m.end).Draw(t, "offset"))
				testkit.Check(t, l.AdvanceLogStart(m.start))
			},
			"retain": func(t *rapid.T) {
				if _, err := l.ApplyRetention(testNow, m.end); err != nil {
					t.Fatal(err)
				}
			},
			"stop cleanly": func(t *rapid.T) {
				testkit.Check(t, l.Close(testNow))
				saved.recoveryPoint = m.end
				l = open(OpenOptions{CleanShutdown: true, RecoveryPoint: saved.recoveryPoint, LogStart: saved.logStart})
			},
			"kill": func(t *rapid.T) { l = open(OpenOptions{RecoveryPoint: saved.recoveryPoint, LogStart: saved.logStart}) },
			"lose power": func(t *rapid.T) {
				fsys = fsys.Crash(vfs.CrashOptions{Unsynced: vfs.Survival(rapid.IntRange(0, 3).Draw(t, "survival")),
					Tear: rapid.Bool().Draw(t, "tear"),
					Seed: rapid.Uint64().Draw(t, "seed")})
				l = open(OpenOptions{RecoveryPoint: saved.recoveryPoint, LogStart: saved.logStart})
				if l.LogEndOffset() < saved.recoveryPoint {
					t.Fatalf("log end offset after a power failure: got %d, want at least the synced offset %d", l.LogEndOffset(),
						saved.recoveryPoint)
				}
				m.start = max(m.start, saved.logStart)
				m.truncate(l.LogEndOffset())
				if l.LogEndOffset() > m.end { // the log start was durable, but the records before it weren't
					m.batches, m.end, m.start = nil, l.LogEndOffset(), l.LogStartOffset()
				}
				m.start = l.LogStartOffset()
			},
			"": func(t *rapid.T) {
				wantOffsets(t, "compared with the model", l, m.start, m.end)
			},
		})
	})
}
