package storage

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func (l *cleanLog) state() CleanState { return testkit.Must(l.CleanState(l.now)) }

func (l *cleanLog) rollEarly() { testkit.Must(l.RollEarly(l.now, 0)) }

func TestCleanState_tells_an_early_roll_from_one_that_a_setting_explains(t *testing.T) {
	const day = 24 * 3600 * 1000
	large := strings.Repeat("v", 1000)
	for name, c := range map[string]struct {
		configure func(*LogConfig)
		// later is the second batch's distance from the first, which is a year old, as in a replay.
		later int64
		want  bool
	}{
		"within the limits": {configure: func(*LogConfig) {}, later: 7 * day, want: true},
		"segment.ms":        {configure: func(*LogConfig) {}, later: 7*day + 1},
		"segment.bytes":     {configure: func(c *LogConfig) { c.SegmentBytes = 2500 }},
		"a full index":      {configure: func(c *LogConfig) { c.IndexIntervalBytes, c.SegmentIndexBytes = 1, 24 }},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := cleanConfig()
			cfg.SegmentMillis = 7 * day
			c.configure(&cfg)
			l := openClean(t, cfg)
			const first = testNow - 365*day
			l.send(send{records: []kv{{"k", large}}, ts: first})
			l.send(send{records: []kv{{"k", large}}, ts: first})
			l.rollEarly()
			l.send(send{records: []kv{{"k", large}}, ts: first + c.later})

			expect.Equal(t, "rolled early", l.state().RolledEarly, c.want)
			l.reopen(true)
			expect.Equal(t, "rolled early, after a restart", l.state().RolledEarly, c.want)
		})
	}
}

func TestCleanState_a_roll_on_request_is_not_early(t *testing.T) {
	l := openClean(t, cleanConfig())
	l.put(kv{"k", "v"})
	testkit.Must(l.RollActive(l.now, 0))
	expect.Equal(t, "rolled early", l.state().RolledEarly, false)
}

func (l *cleanLog) compactExpired() {
	l.t.Helper()
	expect.RequireEqual(l.t, "the clean section has expired records", l.state().HasExpired, true)
	testkit.Must(l.Clean(CleanRequest{NowMillis: l.now, Keys: NewOffsetMap(1<<16, 0.9), OnlyExpired: true}))
}

func TestClean_removes_expired_tombstones_without_touching_the_dirty_section(t *testing.T) {
	for _, restart := range []bool{false, true} {
		l := openWithMaxLag(t, math.MaxInt64)
		l.put(kv{"gone", ""}, kv{"k", "old"})
		l.newSegment()
		l.put(kv{"other", "v"})
		l.compact()
		l.put(kv{"k", "new"})
		l.rollEarly()
		expect.Equal(t, "expired before the horizon", l.state().HasExpired, false)

		l.now += 10
		if restart {
			l.reopen(true)
			l.firstDirty.Store(2) // from the checkpoint file
		}
		l.compactExpired()
		got := linesOf(readStored(t, l.Log, 1<<20))
		expect.Equal(t, "the tombstone is in "+got, strings.Contains(got, "gone"), false)
		expect.Equal(t, "the replaced value is in "+got, strings.Contains(got, "k=old"), true)
		expect.Equal(t, "first dirty offset", l.FirstDirtyOffset(), 2)
		expect.Equal(t, "expired afterwards", l.state().HasExpired, false)
	}
}

func TestClean_removes_the_markers_of_replaced_transactions_without_new_records(t *testing.T) {
	l := openWithMaxLag(t, math.MaxInt64)
	for sequence := range int32(3) {
		l.send(send{records: []kv{{"k", "v"}}, pid: 7, seq: sequence, txn: true})
		l.end(7, batch.ControlCommit)
	}
	l.newSegment()
	l.compact()

	l.compactExpired() // this gives the markers their horizon
	expect.Equal(t, "expired before the horizon", l.state().HasExpired, false)
	l.now += 10
	l.compactExpired()
	expect.Equal(t, "batches with records", len(withRecords(readStored(t, l.Log, 1<<20))), 2)
	expect.Equal(t, "expired afterwards", l.state().HasExpired, false)
}

func TestRollEarly_keeps_large_snapshots_within_a_part_of_the_segments(t *testing.T) {
	const producers, perSegment, segments = 200, 4, 50
	fsys, cfg := testDirFS(t), DefaultLogConfig()
	l := openTest(t, fsys, cfg, OpenOptions{})
	send := func(producer int64) AppendInfo {
		b := batch.NewBuilder().SetProducer(producer, 0, 0).Append(testNow, nil, make([]byte, 4000)).Build()
		defer func() { l.SetHighWatermark(l.LogEndOffset()) }()
		return testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, b))
	}
	for producer := range int64(producers) {
		if send(producer); producer%perSegment == perSegment-1 {
			testkit.Must(l.RollEarly(testNow, 1))
		}
	}

	older := int64(0)
	for _, offset := range l.producers.snapshots[:len(l.producers.snapshots)-keptSnapshots] {
		older += testkit.Must(fsys.Stat(l.Dir() + "/" + offsetFile(offset, suffixSnapshot))).Size()
	}
	if limit := l.Size() / earlySnapshotDivisor; older == 0 || older > limit {
		t.Errorf("size of the older snapshots: got %d, want 1 to %d", older, limit)
	}

	// Neither a deletion nor a truncation at a segment without a snapshot forgets a producer.
	deleted, _, err := l.DropOldest(testNow, l.LogEndOffset(), segments-9)
	testkit.Check(t, err)
	expect.Equal(t, "deleted segments", deleted, segments-9)
	const kept = producers - 5*perSegment - 1
	testkit.Check(t, l.TruncateTo(kept))
	testkit.Check(t, l.Sync())
	l.Discard()
	l = openTest(t, fsys, cfg, OpenOptions{})
	defer l.Discard()
	for producer := range int64(producers) {
		expect.Equal(t, fmt.Sprintf("the retry of producer %d is a duplicate", producer), send(producer).Duplicate,
			producer < kept)
	}
}

func TestRollEarly_keeps_the_snapshots_of_segments_that_may_be_truncated(t *testing.T) {
	l := openTest(t, testDirFS(t), DefaultLogConfig(), OpenOptions{})
	defer l.Discard()
	for producer := range int64(6) {
		b := batch.NewBuilder().SetProducer(producer, 0, 0).Append(testNow, nil, nil).Build()
		testkit.Must(appendAsLeader(l, testNow, 0, OriginClient, b))
		l.SetHighWatermark(min(producer, 2))
		testkit.Must(l.RollEarly(testNow, 1))
	}
	expect.Equal(t, "snapshots", l.producers.snapshots, []int64{2, 3, 4, 5, 6})
}
