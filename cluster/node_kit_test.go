package cluster

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// testNode is a running node with its own file system.
type testNode struct {
	*Node
	t       testing.TB
	fs      vfs.FS
	manager *dirs.Manager
	cancel  context.CancelFunc
	done    chan error
	stopped bool
}

// newTestNode returns a node on fs that isn't running yet.
func newTestNode(t testing.TB, fs vfs.FS, change ...func(*Config)) (*testNode, error) {
	t.Helper()
	return newNodeIn(t, fs, []string{"/data"}, change...)
}

// newNodeIn returns a node with several data directories. The metadata is in the first one.
func newNodeIn(t testing.TB, fs vfs.FS, paths []string, change ...func(*Config)) (*testNode, error) {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	m, err := dirs.OpenManager(context.Background(),
		dirs.ManagerConfig{FS: fs, Dirs: paths, NodeID: 1, Logger: logger})
	if err != nil {
		return nil, err
	}
	cfg := Config{NodeID: 1, Manager: m, FS: fs, MetadataDir: paths[0], Static: metadatatest.Static(t), Logger: logger,
		Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "localhost", Port: 9092}}}
	for _, f := range change {
		f(&cfg)
	}
	return &testNode{Node: New(cfg), t: t, fs: fs, manager: m, done: make(chan error, 1)}, nil
}

func runNode(t testing.TB, fs vfs.FS, change ...func(*Config)) *testNode {
	t.Helper()
	return runNodeIn(t, fs, []string{"/data"}, change...)
}

func runNodeIn(t testing.TB, fs vfs.FS, paths []string, change ...func(*Config)) *testNode {
	t.Helper()
	n, err := newNodeIn(t, fs, paths, change...)
	testkit.Check(t, err)
	n.run()
	select {
	case <-n.Ready():
	case err := <-n.done:
		n.stopped = true
		t.Fatalf("the node exited before it was ready: %v", err)
	}
	return n
}

func (n *testNode) run() {
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	go func() { n.done <- n.Run(ctx) }()
	n.t.Cleanup(n.stop)
}

// stop stops the node and its manager cleanly.
func (n *testNode) stop() {
	if n.stopped {
		return
	}
	n.stopped = true
	n.cancel()
	expect.ErrorIs(n.t, "result of Run", <-n.done, nil)
	expect.ErrorIs(n.t, "closing the data directories", n.manager.Close(), nil)
}

// stopAfterCrash stops a node whose file system has crashed, and ignores the errors that this causes.
func (n *testNode) stopAfterCrash() {
	n.stopped = true
	n.cancel()
	<-n.done
	n.manager.Close()
}

// kill ends the node as kill -9 does, and returns the file system as it is afterwards.
func (n *testNode) kill() vfs.FS {
	left := n.fs.(*vfs.Mem).Clone()
	n.stop()
	return left
}

func (n *testNode) do(op metadata.Operation) any {
	n.t.Helper()
	result, err := n.Do(context.Background(), op)
	if err != nil {
		n.t.Fatalf("operation %T: %v", op, err)
	}
	return result
}

// create creates a topic whose partitions have one replica each, on this node.
func (n *testNode) create(name string, partitions int) {
	n.t.Helper()
	n.do(metadatatest.Operation(func(img *metadata.Image, env metadata.Env) (metadata.Decision, error) {
		id := env.NewUUID()
		d := metadata.Decision{Records: []metadata.Record{metadata.TopicRecord{Name: name, ID: id}}}
		for p := range partitions {
			d.Records = append(d.Records,
				metadata.PartitionRecord{TopicID: id, Partition: int32(p),
					PartitionInfo: metadata.PartitionInfo{Replicas: []int32{1}, ISR: []int32{1}, Leader: 1}})
		}
		return d, nil
	}))
}

func (n *testNode) remove(name string) {
	n.t.Helper()
	n.do(metadatatest.Operation(func(img *metadata.Image, _ metadata.Env) (metadata.Decision, error) {
		return metadata.Decision{Records: []metadata.Record{metadata.RemoveTopicRecord{ID: img.Topic(name).ID}}}, nil
	}))
}

func (n *testNode) configure(r metadata.ConfigResource, key, value string) {
	n.t.Helper()
	n.do(metadatatest.Records(metadata.ConfigRecord{Resource: r, Key: key, Value: &value}))
}

// info changes the metadata of a partition.
func (n *testNode) info(topic string, partition int32, change func(*metadata.PartitionInfo)) {
	n.t.Helper()
	n.do(metadatatest.Operation(func(img *metadata.Image, _ metadata.Env) (metadata.Decision, error) {
		p := *img.Partition(topic, partition)
		change(&p)
		return metadata.Decision{Records: []metadata.Record{metadata.PartitionRecord{TopicID: img.Topic(topic).ID,
			Partition: partition, PartitionInfo: p}}}, nil
	}))
}

// describeQuorum returns the quorum as the controller knows it.
func (n *testNode) describeQuorum() quorum.Quorum {
	n.t.Helper()
	q, err := n.DescribeQuorum(n.t.Context())
	expect.RequireNoError(n.t, "DescribeQuorum", err)
	return q
}

func (n *testNode) partition(topic string, partition int32) *replica.Partition {
	n.t.Helper()
	p, err := n.Partition(topic, partition)
	if err != nil {
		n.t.Fatalf("looking up partition %s-%d: %v", topic, partition, err)
	}
	return p
}

func testBatch(values ...string) batch.Batch {
	b := batch.NewBuilder()
	for _, v := range values {
		b.Append(time.Now().UnixMilli(), nil, []byte(v))
	}
	return batchtest.Parse(b.Build())
}

func mustAppend(t testing.TB, p *replica.Partition, values ...string) storage.AppendInfo {
	t.Helper()
	info, err := p.Append(replica.AppendRequest{Batch: testBatch(values...), Acks: -1})
	if err != nil {
		t.Fatalf("append to %v: %v", p.Name(), err)
	}
	return info
}

// contents returns all values that a consumer sees.
func contents(t testing.TB, p *replica.Partition) (values []string) {
	t.Helper()
	start, _, _ := p.Offsets()
	for offset := start; ; {
		r, err := p.Read(replica.ReadRequest{Offset: offset, MaxBytes: 1 << 20, AtLeastOne: true, CurrentLeaderEpoch: -1,
			LastFetchedEpoch: -1})
		if err != nil {
			t.Fatalf("read of %v at offset %d: %v", p.Name(), offset, err)
		}
		if r.Records.Next == offset {
			r.Records.Release()
			return values
		}
		offset = r.Records.Next
		b, err := metadata.AppendRecords(nil, r.Records)
		testkit.Check(t, err)
		for len(b) > 0 {
			h, err := batch.ParseHeader(b)
			testkit.Check(t, err)
			if err := batch.EachRecord(b[:h.Size()], 1<<20, func(_ int, r batch.Record) error {
				values = append(values, string(r.Value))
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			b = b[h.Size():]
		}
	}
}

// dirNames returns the names in the node's first data directory.
func dirNames(fs vfs.FS) (names []string) {
	for _, e := range testkit.Must(fs.ReadDir("/data")) {
		names = append(names, e.Name())
	}
	return names
}

// strayDirs returns the names of the stray directories in the node's first data directory.
func strayDirs(fs vfs.FS) []string {
	return slices.DeleteFunc(dirNames(fs), func(name string) bool { return !strings.HasSuffix(name, "-stray") })
}

func newMem() *vfs.Mem { return vfs.NewMem(vfs.MemOptions{}) }
