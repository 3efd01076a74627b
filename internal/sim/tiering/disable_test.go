package tiering_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/cluster/tier"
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
	// prepare enables tiering again while no upload can succeed, with a copy lag that would delay the later ones.
	prepare := func(t *testing.T) (*world, []string) {
		w := newWorld(t, 1)
		w.move(1)
		values := w.fill(w.client(), "a", 60)
		w.move(1, 2)
		w.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		w.store.down.Store(true)
		w.alter("remote.storage.enable=true", "remote.copy.lag.ms=-1", "remote.copy.lag.bytes=8000")
		return w, values
	}
	t.Run("a reassignment waits until the records are copied", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, values := prepare(t)
			testkit.Check(t, w.reassign(0, 2))
			time.Sleep(time.Minute)
			if p := w.info(0); len(p.Replicas) != 2 {
				t.Fatalf("the only replica with the oldest records was removed: %+v", p)
			}
			w.store.down.Store(false)
			w.awaitInSync(0, 2)
			w.wantRecords(values)
		})
	})
	t.Run("a leader that lacks records waits for the replica that has them", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w, values := prepare(t)
			testkit.Check(t, w.Stop(1))
			w.store.down.Store(false)
			w.alter("remote.copy.lag.ms=0")
			cl := w.client()
			for i := range 20 {
				values = append(values, fmt.Sprintf("b-%0100d", i))
				testkit.Produce(t, cl, kgo.StringRecord(values[len(values)-1]))
			}
			time.Sleep(5 * time.Second)
			if status, _ := w.node(2).TierStatus(); !errors.Is(status.Err, tier.ErrLeaderLacksRecords) {
				t.Errorf("the new leader reports %v, and has copied up to %d", status.Err, w.info(0).Remote.End)
			}
			testkit.Check(t, w.Start(t.Context(), 1))
			w.move(3)
			w.wantRecords(values)
			w.awaitClean()
		})
	})
}
