package cluster

import (
	"crypto/rand"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Broker 1 has all records on its disk too, and is the one that sweeps.
func TestDecommission_copies_only_the_local_tail_of_a_tiered_topic(t *testing.T) {
	t.Parallel()
	const records, recordBytes = 16, 600 << 10 // a segment each
	store := t.TempDir()
	c := start(t, "--tiered-storage", store, "--set", "remote.log.manager.task.interval.ms=100", "--set",
		"log.segment.delete.delay.ms=100")
	cl := client(t, c, kgo.DefaultProduceTopic("t"))
	testkit.CreateTopic(t, cl, "t", 1, 3, "remote.storage.enable=true", "segment.bytes=1048576")
	for range records {
		value := make([]byte, recordBytes)
		_, _ = rand.Read(value)
		testkit.Produce(t, cl, kgo.SliceRecord(value))
	}
	testkit.Eventually(t, patience, func() error {
		listed, err := kadm.NewClient(cl).ListLatestRemoteOffsets(t.Context(), "t")
		if last, _ := listed.Lookup("t", 0); err == nil && last.Offset != records-2 {
			return fmt.Errorf("copied up to %+v", last)
		}
		return err
	})
	added := c.Add(t, "--node-id", "4")
	added.Restart(t)
	awaitWell(t, c)
	clusterCommand(t, c.Nodes[0], true, "Broker 1 is decommissioned", "decommission", "1")
	c.Nodes[0].Kill()

	segments := testkit.Must(filepath.Glob(filepath.Join(added.Dir, "t-0", "*.log")))
	if len(segments) != 1 || filepath.Base(segments[0]) != fmt.Sprintf("%020d.log", records-1) {
		t.Errorf("the new broker has the segments %v", segments)
	}
	rest := &proc.Cluster{Nodes: c.Nodes[1:]}
	if got := readAll(t, rest, "t"); len(got) != records {
		t.Errorf("%d of %d records are left", len(got), records)
	}
	testkit.Must(kadm.NewClient(client(t, rest)).DeleteTopics(t.Context(), "t"))
	testkit.Await(t, patience, "the deletion of the objects", func() bool {
		return len(testkit.Must(filepath.Glob(filepath.Join(store, "*", "*", "*", "*.segment")))) == 0
	})
}
