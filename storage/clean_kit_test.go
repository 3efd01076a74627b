package storage

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

// kv is a record that a test writes; an empty value is a tombstone, an empty key is null.
type kv struct{ key, value string }

// send is a batch that a test writes.
type send struct {
	records []kv
	pid     int64 // 0: none
	epoch   int16
	seq     int32
	txn     bool
	codec   batch.Codec
	ts      int64
}

func (s send) batch() []byte {
	b := batch.NewBuilder()
	if s.pid > 0 {
		b.SetProducer(s.pid, s.epoch, s.seq)
	}
	if s.txn {
		b.SetTransactional()
	}
	if s.codec != batch.None {
		b.SetCodec(s.codec, batch.DefaultLevel)
	}
	if s.ts == 0 {
		s.ts = testNow
	}
	for i, r := range s.records {
		var key, value []byte
		if r.key != "" {
			key = []byte(r.key)
		}
		if r.value != "" {
			value = []byte(r.value)
		}
		b.Append(s.ts+int64(i), key, value, batch.RecordHeader{Key: "h", Value: []byte(r.key)})
	}
	return b.Build()
}

// stored is a batch that was read back.
type stored struct {
	batch.Header
	records []storedRecord
	marker  *marker
}

type storedRecord struct {
	offset, ts int64
	key, value string
	tombstone  bool
}

func (s stored) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d-%d", s.BaseOffset, s.LastOffset())
	if s.HasProducerID() {
		fmt.Fprintf(&b, " pid %d/%d seq %d", s.ProducerID, s.ProducerEpoch, s.BaseSequence)
	}
	if s.IsTransactional() {
		b.WriteString(" txn")
	}
	if at, ok := s.DeleteHorizonMillis(); ok {
		fmt.Fprintf(&b, " horizon %d", at-testNow)
	}
	if s.Codec() != batch.None {
		fmt.Fprintf(&b, " %v", s.Codec())
	}
	switch {
	case s.marker != nil && s.marker.abort:
		b.WriteString(" abort")
	case s.marker != nil:
		b.WriteString(" commit")
	case s.IsControl():
		b.WriteString(" control")
	case s.NumRecords == 0:
		b.WriteString(" empty")
	}
	for _, r := range s.records {
		if r.tombstone {
			fmt.Fprintf(&b, " %d:%s=null", r.offset, r.key)
		} else {
			fmt.Fprintf(&b, " %d:%s=%s", r.offset, r.key, r.value)
		}
	}
	return b.String()
}

// parseStored decodes batches and verifies their checksums.
func parseStored(t testkit.Failer, b []byte) []stored {
	t.Helper()
	var all []stored
	for len(b) > 0 {
		one, rest, ok, err := batch.Split(b)
		if err != nil || !ok {
			t.Fatalf("batch %d: got the error %v (complete: %t), want a whole batch", len(all), err, ok)
		}
		b = rest
		h, err := batch.ParseHeader(one)
		testkit.Check(t, err)
		if !batch.ValidCRC(one) {
			t.Fatalf("checksum of %v: got a wrong one, want a valid one", h)
		}
		s := stored{Header: h}
		if m, ok := parseMarker(one); ok && h.IsControl() {
			s.marker = &m
		}
		last := int32(-1)
		err = batch.EachRecord(one, 1<<26, func(_ int, r batch.Record) error {
			if r.OffsetDelta <= last || r.OffsetDelta > h.LastOffsetDelta {
				return fmt.Errorf("offset delta: got %d, want %d to %d", r.OffsetDelta, last+1, h.LastOffsetDelta)
			}
			last = r.OffsetDelta
			if h.IsControl() {
				return nil
			}
			if len(r.Headers) != 1 || r.Headers[0].Key != "h" || string(r.Headers[0].Value) != string(r.Key) {
				return fmt.Errorf("headers of key %q: got %v, want one header h with the key as its value", r.Key, r.Headers)
			}
			s.records = append(s.records, storedRecord{h.BaseOffset + int64(r.OffsetDelta), h.Timestamp(r), string(r.Key),
				string(r.Value), r.Value == nil})
			return nil
		})
		if err != nil {
			t.Fatalf("records of %v: %v", h, err)
		}
		all = append(all, s)
	}
	return all
}

// readStored reads the whole log from its log start offset on, as a client would.
func readStored(t testing.TB, l *Log, maxBytes int64) []stored {
	t.Helper()
	var all []stored
	for at := l.LogStartOffset(); at < l.LogEndOffset(); {
		r, err := l.Read(at, l.LogEndOffset(), maxBytes, true)
		if err != nil {
			t.Fatalf("reading at offset %d: %v", at, err)
		}
		if r.Bytes == 0 {
			r.Release()
			break // the last records were removed
		}
		got := parseStored(t, contents(t, r))
		if r.Next <= at {
			t.Fatalf("next offset of a read at %d: got %d, want a higher one", at, r.Next)
		}
		if got[0].LastOffset() < at {
			t.Fatalf("first batch of a read at %d: got %v, want one that ends at that offset or later", at, got[0])
		}
		at = r.Next
		all = append(all, got...)
	}
	return all
}

func linesOf(all []stored) string {
	var b strings.Builder
	for _, s := range all {
		fmt.Fprintln(&b, s)
	}
	return b.String()
}

// withRecords returns the batches that have records.
func withRecords(all []stored) []stored {
	var some []stored
	for _, s := range all {
		if s.NumRecords > 0 {
			some = append(some, s)
		}
	}
	return some
}

// cleanConfig returns the configuration of a compacted topic.
func cleanConfig() LogConfig {
	cfg := testConfig()
	cfg.Delete, cfg.Compact = false, true
	cfg.SegmentBytes = 1 << 20
	cfg.FileDeleteDelayMillis = 0
	return cfg
}

// cleanLog is a log with methods to fill, clean and compare it.
type cleanLog struct {
	t testing.TB
	*Log
	now int64
}

func openClean(t testing.TB, cfg LogConfig) *cleanLog {
	t.Helper()
	return &cleanLog{t: t, Log: openTest(t, testDirFS(t), cfg, OpenOptions{}), now: testNow}
}

func (l *cleanLog) send(s send) AppendInfo {
	l.t.Helper()
	// Records without a key are only accepted while the topic isn't compacted.
	cfg := l.Config()
	was := cfg
	for _, r := range s.records {
		cfg.Compact = cfg.Compact && r.key != ""
	}
	l.SetConfig(cfg)
	info, err := appendAsLeader(l, l.now, 0, OriginClient, s.batch())
	l.SetConfig(was)
	testkit.Check(l.t, err)
	l.SetHighWatermark(l.LogEndOffset())
	return info
}

func (l *cleanLog) put(records ...kv) { l.t.Helper(); l.send(send{records: records}) }

func (l *cleanLog) end(pid int64, kind batch.ControlType) {
	l.t.Helper()
	if _, err := appendAsLeader(l, l.now, 0, OriginCoordinator, batch.EndTxnMarker(l.now, pid, 0, kind, 0)); err != nil {
		l.t.Fatal(err)
	}
	l.SetHighWatermark(l.LogEndOffset())
}

func (l *cleanLog) newSegment() {
	l.t.Helper()
	testkit.Check(l.t, rollNow(l.Log, l.now))
}

func rollNow(l *Log, now int64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.roll(now, l.segments.current().leo)
}

func (l *cleanLog) compact() CleanResult {
	l.t.Helper()
	r, err := l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<20, 0.9)})
	testkit.Check(l.t, err)
	return r
}

// want compares the log's batches, in the format of stored.String, with the given lines.
func (l *cleanLog) want(lines ...string) {
	l.t.Helper()
	want := strings.Join(lines, "\n") + "\n"
	expect.RequireEqual(l.t, "batches in the log", linesOf(readStored(l.t, l.Log, 1<<20)), want)
	expect.RequireEqual(l.t, "batches in the log, read one at a time", linesOf(readStored(l.t, l.Log, 1)), want)
}

// reopen opens the log again, after a clean shutdown or as after a crash.
func (l *cleanLog) reopen(clean bool) {
	l.t.Helper()
	if clean {
		testkit.Check(l.t, l.Close(l.now))
	}
	high := l.HighWatermark()
	l.Log = openTest(l.t, l.fs, l.Config(), OpenOptions{CleanShutdown: clean, RecoveryPoint: l.DurableEndOffset(),
		LogStart:   l.LogStartOffset(),
		FirstDirty: l.FirstDirtyOffset(), NowMillis: l.now})
	l.SetHighWatermark(high)
}

func dirOf(t testing.TB, fsys vfs.FS, dir string) []string {
	t.Helper()
	entries, err := fsys.ReadDir(dir)
	testkit.Check(t, err)
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

var errBoom = errors.New("boom")
