package dirs

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// checkpointedTopic opens the partitions of a topic, each with ten committed records, and writes the checkpoints.
func checkpointedTopic(t *testing.T, m *Manager, topic string, partitions int32) (logs []*storage.Log) {
	t.Helper()
	for p := range partitions {
		l := testkit.Must(m.Open(storage.TopicPartition{Topic: topic, Partition: p}, storage.TopicID{topic[0]}, testConfig()))
		fill(t, l, 10)
		l.SetHighWatermark(10)
		testkit.Check(t, l.Sync())
		logs = append(logs, l)
	}
	testkit.Check(t, m.Checkpoint())
	return logs
}

// countCheckpointWrites counts how often checkpoint files are replaced from now on.
func countCheckpointWrites(fsys *vfs.Mem) *atomic.Int32 {
	writes := new(atomic.Int32)
	fsys.SetFault(func(op vfs.Op) error {
		if strings.HasSuffix(op.To, "-offset-checkpoint") {
			writes.Add(1)
		}
		return nil
	})
	return writes
}

func TestManager_a_recreated_topic_rewrites_each_checkpoint_once(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys))
	other, old := checkpointedTopic(t, m, "other", 1)[0], checkpointedTopic(t, m, "t", 20)
	writes := countCheckpointWrites(fsys)

	for _, l := range old {
		testkit.Check(t, m.Delete(l.Partition()))
	}
	for _, l := range old {
		testkit.Must(m.Open(l.Partition(), testID, testConfig()))
	}

	saved := testkit.Must(ReadInventory(fsys, "/data")).HighWatermarks
	expect.Equal(t, "checkpoint writes", writes.Load(), 2)
	expect.Equal(t, "checkpointed high watermarks", saved, map[storage.TopicPartition]int64{other.Partition(): 10})
}

func TestManager_concurrent_truncations_share_a_checkpoint_write(t *testing.T) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	m := openTestManager(t, managerConfig(fsys))
	logs := checkpointedTopic(t, m, "t", 12)
	writes := countCheckpointWrites(fsys)

	var calls sync.WaitGroup
	m.checkpointMu.Lock()
	for tp, ml := range m.logs {
		calls.Go(func() { testkit.Check(t, ml.LowerRecoveryPoint(int64(tp.Partition))) })
	}
	for waiting := 0; waiting < len(logs); runtime.Gosched() {
		m.mu.Lock()
		waiting = len(m.lowerings)
		m.mu.Unlock()
	}
	m.checkpointMu.Unlock()
	calls.Wait()

	saved := testkit.Must(ReadInventory(fsys, "/data")).RecoveryPoints
	expect.Equal(t, "checkpoint writes", writes.Load(), 1)
	for p, l := range logs {
		expect.Equal(t, fmt.Sprintf("checkpointed recovery point of %v", l.Partition()), saved[l.Partition()],
			int64(min(p, 10)))
	}
}
