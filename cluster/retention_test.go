package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// withExpiringRecord returns a node whose partition a-0 has one committed record, which expires after a minute. Brokers
// 1 and 2 are in sync.
func withExpiringRecord(t *testing.T, leader int32) (*testNode, *replica.Partition) {
	t.Helper()
	n := runNode(t, newMem())
	n.create("a", 1)
	n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "a"}, "retention.ms", "60000")
	p := n.partition("a", 0)
	mustAppend(t, p, "value")
	n.info("a", 0, func(info *metadata.PartitionInfo) {
		info.Replicas, info.ISR, info.Leader = []int32{1, 2}, []int32{1, 2}, leader
		info.LeaderEpoch++
	})
	return n, p
}

func TestRetention_a_follower_expires_nothing_itself_after_a_test_has_moved_the_clock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, p := withExpiringRecord(t, 2)
		defer n.stop()
		testkit.Must(n.Clock().Advance(t.Context(), time.Hour))
		if start := p.OpenedLog().LogStartOffset(); start != 0 {
			t.Errorf("the log start offset after the advance: got %d, want 0", start)
		}
		testkit.Must(n.RetainTopic("a"))
		if start := p.OpenedLog().LogStartOffset(); start != 0 {
			t.Errorf("the log start offset after RetainTopic: got %d, want 0", start)
		}
	})
}

func TestRetention_an_advance_waits_a_limited_time_for_a_follower(t *testing.T) {
	for name, c := range map[string]struct{ fetchesAfter, want time.Duration }{
		"that responds":        {fetchesAfter: time.Second, want: time.Second},
		"that doesn't respond": {fetchesAfter: 2 * followerRetentionTimeout, want: followerRetentionTimeout},
	} {
		synctest.Test(t, func(t *testing.T) {
			n, p := withExpiringRecord(t, 1)
			defer n.stop()
			defer time.AfterFunc(c.fetchesAfter, func() { fetchAsFollower(t, p, storage.OffsetRange{Start: 1, End: 1}) }).Stop()

			began := time.Now()
			testkit.Must(n.Clock().Advance(t.Context(), time.Hour))
			if took := time.Since(began); took != c.want {
				t.Errorf("an advance with a follower %s: took %v of virtual time, want %v", name, took, c.want)
			}
		})
	}
}

// fetchAsFollower fetches as broker 2, whose log has the given offsets.
func fetchAsFollower(t *testing.T, leader *replica.Partition, log storage.OffsetRange) {
	result, err := leader.ReadAsReplica(replica.ReplicaRead{ReplicaID: 2, ReplicaEpoch: -1, Offset: log.End,
		LogStart: log.Start, CurrentLeaderEpoch: leader.LeaderEpoch(), LastFetchedEpoch: -1})
	if err != nil {
		t.Errorf("a follower's fetch: %v", err)
		return
	}
	result.Records.Release()
}

// A mirror leaves such copies on a standalone broker too.
func TestRetention_removes_the_expired_copies_of_truncated_records(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNode(t, fs)
		n.create("a", 1)
		p := n.partition("a", 0)
		mustAppend(t, p, "value")
		testkit.Must(n.cfg.Manager.KeepMirrored(p.OpenedLog()))
		n.stop()
		expect.Equal(t, "copies", len(strayDirs(fs)), 1)

		time.Sleep(dirs.KeepTruncatedMillis * time.Millisecond)
		runNode(t, fs)
		time.Sleep(2 * initialTaskDelay)
		expect.Equal(t, "copies after seven days", len(strayDirs(fs)), 0)
	})
}
