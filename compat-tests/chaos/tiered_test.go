package chaos

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/internal/objectstore/s3store"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// replaced is a failure in which a node is killed and comes back with an empty disk.
func replaced() trouble {
	return trouble{"replaced", func(c *proc.Cluster, node int, _ *rand.Rand) error {
		b := c.Nodes[node]
		b.Kill()
		b.Drop("--bootstrap-expect")
		entries, err := os.ReadDir(b.Dir)
		for _, e := range entries {
			if err == nil {
				err = os.RemoveAll(filepath.Join(b.Dir, e.Name()))
			}
		}
		return err
	}, func(c *proc.Cluster, node int) error { return c.Nodes[node].Up() }, time.Second}
}

// TestTieredClusterUnderTrouble is TestClusterUnderTrouble with topics that keep only their last segment on disk, and
// the rest in an S3 server. It runs only if KBROKER_CHAOS is set, as by make chaos.
func TestTieredClusterUnderTrouble(t *testing.T) {
	length := proc.ChaosTime(t, 0)
	if length == 0 {
		t.Skip("set KBROKER_CHAOS to a duration, or run make chaos")
	}
	proc.StartS3(t)
	allDown := &atomic.Bool{}
	kinds := slices.DeleteFunc(troubles(allDown), func(k trouble) bool {
		return !slices.Contains([]string{"killed", "paused", "cut off from the other nodes", deprived().name}, k.name)
	})
	deck := &deck{kinds: append(kinds, kinds[0], replaced()), allDown: allDown}
	for n, left := 0, length; left > 0; n, left = n+1, left-roundLimit {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			location := fmt.Sprint("s3://tier/", n)
			c := proc.StartCluster(t, proc.ClusterConfig{Nodes: 3, Links: true, Args: []string{
				"--tiered-storage", location, "--log-level", "info", "--set", "remote.log.manager.task.interval.ms=100",
				"--set", "log.segment.delete.delay.ms=1000", "--set", "group.min.session.timeout.ms=500",
				"--set", "min.insync.replicas=2", "--set", "default.replication.factor=3",
				"--set", "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
			}})
			round(t, world{addr: c.Addrs(), replicas: 3, least: 10, length: min(left, roundLimit),
				settings: map[string]*string{"remote.storage.enable": new("true"), "local.retention.bytes": new("1"),
					"internal.segment.bytes": new("16384")},
				trouble: func(rec *recorder, rnd *rand.Rand, all *counts, more func(int) bool) int {
					return troubleOneAfterTheOther(t, c, deck, rec, rnd, all, more)
				}})
			checkBucket(t, c, testkit.Must(s3store.Open(t.Context(), "s3://tier", objectstore.S3Options{})), fmt.Sprint(n))
		})
	}
}

// checkBucket checks that the objects below dir cover each partition's remote offsets exactly once, and that they are
// deleted with their topics.
func checkBucket(t *testing.T, c *proc.Cluster, bucket objectstore.Store, dir string) {
	admin := kadm.NewClient(testkit.ClientOf(t, c.Addrs()))
	details := testkit.Must(admin.ListTopics(t.Context(), topics...))
	segments := func() (all []metadata.RemoteKey) {
		for _, o := range testkit.Must(bucket.List(t.Context(), dir)) {
			storeID, _, _ := strings.Cut(o.Name, "/")
			if k, ok := metadata.ParseRemoteKey(storeID, o.Name); ok {
				all = append(all, k)
			}
		}
		return all
	}
	testkit.Eventually(t, healLimit, func() error {
		time.Sleep(time.Second)
		stored := segments()
		tiered, err := admin.ListLatestRemoteOffsets(t.Context(), topics...)
		if err != nil || tiered.Error() != nil {
			return fmt.Errorf("ListOffsets: %v, %v", err, tiered.Error()) //nolint:errorlint // one of them is nil
		}
		for _, topic := range topics {
			for partition, last := range tiered[topic] {
				end := int64(0)
				for _, k := range stored {
					if k.Topic != metadata.TopicID(details[topic].ID) || k.Partition != partition {
						continue
					}
					if k.Segment.Base != end {
						return fmt.Errorf("%s-%d: object %+v follows one that ends at %d", topic, partition, k.Segment, end)
					}
					end = k.Segment.End
				}
				if end != last.Offset+1 {
					return fmt.Errorf("%s-%d: the objects end at %d, the remote log at %d", topic, partition, end, last.Offset+1)
				}
			}
		}
		return nil
	})
	if n := len(segments()); n < len(topics) {
		t.Errorf("only %d segments were copied: the run proved nothing", n)
	}
	t.Logf("%d segments are in the bucket", len(segments()))
	testkit.Must(admin.DeleteTopics(t.Context(), topics...))
	testkit.Await(t, healLimit, "the deletion of all objects", func() bool {
		time.Sleep(time.Second)
		return len(segments()) == 0
	})
}
