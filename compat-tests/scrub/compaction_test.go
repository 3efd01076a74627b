package scrub

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestForeignSegment_is_replaced_before_compaction_can_hide_it(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Args: []string{"--set", "log.cleaner.backoff.ms=100"}})
	keys := fill(t, c.Addrs(), "t", 3)
	cl := client(t, c.Addrs())
	testkit.CreateTopic(t, cl, "other", 1, 3, smallSegments)
	for range 6 {
		testkit.Produce(t, cl, record("other", 7)) // a later record of t supersedes it
	}
	bad := c.Nodes[0]
	bad.Stop()
	path := segment(t, bad, "t-0", 1)
	original, info := testkit.Must(os.ReadFile(path)), testkit.Must(os.Stat(path))
	testkit.Check(t, os.WriteFile(path, testkit.Must(os.ReadFile(segment(t, bad, "other-0", 1))), 0o600))
	testkit.Check(t, os.Chtimes(path, info.ModTime(), info.ModTime()))
	proc.StartTogether(t, bad)
	testkit.Must(kadm.NewClient(cl).AlterTopicConfigs(t.Context(),
		[]kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t"))
	testkit.Await(t, timeout, "the repair", func() bool {
		got, _ := os.ReadFile(path) // a repair may be replacing the file
		return slices.Equal(got, original)
	})
	if kept := testkit.Must(filepath.Glob(filepath.Join(bad.Dir, "t-0", "*.cut"))); len(kept) != 1 {
		t.Errorf("the replaced batches are in %v", kept)
	}
	wantRecords(t, c.Addrs(), "t", keys)
}
