package scrub

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// stopAndLoseActive stops the brokers in turn, and removes the newest .log file of topic t on each.
func stopAndLoseActive(t *testing.T, brokers ...*proc.Broker) {
	for _, b := range brokers {
		b.Stop()
		files := logFiles(b)
		removeFiles(t, files[len(files)-1])
	}
}

// wantNextOffset writes the record with the key 99, and checks its offset.
func wantNextOffset(t *testing.T, addrs string, want int64) {
	t.Helper()
	r := record("t", 99)
	testkit.Produce(t, client(t, addrs), r)
	expect.Equal(t, "offset of the next record", r.Offset, want)
}

func TestActiveSegment_that_all_replicas_have_lost_is_reported_and_its_offsets_are_not_reused(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
	keys := fillOn(t, c, 4, 1, 2, 3)
	stopAndLoseActive(t, c.Nodes...)
	proc.StartTogether(t, c.Nodes...)

	wantNextOffset(t, c.Addrs(), 4)
	wantRecords(t, c.Addrs(), "t", append(keys[:2], "99"))
	b := c.Nodes[0]
	testkit.Eventually(t, timeout, func() error { return run(t, b, false, "status", "t-0 (offsets 2..3)") })
	testkit.Check(t, run(t, b, false, "cluster scrub", "offsets 2..3"))
	acceptLoss(t, b)
	testkit.Check(t, c.AwaitWell(t.Context(), timeout))
}

// The last copy stops first, so it may not know that its records are committed. It returns after the election.
func TestActiveSegment_that_one_replica_still_has_is_repaired(t *testing.T) {
	t.Parallel()
	// later is the number of records that the last copy misses.
	for later := range 2 {
		t.Run("it misses "+strconv.Itoa(later), func(t *testing.T) {
			t.Parallel()
			c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3})
			keys := fillOn(t, c, 4-later, 1, 2, 3)
			last := c.Nodes[2]
			last.Stop()
			rewindHighWatermark(t, last, 4-later)
			if later > 0 {
				testkit.Produce(t, client(t, c.Addrs()), record("t", 3))
			}
			stopAndLoseActive(t, c.Nodes[:2]...)
			proc.StartTogether(t, c.Nodes[:2]...)
			wantNextOffset(t, c.Addrs(), 4)

			last.Restart(t)
			wantRecords(t, c.Addrs(), "t", append(keys, "99"))
			if later > 0 {
				testkit.Eventually(t, timeout, func() error { return run(t, last, false, "status", "t-0 (offsets 3..3)") })
				return
			}
			testkit.Check(t, c.AwaitWell(t.Context(), timeout))
			testkit.Eventually(t, timeout, func() error { return run(t, last, true, "cluster scrub") })
			for _, b := range c.Nodes {
				expect.Equal(t, "a broker has logged a loss", strings.Contains(b.Output(), "records are lost"), false)
			}
		})
	}
}

// rewindHighWatermark makes a stopped follower look as if it hadn't learned that its last record is committed.
func rewindHighWatermark(t *testing.T, b *proc.Broker, end int) {
	path := filepath.Join(b.Dir, "replication-offset-checkpoint")
	line := func(offset int) string { return "\nt 0 " + strconv.Itoa(offset) + "\n" }
	content := strings.Replace(string(testkit.Must(os.ReadFile(path))), line(end), line(end-1), 1)
	testkit.Check(t, os.WriteFile(path, []byte(content), 0o600))
}
