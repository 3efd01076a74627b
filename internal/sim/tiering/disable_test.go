package tiering

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// alter sets configs of the topic, given as NAME=VALUE, and gives the brokers time to act on them.
func (w *world) alter(settings ...string) {
	w.t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: name, Value: &value})
	}
	resp, err := w.admin.AlterTopicConfigs(testkit.Within(w.t, waitTimeout), changes, topic)
	testkit.Check(w.t, err)
	testkit.Check(w.t, resp[0].Err)
	time.Sleep(2 * time.Second)
}

// Broker 2 joins late, so the records that disabling deletes from the store are only on broker 1.
func TestReenabling_with_a_short_replica(t *testing.T) {
	const missing = "records are neither in tiered storage nor in the new leader's log"
	prepare := func(t *testing.T) (*world, []string) {
		w := newWorld(t, 1)
		w.move(1)
		values := w.fill(w.client(), "a", 60)
		w.move(1, 2)
		w.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		w.alter("remote.storage.enable=true", "remote.copy.lag.ms=-1", "remote.copy.lag.bytes=8000")
		return w, values
	}
	t.Run("keeps all records if the leader changes after the copy", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, values := prepare(t)
			w.alter("remote.copy.lag.ms=0")
			w.move(2)
			w.wantRecords(append(values, w.fill(w.client(), "b", 20)...))
			if strings.Contains(w.errors.String(), missing) {
				t.Errorf("a gap is reported: %s", w.errors.String())
			}
		})
	})
	t.Run("reports the gap if the leader changes earlier", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, values := prepare(t)
			from, to := w.info(0).Remote.End, w.replica(2, 0).LocalLogStartOffset()
			w.move(2)
			w.alter("remote.copy.lag.ms=0")
			values = append(values, w.fill(w.client(), "b", 20)...)
			w.move(3)
			if got := w.readAll(0, int64(len(values)), kgo.ReadCommitted()); len(got) != len(values)-int(to-from) {
				t.Errorf("read %d of %d records, with a gap from %d to %d", len(got), len(values), from, to)
			}
			logged, want := w.errors.String(), fmt.Sprintf("first_offset=%d last_offset=%d", from, to-1)
			if strings.Count(logged, missing) != 1 || !strings.Contains(logged, want) {
				t.Errorf("want one report with %s; the errors are: %s", want, logged)
			}
		})
	})
}
