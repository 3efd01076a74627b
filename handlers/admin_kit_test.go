package handlers

import (
	"context"
	"log/slog"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/kbroker/kbroker/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// adminBroker is a real node in memory with these handlers, and a client's connection to it.
type adminBroker struct {
	t    testing.TB
	h    *Handlers
	node *cluster.Node
	conn net.Conn
}

type nodePartitions struct{ *cluster.Node }

func (n nodePartitions) Partition(topic string, partition int32) (Partition, error) {
	p, err := n.Node.Partition(topic, partition)
	if err != nil {
		return nil, err
	}
	return p, nil
}

// testEndpoints gives each broker an address whose port is 9000 plus the broker's ID, on the listeners for which the
// map has true.
type testEndpoints map[string]bool

func (e testEndpoints) Endpoint(c *wire.Conn, b *metadata.BrokerInfo) (string, int32, bool) {
	return "host-of-" + c.Listener(), 9000 + b.ID, e[c.Listener()]
}

// startNode runs a node in memory until stop is called or the test ends. The caller completes the handlers and calls
// their Init.
func startNode(t testing.TB, paths []string, change func(*cluster.Config), settings ...string) (
	node *cluster.Node, h *Handlers, stop context.CancelFunc) {
	t.Helper()
	static := metadatatest.Static(t, settings...)
	log := slog.New(slog.DiscardHandler)
	fs := vfs.NewMem(vfs.MemOptions{})
	manager, err := dirs.OpenManager(t.Context(), dirs.ManagerConfig{FS: fs, Dirs: paths, NodeID: 1, Logger: log})
	testkit.Check(t, err)
	cfg := cluster.Config{NodeID: 1, ClusterID: "testtesttesttesttesttQ", Manager: manager, FS: fs,
		MetadataDir: paths[0], Static: static, Logger: log,
		Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "localhost", Port: 9092}}}
	change(&cfg)
	node = cluster.New(cfg)
	ctx, stop := context.WithCancel(context.Background())
	ran := make(chan error, 1)
	go func() { ran <- node.Run(ctx) }()
	t.Cleanup(func() {
		stop()
		<-ran
		manager.Close()
	})
	select {
	case <-node.Ready():
	case err := <-ran:
		ran <- err
		t.Fatal("the node stopped before it was ready:", err)
	}
	return node, &Handlers{
		Clients: new(clients.Table),
		NodeID:  1, Metadata: node, Partitions: nodePartitions{node}, Replicas: node, Transactions: noCoordinator(t, node),
		Endpoints: testEndpoints{"PLAINTEXT": true}, Static: static, Log: log, Now: time.Now, Context: ctx,
		Quorum: node.Quorum, DescribeQuorum: node.DescribeQuorum,
	}, stop
}

// startAdmin runs a broker with static configs (name, value, name, value...). It has the listeners PLAINTEXT and OTHER;
// only the first one has an endpoint.
func startAdmin(t testing.TB, settings ...string) *adminBroker {
	t.Helper()
	node, h, _ := startNode(t, []string{"/data"}, func(*cluster.Config) {}, settings...)
	h.Loggers = logger.New(slog.DiscardHandler, slog.LevelInfo, "storage")
	h.LogDirs = func() []LogDir { return []LogDir{{Path: "/data", TotalBytes: 1000, FreeBytes: 500}} }
	b := &adminBroker{t: t, h: h, node: node}
	h.Init()
	b.conn = b.dial("PLAINTEXT")
	return b
}

// dial serves a listener with this name, and connects to it.
func (b *adminBroker) dial(listener string) net.Conn {
	b.t.Helper()
	l := testkit.Listen(b.t)
	s := wire.New(wire.Config{APIs: WireAPIs(), Handle: b.h.Handle, Limits: wire.DefaultLimits(), Logger: b.h.Log,
		Clients: b.h.Clients})
	ctx, stop := context.WithCancel(context.Background())
	served := make(chan error, 1)
	go func() { served <- s.Serve(ctx, []wire.Listener{{Name: listener, Net: l}}) }()
	b.t.Cleanup(func() {
		stop()
		<-served
	})
	return testkit.Dial(b.t, l.Addr().String())
}

// ask sends a request and returns the response. Both go through the wire encoding.
func ask[R kmsg.Response](b *adminBroker, version int16, req kmsg.Request) R {
	b.t.Helper()
	return requestOn[R](b, b.conn, version, req)
}

func requestOn[R kmsg.Response](b *adminBroker, conn net.Conn, version int16, req kmsg.Request) R {
	b.t.Helper()
	req.SetVersion(version)
	testkit.Check(b.t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	_, err := conn.Write(testkit.Frame("test", req, 7))
	testkit.Check(b.t, err)
	resp := req.ResponseKind()
	resp.SetVersion(version)
	if _, err := testkit.ReadResponse(conn, resp); err != nil {
		b.t.Fatalf("reading the response to %s v%d: %v", kmsg.NameForKey(req.Key()), version, err)
	}
	return resp.(R)
}

// create creates topics with this many partitions, and fails the test if one is rejected.
func (b *adminBroker) create(partitions int32, names ...string) {
	b.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	for _, name := range names {
		req.Topics = append(req.Topics, newTopicRow(name, partitions))
	}
	for _, row := range ask[*kmsg.CreateTopicsResponse](b, 7, req).Topics {
		expect.ErrorCode(b.t, "creation of topic "+row.Topic, row.ErrorCode, nil)
	}
}

func newTopicRow(name string, partitions int32, settings ...string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, partitions, -1
	for i := 0; i+1 < len(settings); i += 2 {
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = settings[i], &settings[i+1]
		t.Configs = append(t.Configs, c)
	}
	return t
}

func metadataOf(names ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range names {
		t := kmsg.NewMetadataRequestTopic()
		t.Topic = &name
		req.Topics = append(req.Topics, t)
	}
	return req
}
