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

func TestTieredReplica_that_lost_uncopied_segments_is_repaired_before_it_is_the_last(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--tiered-storage", t.TempDir()}})
	keys := fill(t, c.Addrs(), "t", 3, "remote.storage.enable=true", "remote.log.copy.disable=true", "retention.ms=-1")
	bad, want := c.Nodes[0], logBytes(t, c.Nodes[0])
	loseStart := func() {
		removeSegment(t, segment(t, bad, "t-0", 0))
		testkit.Check(t, os.Remove(filepath.Join(bad.Dir, "t-0", "segment-manifest.tmp")))
	}
	bad.Stop()
	loseStart()
	proc.StartTogether(t, bad)
	testkit.Eventually(t, timeout, func() error {
		if got := logBytes(t, bad); got != want {
			return fmt.Errorf("the replica has %d of %d bytes", got, want)
		}
		return nil
	})
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))

	killAll(c)
	loseStart()
	proc.StartTogether(t, c.Nodes...)
	admin := kadm.NewClient(client(t, c.Addrs()))
	testkit.Must(admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {1}}}))
	testkit.Await(t, timeout, "the removal of the others", func() bool {
		return logBytes(t, c.Nodes[1])+logBytes(t, c.Nodes[2]) == 0
	})
	wantRecords(t, c.Addrs(), "t", keys)
}
