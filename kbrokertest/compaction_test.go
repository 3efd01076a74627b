package kbrokertest_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// A group that commits very often takes little space on disk, and a restart finds its last commits. With
// KBROKER_TEST_COMMITS, the group makes that many commits, with Kafka's own settings, and the test logs the size of its
// partition and the time that the restart takes.
func TestCompaction_COMPACT_01_a_group_that_commits_often_stays_small(t *testing.T) {
	// Up to two segments may be waiting for the next compaction, and one is the active segment.
	commits, most := 40_000, int64(2_200_000)
	often := []kbrokertest.Option{kbrokertest.Set("offsets.topic.segment.bytes", "1048576"),
		kbrokertest.Set("log.cleaner.backoff.ms", "20")}
	if n, err := strconv.Atoi(os.Getenv("KBROKER_TEST_COMMITS")); err == nil {
		commits, most, often = n, 210<<20, nil
	}
	const partitions, committers = 10, 8
	dir := t.TempDir()
	start := func() (*kbrokertest.Broker, *kgo.Client) {
		b := kbrokertest.Start(t, append(often, kbrokertest.Dir(dir), kbrokertest.Topic("t", partitions),
			kbrokertest.Set("offsets.topic.num.partitions", "1"))...)
		return b, client(t, b, kgo.MaxVersions(kversion.V3_0_0())) // requests name topics by name
	}
	b, cl := start()
	var wg sync.WaitGroup
	for c := range committers {
		wg.Go(func() {
			for i := c; i < commits; i += committers {
				if err := commitOne(t, cl, int32(c), int64(i)); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	folder := filepath.Join(dir, "__consumer_offsets-0")
	size := int64(0)
	until(t, "the partition is small", func() bool {
		size = bytesOfLogs(t, folder)
		return size < most
	})
	cl.Close()
	testkit.Check(t, b.Stop())
	began := time.Now()
	_, cl = start()
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "g", MemberEpoch: -1}}
	fetch.RequireStable = true
	resp, err := fetch.RequestWith(t.Context(), cl)
	testkit.Check(t, err)
	t.Logf("%d commits: %d bytes of log; started and loaded in %v", commits, size,
		time.Since(began).Round(time.Millisecond))
	got := map[int32]int64{}
	for _, topic := range resp.Groups[0].Topics {
		for _, p := range topic.Partitions {
			got[p.Partition] = p.Offset
		}
	}
	for c := range committers {
		last := int64((commits-1-c)/committers*committers + c)
		if got[int32(c)] != last {
			t.Fatalf("the committed offset of partition %d after the restart: got %d, want %d; all offsets: %v",
				c, got[int32(c)], last, got)
		}
	}
}

func commitOne(t *testing.T, cl *kgo.Client, partition int32, offset int64) error {
	resp, err := testkit.CommitRequest("g", "t", partition, offset).RequestWith(t.Context(), cl)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err != nil {
		return fmt.Errorf("committing %d: %w", offset, err)
	}
	return nil
}

// bytesOfLogs returns the total size of a partition's .log files.
func bytesOfLogs(t *testing.T, folder string) (size int64) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(folder, "*.log"))
	testkit.Check(t, err)
	for _, f := range files {
		if info, err := os.Stat(f); err == nil { // the file may be being replaced
			size += info.Size()
		}
	}
	return size
}

// awaitISRSize waits until partition 0 of topic t has that many in-sync replicas.
func awaitISRSize(t *testing.T, cl *kgo.Client, size int) {
	t.Helper()
	until(t, "the ISR has changed", func() bool {
		meta, err := kadm.NewClient(cl).Metadata(t.Context(), "t")
		return err == nil && len(meta.Topics["t"].Partitions[0].ISR) == size
	})
}

// A replica that missed a tombstone would keep the deleted key for ever.
func TestCompaction_keeps_tombstones_while_a_replica_is_out_of_sync(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3)
	cl := clusterClient(t, c)
	testkit.CreateTopic(t, cl, "t", 1, 3, "cleanup.policy=compact", "delete.retention.ms=0")
	// Only a log with new records is compacted. A tombstone gets its horizon in one pass, and is removed in a later one.
	hasTombstone := func() bool {
		for range 3 {
			c.Produce(t, "t", kbrokertest.NewRecord{Key: []byte("other"), Value: []byte("v")})
			c.CompactTopic(t, "t")
		}
		return string(c.Records(t, "t", 1)[0].Key) == "deleted"
	}
	awaitISRSize(t, cl, 3)
	c.Produce(t, "t", kbrokertest.NewRecord{Key: []byte("deleted"), Value: []byte("v")})
	c.Stop(3)
	awaitISRSize(t, cl, 2)
	c.Produce(t, "t", kbrokertest.NewRecord{Key: []byte("deleted")})
	if !hasTombstone() {
		t.Fatal("the tombstone was removed while a replica lacked it")
	}
	c.Start(3)
	awaitISRSize(t, cl, 3)
	until(t, "the tombstone is removed", func() bool { return !hasTombstone() })
}

// Broker 3 learns that tombstones were removed only by copying the log. It leads when the older copy returns.
func TestCompaction_a_deleted_key_stays_deleted_on_an_older_copy_of_a_replica(t *testing.T) {
	t.Parallel()
	dir, older := t.TempDir(), t.TempDir()
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Dir(dir))
	cl := clusterClient(t, c)
	testkit.CreateTopic(t, cl, "t", 1, 3, "cleanup.policy=compact", "delete.retention.ms=0")
	whileStopped := func(id int, change func(partition string)) {
		c.Stop(id)
		awaitISRSize(t, cl, 2)
		change(filepath.Join(dir, "broker-"+strconv.Itoa(id), "t-0"))
		c.Start(id)
		awaitISRSize(t, cl, 3)
	}
	hasKey := func(id int) bool {
		for _, name := range testkit.Must(filepath.Glob(filepath.Join(dir, "broker-"+strconv.Itoa(id), "t-0", "*.log"))) {
			if b, _ := os.ReadFile(name); bytes.Contains(b, []byte("deleted")) { // the file may be being replaced
				return true
			}
		}
		return false
	}
	awaitISRSize(t, cl, 3)
	c.Produce(t, "t", kbrokertest.NewRecord{Key: []byte("deleted"), Value: []byte("v")})
	whileStopped(2, func(partition string) { testkit.Check(t, os.CopyFS(older, os.DirFS(partition))) })
	if !hasKey(2) {
		t.Fatal("the record isn't where the test looks for it")
	}
	c.Produce(t, "t", kbrokertest.NewRecord{Key: []byte("deleted")})
	until(t, "the tombstone is removed", func() bool {
		c.Produce(t, "t", kbrokertest.NewRecord{Key: []byte("other"), Value: []byte("v")})
		c.CompactTopic(t, "t")
		return !hasKey(1) && !hasKey(2) && !hasKey(3)
	})
	whileStopped(3, func(partition string) { testkit.Check(t, os.RemoveAll(partition)) })
	var assignment kadm.AlterPartitionAssignmentsReq
	assignment.Assign("t", 0, []int32{3, 2, 1})
	testkit.Must(kadm.NewClient(cl).AlterPartitionAssignments(t.Context(), assignment))
	until(t, "broker 3 leads", func() bool {
		_, _ = kadm.NewClient(cl).ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil)
		meta, err := kadm.NewClient(cl).Metadata(t.Context(), "t")
		return err == nil && meta.Topics["t"].Partitions[0].Leader == 3
	})
	whileStopped(2, func(partition string) {
		testkit.Check(t, os.RemoveAll(partition))
		testkit.Check(t, os.CopyFS(partition, os.DirFS(older)))
	})
	if hasKey(2) {
		t.Error("the older copy is in sync, and still has the deleted key")
	}
}
