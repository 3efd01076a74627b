package coord_test

import (
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A lazy marker shares the sync of a later append, so writing it must not wait for one.
func TestPartitionLog_a_lazy_marker_is_done_before_it_is_synced(t *testing.T) {
	now := func() int64 { return time.Now().UnixMilli() }
	logs, err := dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}),
		Dirs: []string{"/data"}, Logger: slog.New(slog.DiscardHandler), NowMillis: now})
	testkit.Check(t, err)
	defer func() { _ = logs.Close() }()
	tp := storage.TopicPartition{Topic: journalTopic}
	log, err := logs.Open(tp, metadata.TopicID{1}, storage.DefaultLogConfig())
	testkit.Check(t, err)
	host := &replica.Host{Fsync: true, NowMillis: now, LagMillis: 1 << 40, Background: func(f func()) { go f() },
		Metadata:   &metadatatest.View{},
		FlushLater: func(*replica.Partition, int64) {},
		Open:       func(*replica.Partition) (*storage.Log, error) { return log, nil }}
	p := replica.NewPartition(host, tp, metadata.TopicID{1}, &metadata.PartitionInfo{Replicas: []int32{0},
		ISR: []int32{0}}, 0, &replica.TopicStats{})
	r := newRuntime(t)
	r.LoadEmpty(0, 0, coord.PartitionLog(p, 0, func() int { return 1 << 20 }, nil))
	for _, c := range []struct {
		lazy    bool
		durable int64
	}{{true, 0}, {false, 2}, {true, 2}} {
		done := make(chan error, 1)
		if err := r.Do(0, func(_ *journal, out *coord.Output) {
			out.Write(coord.Write{Marker: &coord.Marker{ProducerID: 7, Commit: true, Lazy: c.lazy},
				Done: func(_ *coord.Output, err error) { done <- err }})
		}); err != nil {
			t.Fatal(err)
		}
		if result := <-done; result != nil || log.DurableEndOffset() != c.durable {
			t.Errorf("lazy %v: %v, synced up to %d, want %d", c.lazy, result, log.DurableEndOffset(), c.durable)
		}
	}
}

// lateStart is a partition that starts at offset 5, until a comparison with another replica lowers that to 0.
type lateStart struct {
	coord.Partition
	compared bool
}

func (p *lateStart) LogRange() (start, end int64, err error) {
	if p.compared {
		return 0, 9, nil
	}
	return 5, 9, nil
}

func (p *lateStart) StartKnown() error {
	if p.compared {
		return nil
	}
	return replica.ErrNotLeader
}

func TestPartitionLog_has_no_start_offset_until_that_is_verified(t *testing.T) {
	p := &lateStart{}
	l := coord.PartitionLog(p, 0, nil, nil)
	if start, err := l.LogStartOffset(); !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("before the comparison: %d, %v", start, err)
	}
	p.compared = true
	if start, err := l.LogStartOffset(); start != 0 || err != nil {
		t.Errorf("after the comparison: %d, %v", start, err)
	}
}
