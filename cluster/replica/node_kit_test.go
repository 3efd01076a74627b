package replica_test

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

const lagMillis = 30_000

// node is broker 1 with one partition. The test moves its time and runs its background work.
type node struct {
	t     *testing.T
	fs    *vfs.Mem
	host  *replica.Host
	p     *replica.Partition
	stats replica.TopicStats
	cfg   storage.LogConfig
	now   int64
	// minISR and view.Mirror take effect at the next change of the metadata.
	minISR  int
	view    metadatatest.View
	info    metadata.PartitionInfo
	brokers map[int32]*metadata.BrokerInfo
	// background has the work that hasn't run yet, and flushes the delays of the requested flushes.
	background []func()
	flushes    []int64
	// openErr is what opening the log returns, and diskErr what admitting an append does.
	openErr, diskErr error
	noRoom           int
	// writer holds the replica.Writer of the latest append. Appends may be concurrent.
	writer atomic.Value
}

func newNode(t *testing.T) *node {
	n := &node{t: t, fs: vfs.NewMem(vfs.MemOptions{}), cfg: storage.DefaultLogConfig(), now: 1000, minISR: 1,
		brokers: map[int32]*metadata.BrokerInfo{1: {ID: 1, Epoch: 10}, 2: {ID: 2, Epoch: 20}, 3: {ID: 3, Epoch: 30}}}
	n.view = metadatatest.View{Brokers: n.brokers, Link: "link"}
	m := testkit.Must(dirs.OpenManager(t.Context(),
		dirs.ManagerConfig{FS: n.fs, Dirs: []string{"/d"}, CheckViews: true, ClusterID: "c", NodeID: 1}))
	t.Cleanup(func() { _ = m.Close() })
	n.host = &replica.Host{NodeID: 1, LagMillis: lagMillis, Disk: n, NowMillis: func() int64 { return n.now },
		Background: func(f func()) { n.background = append(n.background, f) },
		FlushLater: func(_ *replica.Partition, after int64) { n.flushes = append(n.flushes, after) },
		Metadata:   &n.view,
		Open: func(p *replica.Partition) (*storage.Log, error) {
			if n.openErr != nil {
				return nil, n.openErr
			}
			return m.Open(p.Name(), p.TopicID(), n.cfg)
		}}
	return n
}

func (n *node) Admit(_ *storage.Log, by replica.Writer, _ int) error {
	n.writer.Store(by)
	return n.diskErr
}

func (n *node) RecordNoSpace(*storage.Log, error) { n.noRoom++ }

// create creates the partition in leader epoch 0, with all replicas in sync. Its log isn't open yet.
func (n *node) create(leader int32, replicas ...int32) *node {
	n.info = metadata.PartitionInfo{Leader: leader, Replicas: replicas, ISR: replicas}
	n.p = replica.NewPartition(n.host, storage.TopicPartition{Topic: "orders"}, metadatatest.ID(1), new(n.info), n.minISR,
		&n.stats)
	return n
}

// elect starts the next leader epoch.
func (n *node) elect(leader int32) {
	n.info.Leader = leader
	n.info.LeaderEpoch++
	n.setISR(n.info.ISR...)
}

func (n *node) setISR(isr ...int32) {
	n.info.ISR = isr
	n.info.PartitionEpoch++
	n.p.Update(new(n.info), n.minISR)
}

func (n *node) runBackground() {
	for len(n.background) > 0 {
		f := n.background[0]
		n.background = n.background[1:]
		f()
	}
}

// records returns a batch whose records have these timestamps.
func records(timestamps ...int64) []byte {
	b := batch.NewBuilder()
	for _, millis := range timestamps {
		b.Append(millis, []byte("key"), []byte("value"))
	}
	return b.Build()
}

var batchBytes = int64(len(records(1)))

// unknownStart accompanies the diverging epoch of a leader that reports neither its log start offset nor a compaction.
var unknownStart = replica.Fetched{LogStart: -1}

// stored returns one batch with one record for each epoch, as a leader has them from offset on.
func stored(offset int64, epochs ...int32) (all []byte) {
	for i, epoch := range epochs {
		all = append(all, storedBatch(records(1), offset+int64(i), epoch)...)
	}
	return all
}

func request(acks int16, b []byte) replica.AppendRequest {
	return replica.AppendRequest{Acks: acks, Batch: batchtest.Parse(b)}
}

// append appends batches of one record.
func (n *node) append(acks int16, batches int) {
	n.t.Helper()
	for range batches {
		_, err := n.p.Append(request(acks, records(n.now)))
		testkit.Check(n.t, err)
	}
}

func (n *node) tryAppend(acks int16) error {
	_, err := n.p.Append(request(acks, records(n.now)))
	return err
}

func consumerRead(offset int64) replica.ReadRequest {
	return replica.ReadRequest{Offset: offset, MaxBytes: 1 << 20, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1}
}

func (n *node) read(r replica.ReadRequest) (replica.ReadResult, error) { return released(n.p.Read(r)) }

func (n *node) replicaRead(id int32, offset int64) replica.ReplicaRead {
	return replica.ReplicaRead{ReplicaID: id, ReplicaEpoch: int64(10 * id), Offset: offset, MaxBytes: 1 << 20,
		CurrentLeaderEpoch: n.info.LeaderEpoch, LastFetchedEpoch: -1}
}

// fetch is a follower's fetch.
func (n *node) fetch(id int32, offset int64) replica.ReadResult {
	n.t.Helper()
	result, err := released(n.p.ReadAsReplica(n.replicaRead(id, offset)))
	testkit.Check(n.t, err)
	return result
}

func released(result replica.ReadResult, err error) (replica.ReadResult, error) {
	if err == nil {
		result.Records.Release()
	}
	return result, err
}

var errWaiting = errors.New("still waiting")

// await waits for the commit of an offset in the current leader epoch. The result is errWaiting until then.
func (n *node) await(offset int64) *error {
	result := new(errWaiting)
	if already, _ := n.p.AwaitCommitted(offset, n.info.LeaderEpoch, func(err error) { *result = err }); already {
		*result = nil
	}
	return result
}

// wantOffsets checks the log start offset, the high watermark and the log end offset, without syncing.
func (n *node) wantOffsets(start, highWatermark, end int64) {
	n.t.Helper()
	gotStart, gotEnd, err := n.p.LogRange()
	testkit.Check(n.t, err)
	expect.Equal(n.t, "log start offset", gotStart, start)
	expect.Equal(n.t, "high watermark", n.p.HighWatermark(), highWatermark)
	expect.Equal(n.t, "log end offset", gotEnd, end)
}

func errOf[T any](_ T, err error) error { return err }

// watcher counts how often it is woken, and for how many bytes.
type watcher struct{ wakes, bytes int64 }

func (w *watcher) Wake(more int64, _ bool) { w.wakes, w.bytes = w.wakes+1, w.bytes+more }

// woken reports whether it was woken since the last call.
func (w *watcher) woken() bool {
	woken := w.wakes > 0
	*w = watcher{}
	return woken
}

func storedBatch(b []byte, offset int64, epoch int32) []byte {
	binary.BigEndian.PutUint64(b, uint64(offset))
	binary.BigEndian.PutUint32(b[12:], uint32(epoch))
	return b
}
