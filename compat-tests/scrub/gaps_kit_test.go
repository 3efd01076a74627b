package scrub

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// wantKeys reads the committed records of topic t with franz-go and, if it is installed, with kcat. The two filter
// aborted transactions and follow a preferred replica with different code. rack may be empty.
func wantKeys(t *testing.T, addrs, rack string, keys ...string) {
	t.Helper()
	wantRecords(t, addrs, "t", keys, kgo.Rack(rack))
	if _, err := exec.LookPath("kcat"); err != nil && !testkit.SoftwareIsRequired() {
		t.Log("kcat is missing, so only franz-go has read the records")
		return
	}
	out, err := exec.CommandContext(testkit.Within(t, timeout), "kcat", "-b", addrs, "-C", "-t", "t", "-e", "-q",
		"-f", "%k ", "-X", "isolation.level=read_committed", "-X", "client.rack="+rack).Output()
	if got := strings.Fields(string(out)); err != nil || !slices.Equal(got, keys) {
		t.Errorf("kcat has read the keys %v and ended with %v, want %v", got, err, keys)
	}
}

// recordsOf returns the records of topic t with the keys from first to last.
func recordsOf(first, last int) (all []*kgo.Record) {
	for i := first; i <= last; i++ {
		all = append(all, record("t", i))
	}
	return all
}

// fillOn creates topic t with these replicas, of which the first leads. It writes n records, and returns their keys.
func fillOn(t *testing.T, c *proc.Cluster, n int, replicas ...int32) (keys []string) {
	cl := client(t, c.Addrs())
	testkit.CreateTopic(t, cl, "t", 1, int16(len(replicas)), smallSegments)
	assign(t, c, replicas...)
	for i, r := range recordsOf(0, n-1) {
		testkit.Produce(t, cl, r)
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

// assign moves topic t to these replicas, and waits until all are in sync and the first leads.
func assign(t *testing.T, c *proc.Cluster, replicas ...int32) {
	t.Helper()
	admin := kadm.NewClient(client(t, c.Addrs()))
	testkit.Must(admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: replicas}}))
	testkit.Eventually(t, timeout, func() error {
		if _, err := admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}}); err != nil {
			return err
		}
		return hasState(t, c.Addrs(), replicas[0], len(replicas))
	})
}

// hasState returns an error unless topic t has this leader, and this number of replicas in sync.
func hasState(t *testing.T, addrs string, leader int32, inSync int) error {
	cl := client(t, addrs) // a new client has no cached metadata
	defer cl.Close()
	topics, err := kadm.NewClient(cl).ListTopics(t.Context(), "t")
	if p := topics["t"].Partitions[0]; err == nil && (p.Leader != leader || len(p.ISR) != inSync) {
		return fmt.Errorf("t-0 has the leader %d and the ISR %v, want leader %d and %d replicas in sync", p.Leader, p.ISR,
			leader, inSync)
	}
	return err
}

func logFiles(b *proc.Broker) []string {
	return testkit.Must(filepath.Glob(filepath.Join(b.Dir, "t-0", "*.log")))
}

func removeFiles(t *testing.T, paths ...string) {
	for _, path := range paths {
		testkit.Check(t, os.Remove(path))
	}
}

// acceptLoss waits until the loss in topic t is reported, and acknowledges it.
func acceptLoss(t *testing.T, b *proc.Broker) {
	t.Helper()
	testkit.Eventually(t, timeout, func() error { return run(t, b, false, "cluster status", "lost records in t-0") })
	testkit.Eventually(t, timeout, func() error { return run(t, b, true, "cluster scrub --accept-loss t-0 --rate 1GiB") })
}
