package storage

import (
	"math"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

func openWithMaxLag(t *testing.T, millis int64) *cleanLog {
	cfg := cleanConfig()
	cfg.MaxCompactionLagMillis, cfg.DeleteRetentionMillis = millis, 10
	return openClean(t, cfg)
}

// compactIfDue advances the time, does what the cleaner would, and reports whether that was anything.
func (l *cleanLog) compactIfDue(afterMillis int64) bool {
	l.t.Helper()
	l.now += afterMillis
	state, err := l.CleanState(l.now)
	testkit.Check(l.t, err)
	due := state.Due(l.Config().MinCleanableRatio)
	if due {
		l.compact()
	}
	return due
}

func TestClean_a_quiet_log_loses_a_deleted_value_after_max_compaction_lag(t *testing.T) {
	for name, ts := range map[string]int64{"current": testNow, "old": 1, "future": testNow + 60_000, "no": noTimestamp} {
		t.Run("with "+name+" timestamps", func(t *testing.T) {
			l := openWithMaxLag(t, 1000)
			l.send(send{records: []kv{{"k", "secret"}}, ts: ts})
			l.send(send{records: []kv{{"k", ""}}, ts: ts})

			expect.Equal(t, "due within the lag", l.compactIfDue(1000), false)
			expect.Equal(t, "due after the lag", l.compactIfDue(1), true)
			l.want("1-1 horizon 1011 1:k=null")
			expect.Equal(t, "due with an empty active segment", l.compactIfDue(5000), false)
		})
	}
}

func TestClean_a_quiet_log_is_not_rolled_by_default(t *testing.T) {
	l := openWithMaxLag(t, math.MaxInt64)
	l.put(kv{"k", "v"})
	expect.Equal(t, "due after a year", l.compactIfDue(365*24*3600*1000), false)
}

func TestClean_never_empties_the_last_batch(t *testing.T) {
	for name, write := range map[string]func(l *cleanLog){
		"a tombstone":            func(l *cleanLog) { l.put(kv{"k", "secret"}, kv{"k", ""}) },
		"a record without a key": func(l *cleanLog) { l.put(kv{"", "v"}) },
		"a marker":               func(l *cleanLog) { l.end(7, batch.ControlAbort) },
	} {
		t.Run(name, func(t *testing.T) {
			l := openWithMaxLag(t, 1000)
			write(l)
			for range 3 {
				l.firstDirty.Store(0) // as on a new replica
				expect.Equal(t, "due", l.compactIfDue(2000), true)
			}
			expect.Equal(t, "records in the last batch", readStored(t, l.Log, 1<<20)[0].NumRecords, 1)
		})
	}
}
