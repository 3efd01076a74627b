package cluster

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// startReleased starts three brokers of $KBROKER_RELEASED_BIN, which `make upgrade` sets.
func startReleased(t *testing.T) *proc.Cluster {
	t.Helper()
	released := os.Getenv("KBROKER_RELEASED_BIN")
	if released == "" {
		t.Skip("no $KBROKER_RELEASED_BIN")
	}
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: key})
	for _, b := range c.Nodes {
		b.Use(released)
	}
	proc.StartTogether(t, c.Nodes...)
	awaitWell(t, c)
	return c
}

// Older brokers can't read the metadata of a tiered partition.
func TestUpgrade_allows_tiering_only_after_the_last_broker(t *testing.T) {
	t.Parallel()
	c := startReleased(t)
	admin := kadm.NewClient(client(t, c))
	testkit.CreateTopic(t, client(t, c), "t", 3, 3)
	l := startLoad(t, c, "t")
	enable := func() error {
		resp, err := admin.AlterTopicConfigs(testkit.Within(t, patience), []kadm.AlterConfig{
			{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("200")}}, "t")
		if err != nil {
			return err
		}
		return resp[0].Err
	}
	wantRefused := func() {
		t.Helper()
		testkit.Eventually(t, patience, func() error {
			err := enable()
			if err == nil {
				t.Fatal("tiering was enabled while an older broker is registered")
			}
			if errors.Is(err, kerr.InvalidConfig) {
				return nil
			}
			return err
		})
	}
	store := t.TempDir()
	for _, b := range c.Nodes {
		wantRefused()
		stop(t, b)
		wantRefused()
		b.Use(proc.Binary(t))
		b.With("--tiered-storage", store, "--set", "remote.log.manager.task.interval.ms=100")
		b.Restart(t)
		awaitWell(t, c)
	}
	testkit.Eventually(t, patience, enable)
	l.check(t, c)
	testkit.Eventually(t, patience, func() error { // the idle topic becomes wholly remote
		local := testkit.Offsets(t, admin.ListLocalLogStartOffsets, "t")
		if ends := testkit.Offsets(t, admin.ListEndOffsets, "t"); fmt.Sprint(local) != fmt.Sprint(ends) {
			return fmt.Errorf("the local logs start at %v and end at %v", local, ends)
		}
		return nil
	})
	l.check(t, c)

	last := c.Nodes[2]
	stop(t, last)
	last.Drop("--tiered-storage")
	if err := last.Up(); err == nil || !strings.Contains(last.Output(), "--tiered-storage") {
		t.Errorf("a broker without the store: %v\n%s", err, last.Output())
	}
}
