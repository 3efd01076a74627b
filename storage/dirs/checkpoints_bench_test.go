package dirs

import (
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/vfs"
)

// BenchmarkBusyCheckpoint measures a checkpoint of 1,000 replicas on disk that have unsynced transactions, and the
// syncs after it, which store the checksums. The syncs before it are the baseline.
func BenchmarkBusyCheckpoint(b *testing.B) {
	const partitions, producers, concurrentSyncs = 1000, 10, 64
	cfg := managerConfig(vfs.OS(), b.TempDir())
	cfg.Replicated = true
	cfg.MaxOpenFiles = 2 * partitions
	m := openTestManager(b, cfg)
	var logs []*storage.Log
	for i := range int32(partitions) {
		tp := storage.TopicPartition{Topic: "busy", Partition: i}
		logs = append(logs, testkit.Must(m.Open(tp, storage.TopicID{1}, storage.DefaultLogConfig())))
	}

	var sequence int32
	abortInEach := func() {
		for _, l := range logs {
			for id := int64(1); id <= producers; id++ {
				mustAppend(b, l, produce{pid: id, seq: sequence, txn: true, size: 1000})
				marker := batchtest.Parse(batch.EndTxnMarker(testNow, id, 0, batch.ControlAbort, 0))
				testkit.Must(l.AppendAsLeader(storage.LeaderAppend{NowMillis: testNow, Origin: storage.OriginCoordinator,
					Batch: marker}))
			}
		}
		sequence++
	}
	syncAll := func() error {
		var g errgroup.Group
		g.SetLimit(concurrentSyncs)
		for _, l := range logs {
			g.Go(l.Sync)
		}
		return g.Wait()
	}
	abortInEach()
	testkit.Check(b, syncAll())

	took := map[string]time.Duration{}
	measure := func(step string, do func() error) {
		began := time.Now()
		testkit.Check(b, do())
		took[step] += time.Since(began)
	}
	for b.Loop() {
		abortInEach()
		measure("syncs-before", syncAll)
		abortInEach()
		measure("checkpoint", m.Checkpoint)
		measure("snapshots", func() error { return m.SnapshotBusyLogs(1) })
		measure("syncs-after", syncAll)
	}
	for step, total := range took {
		b.ReportMetric(float64(total.Milliseconds())/float64(b.N), step+"-ms")
	}
}
