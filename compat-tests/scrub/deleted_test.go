package scrub

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func wantStart(t *testing.T, addrs string, want int64) {
	t.Helper()
	admin := kadm.NewClient(client(t, addrs))
	testkit.Eventually(t, timeout, func() error {
		listed, err := admin.ListStartOffsets(t.Context(), "t")
		if start, _ := listed.Lookup("t", 0); err == nil && start.Offset != want {
			return fmt.Errorf("the log starts at %+v, want %d", start, want)
		}
		return err
	})
}

func moveLogFiles(t *testing.T, from, to string) {
	for _, path := range testkit.Must(filepath.Glob(filepath.Join(from, "*.log"))) {
		testkit.Check(t, os.Rename(path, filepath.Join(to, filepath.Base(path))))
	}
}

func TestDeletedSegments_are_skipped_until_they_are_put_back(t *testing.T) {
	t.Parallel()
	b := proc.Start(t)
	keys := fill(t, b.Addr, "t", 1)
	b.Stop()
	dir, aside := filepath.Join(b.Dir, "t-0"), t.TempDir()
	moveLogFiles(t, dir, aside)
	b.Restart(t)
	testkit.Produce(t, client(t, b.Addr), record("t", 99))
	wantRecords(t, b.Addr, "t", []string{"99"})
	wantStart(t, b.Addr, records)
	testkit.Check(t, run(t, b, false, "status", "lost records in t-0 (offsets 0..11)", "--accept-loss t-0"))

	b.Stop()
	moveLogFiles(t, aside, dir)
	b.Restart(t)
	wantRecords(t, b.Addr, "t", append(keys, "99"))
	testkit.Eventually(t, timeout, func() error { return run(t, b, true, "cluster status") })
}

func TestOldestSegments_that_are_deleted_on_all_brokers_move_the_log_start(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fill(t, c.Addrs(), "t", 3)
	killAll(c)
	for i, b := range c.Nodes {
		for range i + 1 {
			removeSegment(t, segment(t, b, "t-0", 0))
		}
	}
	proc.StartTogether(t, c.Nodes...)
	testkit.Produce(t, client(t, c.Addrs()), record("t", 99))
	wantRecords(t, c.Addrs(), "t", append(keys[2:], "99"))
	wantStart(t, c.Addrs(), 2)
	b := c.Nodes[0]
	testkit.Eventually(t, timeout, func() error { return run(t, b, false, "cluster status", "t-0 (offsets 0..1)") })
	testkit.Eventually(t, timeout, func() error { return run(t, b, true, "cluster scrub --accept-loss t-0") })
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))
	wantStart(t, c.Addrs(), 2)
}

func TestStopOnDataLoss_can_be_turned_off_without_a_restart(t *testing.T) {
	t.Parallel()
	const setting = "kbroker.stop.on.data.loss"
	b := proc.Start(t, "--set", setting+"=true")
	keys := fill(t, b.Addr, "t", 1)
	b.Stop()
	removeSegment(t, segment(t, b, "t-0", 0))
	b.Restart(t)
	testkit.Eventually(t, timeout, func() error { return run(t, b, false, "status", "t-0 is damaged", "no other copy") })
	admin := kadm.NewClient(client(t, b.Addr))
	testkit.Must(admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: setting, Value: new("false")}}))
	wantRecords(t, b.Addr, "t", keys[2:])
}
