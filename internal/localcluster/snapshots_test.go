package localcluster_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/reset"
	"github.com/kbroker/kbroker/internal/reset/statefile"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/twmb/franz-go/pkg/kgo"
)

// If the restored state fails to start, all brokers roll back to their previous state, and clients keep working.
func TestCluster_Restore_rolls_back(t *testing.T) {
	for _, n := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, localcluster.Spec{Brokers: n, InProcess: true})
			cl := client(t, c)
			want := ""
			for round := range 3 {
				file, err := c.Snapshot(t.Context())
				testkit.Check(t, err)
				brokers, err := statefile.Decode(file)
				testkit.Check(t, err)
				last := &brokers[n-1]
				last.Files = append(last.Files, dirs.StoredFile{Name: "nonsense/file"})
				if file, err = statefile.Encode(brokers, "1.0"); err != nil {
					t.Fatal(err)
				}
				testkit.Produce(t, cl, kgo.StringRecord(fmt.Sprint(round)))
				want = strings.TrimSpace(fmt.Sprint(want, " ", round))
				began := time.Now()
				err = c.Reset(t.Context(), control.Replacement{Snapshot: file})
				if err == nil || !strings.Contains(err.Error(), "nonsense") {
					t.Errorf("%d brokers: %v", n, err)
				}
				if took := time.Since(began); took > time.Second { // on synctest's clock
					t.Errorf("%d brokers went back after %v", n, took)
				}
				if got := consume(t, client(t, c), round+1); got != want {
					t.Errorf("%d brokers have %q, want %q", n, got, want)
				}
			}
		})
	}
}

// A snapshot would be missing the data of an unreachable broker.
func TestCluster_Snapshot_needs_all_brokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, localcluster.Spec{Brokers: 3, InProcess: true})
		for says, change := range map[string]func(int) error{"Start it first": c.Kill, "Resume": c.Pause} {
			testkit.Check(t, change(2))
			_, err := c.Snapshot(t.Context())
			expect.ErrorContains(t, "a snapshot while a broker isn't running", err, says)
			testkit.Check(t, c.Reset(t.Context(), control.Replacement{}))
		}
	})
}

// A broker that can neither start its new state nor roll back shuts down and reports the reason.
func TestReset_stops_a_broker_that_cannot_roll_back(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := localcluster.Start(t.Context(), localcluster.Spec{InProcess: true})
		testkit.Check(t, err)
		broken := errors.New("broken")
		b := c.Broker(1)
		cluster := reset.Cluster{Running: []reset.Broker{b.Resettable()}, Reconnect: func() error { return broken }}
		expect.ErrorIs(t, "Reset", cluster.Reset(t.Context(), control.Replacement{}), broken)
		<-b.Failed()
		expect.ErrorIs(t, "Close after the failed reset", c.Close(), broken)
	})
}
