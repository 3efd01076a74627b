package storage

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

const untimedRetentionMillis = 10_000

// untimedLog returns a log whose only segment has got two records without timestamps, a minute apart.
func untimedLog(t *testing.T) *cleanLog {
	cfg := cleanConfig()
	cfg.Delete, cfg.RetentionMillis = true, untimedRetentionMillis
	l := &cleanLog{t: t, now: testNow}
	fsys := vfs.NewMem(vfs.MemOptions{Now: func() time.Time { return time.UnixMilli(l.now) }})
	testkit.Check(t, fsys.MkdirAll("/data"))
	l.Log = openTest(t, fsys, cfg, OpenOptions{})

	for range 2 {
		l.now += 60_000
		l.send(send{records: []kv{{"k", "v"}}, ts: noTimestamp})
	}
	return l
}

func TestRetention_counts_records_without_timestamps_from_the_last_write(t *testing.T) {
	for name, then := range map[string]func(l *cleanLog){
		"in the active segment": func(*cleanLog) {},
		"after a roll":          (*cleanLog).newSegment,
		"after a restart":       func(l *cleanLog) { l.reopen(true) },
		"after a compaction": func(l *cleanLog) {
			l.newSegment()
			l.compact()
		},
		"after a compaction and a restart": func(l *cleanLog) {
			l.newSegment()
			l.compact()
			l.reopen(true)
		},
		"after a truncation": func(l *cleanLog) { testkit.Check(l.t, l.TruncateTo(1)) },
		"on a follower": func(l *cleanLog) {
			r, err := l.Read(0, 2, 1<<20, true)
			testkit.Check(l.t, err)
			l.Log = openClean(l.t, l.Config()).Log
			_, err = l.AppendAsFollower(l.now-5000, contents(l.t, r))
			testkit.Check(l.t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := untimedLog(t)
			written := l.now
			l.now += 5000
			then(l)

			expect.Equal(t, "due before retention.ms", l.RetentionDue(written+untimedRetentionMillis-1, 2), false)
			expect.Equal(t, "due after retention.ms", l.RetentionDue(written+untimedRetentionMillis, 2), true)
			segments, err := l.SegmentsFrom(0)
			testkit.Check(t, err)
			expect.Equal(t, "the time that tiered storage uses", segments[0].NewestMillis, written)
		})
	}
}

func TestClean_min_compaction_lag_protects_records_without_timestamps(t *testing.T) {
	l := untimedLog(t)
	cfg := l.Config()
	cfg.MinCompactionLagMillis = 1000
	l.SetConfig(cfg)
	l.newSegment()

	l.now += 999
	expect.Equal(t, "offset cleaned to, within the lag", l.compact().CleanedTo, 0)
	l.now++
	expect.Equal(t, "offset cleaned to, after the lag", l.compact().CleanedTo, 2)
}

const monthMillis = 30 * 24 * 3600_000

func TestRetention_keeps_records_without_timestamps_after_a_start_with_the_clock_behind(t *testing.T) {
	for name, then := range map[string]func(l *cleanLog){
		"in the active segment": func(*cleanLog) {},
		"in a closed segment":   (*cleanLog).newSegment,
	} {
		t.Run(name, func(t *testing.T) {
			l := untimedLog(t)
			written := l.now
			then(l)
			l.now -= monthMillis
			l.reopen(true)

			expect.Equal(t, "due before retention.ms", l.RetentionDue(written+untimedRetentionMillis-1, 2), false)
			expect.Equal(t, "due after retention.ms", l.RetentionDue(written+untimedRetentionMillis, 2), true)
		})
	}
}

// A restart also sets back a test clock that was advanced.
func TestRoll_counts_from_the_start_if_a_segment_was_written_in_the_future(t *testing.T) {
	l := untimedLog(t)
	l.now -= monthMillis
	l.reopen(true)
	cfg := l.Config()
	cfg.SegmentMillis = 1000
	l.SetConfig(cfg)

	l.now += 1001
	l.send(send{records: []kv{{"k", "v"}}, ts: noTimestamp})
	expect.Equal(t, "base offset of the new record's segment", l.SegmentBaseOf(2), 2)
}
