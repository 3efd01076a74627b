package storage

import (
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
	"pgregory.net/rapid"
)

// written is one batch as it was appended. The model knows nothing else of the log's contents.
type written struct {
	base, last int64
	pid        int64 // -1: none
	txn        bool
	control    bool
	abort      bool
	records    []storedRecord
	// goneAtCut is set if the batch had already been removed when the log was cut. The loss of its marker then opens no
	// transaction at its offset.
	goneAtCut bool
}

// cleanModel runs random operations on a log and computes, after each cleaning, which records have to be left. It
// does that in the simplest way, by comparing each record with all others, without offset maps, transaction indexes
// or groups of segments.
type cleanModel struct {
	t       *rapid.T
	fs      *vfs.Mem
	m       DataDirs
	l       *Log
	cfg     LogConfig
	now     int64
	count   int
	history []written
	start   int64
	// stableEnd is the last stable offset during a cleaning. The batch that ends there keeps its last record.
	stableEnd int64
}

func (m *cleanModel) open() {
	var err error
	m.m, err = OpenDataDirs(DataDirsConfig{FS: m.fs, Dirs: []string{"/data"},
		LateFolders: true, NowMillis: func() int64 { return m.now }})
	if err == nil {
		m.l, err = m.m.Open(testTP, testID, m.cfg)
	}
	testkit.Check(m.t, err)
	m.l.SetHighWatermark(m.l.LogEndOffset())
}

// raw reads all batches of all segments.
func (m *cleanModel) raw() (segments [][]stored, bases []int64) {
	v := m.l.segments.current()
	for i, s := range v.segments {
		var b []byte
		if err := v.walkSegment(i, s.base, func(w *walker) error {
			one, err := w.batch()
			b = append(b, one...)
			return err
		}); err != nil {
			m.t.Fatal(err)
		}
		segments, bases = append(segments, parseStored(m.t, b)), append(bases, s.base)
	}
	return segments, bases
}

func flat(segments [][]stored) []stored { return slices.Concat(segments...) }

// producerSeq returns a producer's next sequence, and whether it has an open transaction.
func (m *cleanModel) producerSeq(pid int64) (seq int32, open bool) {
	for _, p := range m.l.Producers() {
		if p.ProducerID == pid {
			return p.LastSequence + 1, p.CurrentTxnStartOffset >= 0
		}
	}
	return 0, false
}

func (m *cleanModel) write(t *rapid.T) {
	s := send{ts: m.now, codec: rapid.SampledFrom([]batch.Codec{batch.None, batch.None, batch.None, batch.Gzip,
		batch.Snappy, batch.LZ4, batch.Zstd}).Draw(t, "codec")}
	switch rapid.IntRange(0, 5).Draw(t, "who") {
	case 0:
		s.pid = rapid.Int64Range(1, 2).Draw(t, "pid")
	case 1, 2:
		s.pid, s.txn = rapid.Int64Range(11, 13).Draw(t, "pid"), true
	}
	if s.pid > 0 {
		s.seq, _ = m.producerSeq(s.pid)
	}
	cfg := m.cfg
	for range rapid.IntRange(1, 4).Draw(t, "records") {
		m.count++
		r := kv{fmt.Sprint("k", rapid.IntRange(0, 5).Draw(t, "key")), fmt.Sprint("v", m.count)}
		switch rapid.IntRange(0, 9).Draw(t, "kind") {
		case 0, 1, 2:
			r.value = ""
		case 3:
			r.key, cfg.Compact = "", false
		}
		s.records = append(s.records, r)
	}
	m.l.SetConfig(cfg)
	info, err := appendAsLeader(m.l, m.now, 0, OriginClient, s.batch())
	m.l.SetConfig(m.cfg)
	expect.RequireNoError(t, "append", err)
	expect.RequireEqual(t, "the new batch is a duplicate", info.Duplicate, false)
	w := written{base: info.FirstOffset, last: info.LastOffset, pid: s.pid, txn: s.txn}
	if s.pid == 0 {
		w.pid = -1
	}
	for i, r := range s.records {
		at := info.FirstOffset + int64(i)
		w.records = append(w.records, storedRecord{at, m.now + int64(i), r.key, r.value, r.value == ""})
	}
	m.history = append(m.history, w)
}

func (m *cleanModel) end(t *rapid.T) {
	pid := rapid.Int64Range(11, 13).Draw(t, "pid")
	if _, open := m.producerSeq(pid); !open {
		return
	}
	kind := batch.ControlType(rapid.IntRange(0, 1).Draw(t, "commit"))
	info, err := appendAsLeader(m.l, m.now, 0, OriginCoordinator, batch.EndTxnMarker(m.now, pid, 0, kind, 0))
	testkit.Check(t, err)
	m.history = append(m.history, written{base: info.FirstOffset, last: info.LastOffset, pid: pid, txn: true,
		control: true, abort: kind == batch.ControlAbort})
}

// aborted returns the base offsets of the batches of aborted transactions, and the first offset of the earliest open
// transaction, or the log end offset if none is open.
func (m *cleanModel) aborted() (aborted map[int64]bool, open int64) {
	aborted, open = map[int64]bool{}, m.l.LogEndOffset()
	of := map[int64][]int64{}
	for _, w := range m.history {
		switch {
		case w.control:
			for _, base := range of[w.pid] {
				aborted[base] = w.abort
			}
			delete(of, w.pid)
		case w.txn && !w.goneAtCut:
			of[w.pid] = append(of[w.pid], w.base)
		}
	}
	for _, bases := range of {
		for _, base := range bases {
			if base >= m.start { // transactions below the log start don't count any more
				open = min(open, base)
			}
		}
	}
	return aborted, open
}

// tinyMap returns a map with capacity for exactly the given number of keys.
func tinyMap(keys int) *OffsetMap {
	return &OffsetMap{seedLow: maphash.MakeSeed(), seedHigh: maphash.MakeSeed(), minSlots: keys + 2, maxSlots: keys + 2,
		loadFactor: 0.9, max: keys}
}

func (m *cleanModel) clean(t *rapid.T) {
	before, bases := m.raw()
	state, err := m.l.CleanState(m.now)
	testkit.Check(t, err)
	aborted, open := m.aborted()
	m.stableEnd = m.l.lastStable(m.l.segments.current())
	active := bases[len(bases)-1]
	if limit := max(state.FirstDirty, min(open, m.l.HighWatermark(), active)); state.FirstUncleanable > limit {
		t.Fatalf("first uncleanable offset: got %d, want at most %d (first dirty %d, open transaction %d, "+
			"high watermark %d, active segment %d)", state.FirstUncleanable, limit, state.FirstDirty, open, m.l.HighWatermark(),
			active)
	}

	r, err := m.l.Clean(CleanRequest{NowMillis: m.now,
		Keys: tinyMap(rapid.SampledFrom([]int{1, 2, 4, 100}).Draw(t, "keys")), BufferBytes: 1})
	testkit.Check(t, err)
	from, to := r.FirstDirty, r.CleanedTo
	expect.RequireEqual(t, "offset at which the compaction started", from, state.FirstDirty)
	if to > state.FirstUncleanable {
		t.Fatalf("end of the compaction: got %d, want at most the first uncleanable offset %d", to, state.FirstUncleanable)
	}
	if to <= from && state.FirstUncleanable > from {
		t.Fatalf("end of the compaction: got %d, want progress in [%d, %d)", to, from, state.FirstUncleanable)
	}

	lasts := m.l.lastBatches()
	got, _ := m.raw()
	m.compare(t, m.predict(before, bases, aborted, from, to), flat(before), got, lasts)
}

// predict returns, as lines, the batches with records that have to be left after the dirty part [from, to) was
// cleaned.
func (m *cleanModel) predict(before [][]stored, bases []int64, aborted map[int64]bool, from, to int64) []string {
	latest := map[string]int64{}
	for _, s := range flat(before) {
		for _, r := range s.records {
			if r.key != "" && !aborted[s.BaseOffset] && r.offset >= from && r.offset < to {
				latest[r.key] = r.offset
			}
		}
	}
	abortedSeen, committedSeen := map[int64]bool{}, map[int64]bool{}
	var left []stored
	for i, segment := range before {
		untouched := to <= from || bases[i] >= to || i < len(bases)-1 && bases[i+1] <= m.start
		for _, s := range segment {
			if !untouched {
				s = m.leftOf(s, latest, aborted, to, abortedSeen, committedSeen)
			}
			if s.NumRecords > 0 {
				left = append(left, s)
			}
		}
	}
	return strings.Split(linesOf(left), "\n")
}

func (m *cleanModel) leftOf(s stored, latest map[string]int64, aborted map[int64]bool, to int64, abortedSeen,
	committedSeen map[int64]bool) stored {
	horizon, stamped := s.DeleteHorizonMillis()
	endsLog := s.NextOffset() == m.stableEnd
	expired := stamped && horizon <= m.now && !endsLog
	stamp := false
	switch {
	case s.IsControl():
		useless := s.marker == nil
		if s.marker != nil {
			seen := committedSeen
			if s.marker.abort {
				seen = abortedSeen
			}
			useless = !seen[s.ProducerID]
			delete(seen, s.ProducerID)
		}
		if useless && expired {
			s.NumRecords = 0
		}
		stamp = useless && !stamped
	case aborted[s.BaseOffset]:
		abortedSeen[s.ProducerID] = true
		s.NumRecords = 0
	default:
		if s.IsTransactional() {
			committedSeen[s.ProducerID] = true
		}
		var kept []storedRecord
		for _, r := range s.records {
			switch {
			case r.offset >= to, r.key == "" && endsLog && r.offset == s.LastOffset():
			case r.key == "", latest[r.key] > r.offset, r.tombstone && expired:
				continue
			case r.tombstone && !stamped:
				stamp = true
			}
			kept = append(kept, r)
		}
		s.records, s.NumRecords = kept, int32(len(kept))
	}
	if stamp {
		s.Attributes |= 1 << 6
		s.BaseTimestamp = m.now + m.cfg.DeleteRetentionMillis
	}
	return s
}

// batchIdentity is what compaction must not change in a batch.
type batchIdentity struct {
	lastOffset, producerID    int64
	producerEpoch             int16
	baseSequence, leaderEpoch int32
	transactional             bool
}

func (s stored) identity() batchIdentity {
	return batchIdentity{lastOffset: s.LastOffset(), producerID: s.ProducerID, producerEpoch: s.ProducerEpoch,
		baseSequence: s.BaseSequence, leaderEpoch: s.LeaderEpoch, transactional: s.IsTransactional()}
}

func (m *cleanModel) compare(t *rapid.T, want []string, before []stored, got [][]stored, lasts map[int64]lastBatch) {
	if !expect.Equal(t, "batches with records after the compaction", linesOf(withRecords(flat(got))),
		strings.Join(want, "\n")) {
		t.Fatalf("the batches before it:\n%s", linesOf(before))
	}

	was, wasThere := map[int64]stored{}, map[int64]bool{}
	for _, s := range before {
		was[s.BaseOffset], wasThere[s.LastOffset()] = s, true
	}
	sent := map[int64]storedRecord{}
	for _, w := range m.history {
		for _, r := range w.records {
			sent[r.offset] = r
		}
	}

	lastCommitted := m.lastAfterTruncation()
	there := map[int64]bool{}
	for _, segment := range got {
		for i, s := range segment {
			there[s.LastOffset()] = true
			w := was[s.BaseOffset]
			expect.RequireEqual(t, fmt.Sprintf("compacted batch at offset %d", s.BaseOffset), s.identity(), w.identity())
			for _, r := range s.records {
				if sent[r.offset] != r {
					t.Fatalf("record at offset %d: got %+v, want %+v", r.offset, r, sent[r.offset])
				}
			}
			l, active := lasts[s.ProducerID]
			emptied := s.NumRecords == 0 && w.NumRecords > 0
			endsSegment := i == len(segment)-1
			keepsProducer := active && (l.offset < 0 || l.offset == s.LastOffset())
			_, mayBecomeLast := lastCommitted[s.LastOffset()]
			if emptied && !endsSegment && !keepsProducer && !mayBecomeLast {
				t.Fatalf("got the emptied batch %v, want it removed: neither its segment nor its producer needs it", s)
			}
		}
	}

	for pid, l := range lasts {
		// A truncation may have made an earlier batch the producer's last one. That batch may have been removed
		// before, when there was a later one.
		if wasThere[l.offset] && !there[l.offset] {
			t.Fatalf("the last batch of producer %d, at offset %d, is gone, want it kept", pid, l.offset)
		}
	}
	for offset, uncommitted := range lastCommitted {
		// The log remembers only a producer's last dedupWindow batches.
		if uncommitted <= dedupWindow && wasThere[offset] && !there[offset] {
			t.Fatalf("a producer's last committed batch, at offset %d, is gone, want it kept while %d later ones "+
				"can be truncated", offset, uncommitted)
		}
	}
}

// lastAfterTruncation returns the last offsets of the batches that a truncation to the high watermark would make their
// producers' last ones, each with the number of batches that its producer would lose.
func (m *cleanModel) lastAfterTruncation() map[int64]int {
	committed, offsets := map[int64]int64{}, map[int64]int{}
	for _, w := range m.history {
		switch last, ok := committed[w.pid]; {
		case w.pid < 0 || w.control:
		case w.last < m.l.HighWatermark():
			committed[w.pid] = w.last
		case ok:
			offsets[last]++
		}
	}
	return offsets
}

func (m *cleanModel) deleteRecords(t *rapid.T) {
	end := m.l.LogEndOffset()
	at := min(m.start+rapid.Int64Range(0, 8).Draw(t, "by"), end)
	testkit.Check(t, m.l.AdvanceLogStart(at))
	m.start = max(m.start, at)
	if rapid.Bool().Draw(t, "retain") {
		if _, err := m.l.ApplyRetention(m.now, m.l.HighWatermark()); err != nil {
			t.Fatal(err)
		}
	}
}

func (m *cleanModel) truncate(t *rapid.T) {
	at := max(m.start, m.l.LogEndOffset()-rapid.Int64Range(0, 6).Draw(t, "by"))
	testkit.Check(t, m.l.TruncateTo(at))
	m.cutHistory()
	m.l.SetHighWatermark(m.l.LogEndOffset())
	m.start = m.l.LogStartOffset()
	m.forgetAll()
}

// forgetAll clears the history if the log was reset: it has no batches left, and no state for transactions that began
// below its log start offset.
func (m *cleanModel) forgetAll() {
	if segments, _ := m.raw(); len(flat(segments)) == 0 && len(m.l.Producers()) == 0 {
		m.history = nil
	}
}

// cutHistory removes the batches after the log's end from the history, and marks those that are gone.
func (m *cleanModel) cutHistory() {
	end := m.l.LogEndOffset()
	for n := len(m.history); n > 0 && m.history[n-1].base >= end; n-- {
		m.history = m.history[:n-1]
	}

	segments, _ := m.raw()
	left := flat(segments)
	for i, w := range m.history {
		m.history[i].goneAtCut = !slices.ContainsFunc(left, func(s stored) bool { return s.BaseOffset == w.base })
	}
}

func (m *cleanModel) restart(t *rapid.T) {
	before, _ := m.raw()
	durable, end := m.l.DurableEndOffset(), m.l.LogEndOffset()
	dirty := m.l.FirstDirtyOffset()
	crash := rapid.Bool().Draw(t, "crash")
	if !crash {
		testkit.Check(t, m.m.Close())
		durable = end
	} else {
		o := vfs.CrashOptions{Unsynced: vfs.KeepPrefix, Seed: rapid.Uint64().Draw(t, "seed")}
		m.fs = m.fs.Crash(o)
	}
	m.open()

	if got := m.l.LogEndOffset(); got < durable {
		t.Fatalf("log end offset after the restart: got %d, want at least the durable end %d", got, durable)
	}
	// The end may only be higher than before if the log was reset to its log start offset.
	if got, limit := m.l.LogEndOffset(), max(end, m.l.LogStartOffset()); got > limit {
		t.Fatalf("log end offset after the restart: got %d, want at most %d", got, limit)
	}
	if got := m.l.LogStartOffset(); got < m.start {
		t.Fatalf("log start offset after the restart: got %d, want at least %d", got, m.start)
	}
	expect.RequireEqual(t, "first dirty offset after the restart", m.l.FirstDirtyOffset(), dirty)

	after, bases := m.raw()
	a, b := flat(after), slices.DeleteFunc(flat(before), func(s stored) bool { return s.LastOffset() < bases[0] })
	expect.RequireEqual(t, "batches after the restart, compared with a prefix of those before", linesOf(a),
		linesOf(b[:min(len(a), len(b))]))

	m.start = m.l.LogStartOffset()
	m.cutHistory()
	if crash && len(a) == 0 && len(m.l.Producers()) == 0 {
		m.history = nil // everything before the log start was lost, too, so the log was reset
	}
}

// reads checks that a read at any offset returns the next existing batches.
func (m *cleanModel) reads(t *rapid.T) {
	segments, _ := m.raw()
	all := flat(segments)
	end := m.l.LogEndOffset()
	for at := m.start; at < end; at++ {
		r, err := m.l.Read(at, end, int64(rapid.IntRange(0, 300).Draw(t, "bytes")), true)
		testkit.Check(t, err)
		i := slices.IndexFunc(all, func(s stored) bool { return s.LastOffset() >= at })
		got := parseStored(t, bytesOf(t, r))
		var want []stored
		if i >= 0 {
			want = all[i:min(i+max(len(got), 1), len(all))]
		}
		expect.RequireEqual(t, fmt.Sprintf("batches of a read at offset %d", at), linesOf(got), linesOf(want))
	}
}

// After random writes, cleanings with small and large maps, deletions, truncations, rolls and restarts, the log has
// the contents that the model predicts.
func TestClean_COMPACT_01_04_06_07_08_09_14_the_log_matches_a_simple_model(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		cfg := cleanConfig()
		cfg.SegmentBytes = rapid.SampledFrom([]int{600, 1500, 1 << 20}).Draw(t, "segment.bytes")
		cfg.DeleteRetentionMillis = 100
		m := &cleanModel{t: t, fs: vfs.NewMem(vfs.MemOptions{TrackSync: true}), cfg: cfg, now: testNow}
		m.open()
		defer func() {
			if err := m.m.Close(); err != nil && !errors.Is(err, ErrClosed) {
				t.Fatalf("closing the data directory: %v", err)
			}
		}()
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch n := rapid.IntRange(0, 31).Draw(t, "step"); {
			case n < 14:
				m.write(t)
			case n < 18:
				m.end(t)
			case n < 21:
				testkit.Check(t, rollNow(m.l, m.now))
			case n < 26:
				m.clean(t)
			case n < 27:
				m.deleteRecords(t)
			case n < 28:
				m.truncate(t)
			case n < 29:
				m.restart(t)
			case n < 30:
				m.reads(t)
			default:
				m.now += 60
			}
			if rapid.IntRange(0, 9).Draw(t, "replicated") > 0 {
				m.l.SetHighWatermark(m.l.LogEndOffset())
			}
		}
	})
}

// bytesOf returns the bytes of a read and releases it.
func bytesOf(t testkit.Failer, r Records) []byte {
	t.Helper()
	defer r.Release()
	var b []byte
	for _, c := range r.Chunks {
		if c.Bytes == nil {
			t.Fatal("chunk of a read: got a file range, want bytes in memory")
		}
		b = append(b, c.Bytes...)
	}
	return b
}
