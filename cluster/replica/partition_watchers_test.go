package replica

import (
	"context"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// wakeCounter is a Watcher that remembers how it was woken.
type wakeCounter struct {
	bytes    int64
	looks    int  // how often it had to look, whatever it waits for
	mayServe bool // of the last wake
}

func (w *wakeCounter) Wake(more int64, mayServe bool) {
	w.bytes, w.mayServe = w.bytes+more, mayServe
	if more == 0 {
		w.looks++
	}
}

// singleReplicaLeader returns a partition whose only replica leads, and its log.
func singleReplicaLeader(t *testing.T) (*Partition, *storage.Log) {
	t.Helper()
	m, err := dirs.OpenManager(context.Background(),
		dirs.ManagerConfig{FS: vfs.NewMem(vfs.MemOptions{}), Dirs: []string{"/d"}, ClusterID: "c", NodeID: 1,
			CheckViews: true})
	testkit.Check(t, err)
	t.Cleanup(func() { _ = m.Close() })
	host := &Host{NodeID: 1, LagMillis: 1000, NowMillis: func() int64 { return 1 },
		Metadata: &metadatatest.View{},
		Open: func(*Partition) (*storage.Log, error) {
			return m.Open(modelTP, metadatatest.ID(1), storage.DefaultLogConfig())
		}}
	p := NewPartition(host, modelTP, metadatatest.ID(1),
		&metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}, 1, &TopicStats{})
	l, err := p.Log()
	testkit.Check(t, err)
	return p, l
}

func oneRecord() []byte {
	b := batch.NewBuilder()
	b.Append(1, nil, []byte("x"))
	return b.Build()
}

// Two appends may reach the leader's core in the other order than the log. Readers that count bytes have to hear of
// both, or they would sleep until their time is over.
func TestWatchers_hear_of_every_byte_in_any_order(t *testing.T) {
	p, l := singleReplicaLeader(t)
	reader := &wakeCounter{}
	p.Watch(reader)
	appendTo := func(origin storage.Origin) storage.AppendInfo {
		info, err := l.AppendAsLeader(storage.LeaderAppend{NowMillis: 1, Origin: origin, Batch: batchtest.Parse(oneRecord())})
		testkit.Check(t, err)
		return info
	}
	tell := func(origin storage.Origin, info storage.AppendInfo) {
		var w wakeups
		p.appended(l, &AppendRequest{Acks: 1, Origin: origin}, info, &w)
		p.wake(&w)
	}

	first, second := appendTo(storage.OriginClient), appendTo(storage.OriginClient)
	tell(storage.OriginClient, second)
	tell(storage.OriginClient, first)
	expect.Equal(t, "bytes reported after two client appends", reader.bytes, int64(first.Bytes+second.Bytes))
	expect.Equal(t, "wakes without bytes after two client appends", reader.looks, 0)

	first, second = appendTo(storage.OriginCoordinator), appendTo(storage.OriginClient)
	tell(storage.OriginClient, second)
	tell(storage.OriginCoordinator, first)
	expect.Equal(t, "wakes without bytes after a coordinator's append", reader.looks, 1)
}

// A watcher may serve its reader within the wake call if that is quick: if few are woken, and the append came alone.
func TestWatchers_are_served_within_the_wake_only_if_they_are_few(t *testing.T) {
	p, _ := singleReplicaLeader(t)
	few := len(wakeups{}.few)
	var ws []*wakeCounter
	for count := 1; count <= few+1; count++ {
		ws = append(ws, &wakeCounter{})
		p.Watch(ws[count-1])
		for _, lone := range []bool{true, false} {
			_, err := p.Append(AppendRequest{Batch: batchtest.Parse(oneRecord()), Acks: -1, SinglePartition: lone})
			testkit.Check(t, err)
			for i, w := range ws {
				what := fmt.Sprintf("mayServe of watcher %d of %d, with SinglePartition %v", i, count, lone)
				expect.Equal(t, what, w.mayServe, lone && count <= few)
			}
		}
	}
}
