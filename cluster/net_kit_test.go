package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// testNet connects the nodes of a test. A node that is cut off neither sends nor receives. The others are told when a
// node is lost.
type testNet struct {
	mu     sync.Mutex
	nodes  map[int32]*testNode
	cut    map[int32]bool
	links  map[[2]int32]chan []byte
	all    []*testNode   // also those that the others have lost
	config func(*Config) // changes the configuration of nodes that are started; nil means no change
	// sending waits for the messages that are in progress.
	sending sync.WaitGroup
	// answers, if set, may answer a call instead of the called node. It does if instead is true.
	answers func(to int32, request []byte) (answer []byte, err error, instead bool)
}

// linkTime is how long a message takes. Without it synctest's clock would stand still while nodes exchange
// many messages.
const linkTime = 100 * time.Microsecond

type testTransport struct {
	net  *testNet
	self int32
}

type notSent struct{ error }

func (notSent) NotSent() bool { return true }

func (n *testNet) reach(from, to int32) *testNode {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cut[from] || n.cut[to] {
		return nil
	}
	return n.nodes[to]
}

// cutOff cuts a node off from the others, or connects it again.
func (n *testNet) cutOff(id int32, off bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[id] = off
}

func (n *testNet) reconnectAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
}

func (t testTransport) Send(to int32, message []byte) {
	key := [2]int32{t.self, to}
	t.net.mu.Lock()
	link := t.net.links[key]
	if link == nil {
		link = make(chan []byte, 1000)
		t.net.links[key] = link
		t.net.sending.Go(func() {
			for m := range link {
				time.Sleep(linkTime)
				if n := t.net.reach(t.self, to); n != nil {
					n.Raft(t.self, m)
				}
			}
		})
	}
	t.net.mu.Unlock()
	select {
	case link <- message:
	default:
	}
}

func (t testTransport) Call(ctx context.Context, to int32, request []byte) ([]byte, error) {
	t.net.mu.Lock()
	answers := t.net.answers
	t.net.mu.Unlock()
	if answers != nil {
		if a, err, instead := answers(to, request); instead {
			return a, err
		}
	}
	n := t.net.reach(t.self, to)
	if n == nil {
		return nil, notSent{errors.New("unreachable")}
	}
	return n.Call(ctx, t.self, request), nil
}

func (n *testNet) close() {
	n.mu.Lock()
	for _, l := range n.links {
		close(l)
	}
	n.mu.Unlock()
	n.sending.Wait()
}

// start starts a node of the cluster with its data in fs.
func (n *testNet) start(t testing.TB, id int32, fs vfs.FS, voters ...int32) *testNode {
	t.Helper()
	return n.startIn(t, id, fs, []string{"/data"}, voters...)
}

// startIn is start for a node with several data directories.
func (n *testNet) startIn(t testing.TB, id int32, fs vfs.FS, dirs []string, voters ...int32) *testNode {
	t.Helper()
	node, err := newNodeIn(t, fs, dirs, func(c *Config) {
		c.NodeID, c.Voters, c.ClusterID = id, voters, "the-cluster-of-the-test"
		c.Transport = testTransport{n, id}
		c.Internal, c.Directory = fmt.Sprintf("127.0.0.1:%d", 9093+id), metadata.DirectoryID{15: byte(id)}
		c.Endpoints = []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "localhost", Port: 9092 + id}}
		if n.config != nil {
			n.config(c)
		}
	})
	testkit.Check(t, err)
	n.mu.Lock()
	n.nodes[id], n.all = node, append(n.all, node)
	n.mu.Unlock()
	node.run()
	return node
}

// kill ends a node without warning and tells the others.
func (n *testNet) kill(id int32) vfs.FS {
	n.mu.Lock()
	node := n.nodes[id]
	delete(n.nodes, id)
	n.mu.Unlock()
	fs := node.kill()
	n.lose(id)
	return fs
}

// lose tells the others that a node's process is gone.
func (n *testNet) lose(id int32) {
	n.mu.Lock()
	delete(n.nodes, id)
	rest := slices.Collect(maps.Values(n.nodes))
	n.mu.Unlock()
	for _, other := range rest {
		other.Lost(quorum.ProcessExit{Node: id})
	}
}

func newTestNet() *testNet {
	return &testNet{nodes: map[int32]*testNode{}, cut: map[int32]bool{}, links: map[[2]int32]chan []byte{}}
}

// withNet runs a test in virtual time, with a net whose nodes are stopped when the test returns.
func withNet(t *testing.T, test func(t *testing.T, net *testNet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		net := newTestNet()
		defer net.stop()
		test(t, net)
	})
}

// controller waits until all running nodes agree on a controller, and returns it.
func (n *testNet) controller(t testing.TB) *testNode {
	t.Helper()
	var leaders []int32
	for range 1000 {
		leaders = nil
		n.mu.Lock()
		for id, node := range n.nodes {
			if !n.cut[id] {
				leaders = append(leaders, node.Quorum().LeaderID)
			}
		}
		n.mu.Unlock()
		slices.Sort(leaders)
		if leaders = slices.Compact(leaders); len(leaders) == 1 && leaders[0] >= 0 && n.nodes[leaders[0]] != nil {
			return n.nodes[leaders[0]]
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("controllers that the nodes name after 10 s: got %v, want one running node", leaders)
	return nil
}

// up waits until the nodes are part of the cluster.
func up(t testing.TB, nodes ...*testNode) {
	t.Helper()
	for _, n := range nodes {
		<-n.Ready()
		n.SetReady()
	}
	for _, n := range nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
		if err := n.AwaitUnfenced(ctx); err != nil {
			t.Fatalf("waiting for broker %d to be unfenced: %v", n.NodeID(), err)
		}
		cancel()
	}
}

// awaitImage waits until ok is true for a node's metadata. want describes such metadata.
func awaitImage(t testing.TB, n *testNode, want string, ok func(*metadata.Image) bool) {
	t.Helper()
	for range 3000 {
		if ok(n.Image()) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("metadata of node %d after 30 s: want %s, got%s", n.NodeID(), want, describeImage(n.Image()))
}

// describeImage lists the brokers and partitions, one on each line.
func describeImage(img *metadata.Image) string {
	text := fmt.Sprintf(" at index %d:", img.Index)
	for _, b := range img.Brokers() {
		text += fmt.Sprintf("\nbroker %d: fenced %t, full %t", b.ID, b.Fenced, b.Full)
	}
	for topic := range img.Topics() {
		for number, p := range topic.Partitions {
			text += fmt.Sprintf("\n%s-%d: leader %d, replicas %v, ISR %v", topic.Name, number, p.Leader, p.Replicas, p.ISR)
		}
	}
	return text
}

func awaitFenced(t testing.TB, n *testNode, broker int32) {
	t.Helper()
	awaitImage(t, n, fmt.Sprintf("broker %d fenced", broker),
		func(img *metadata.Image) bool { return img.Broker(broker).Fenced })
}

func awaitUnfenced(t testing.TB, n *testNode, broker int32) {
	t.Helper()
	awaitImage(t, n, fmt.Sprintf("broker %d unfenced", broker),
		func(img *metadata.Image) bool { return img.Broker(broker) != nil && !img.Broker(broker).Fenced })
}

func awaitTopic(t testing.TB, n *testNode, topic string) {
	t.Helper()
	awaitImage(t, n, "the topic "+topic, func(img *metadata.Image) bool { return img.Topic(topic) != nil })
}

// awaitQuorum waits until ok is true for the quorum as a node knows it. want describes such a quorum.
func awaitQuorum(t testing.TB, n *testNode, want string, ok func(quorum.Quorum) bool) {
	t.Helper()
	for range 3000 {
		if ok(n.Quorum()) {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("quorum of node %d after 30 s: got %+v, want %s", n.NodeID(), n.Quorum(), want)
}

func awaitThreeVoters(t testing.TB, n *testNode) {
	t.Helper()
	awaitQuorum(t, n, "three voters", func(q quorum.Quorum) bool { return len(q.Voters) == 3 })
}

func three(t testing.TB, net *testNet) (a, b, c *testNode) {
	t.Helper()
	a, b, c = net.start(t, 1, newMem(), 1, 2, 3), net.start(t, 2, newMem(), 1, 2, 3), net.start(t, 3, newMem(), 1, 2, 3)
	up(t, a, b, c)
	return a, b, c
}

// threeAndController starts three nodes, which run until the test's end. It returns the controller and one
// of the others.
func threeAndController(t testing.TB) (net *testNet, controller, other *testNode) {
	t.Helper()
	net = newTestNet()
	t.Cleanup(net.stop)
	three(t, net)
	controller = net.controller(t)
	return net, controller, net.nodes[controller.NodeID()%3+1]
}

func (n *testNet) stop() {
	n.mu.Lock()
	n.nodes = map[int32]*testNode{}
	n.mu.Unlock()
	for _, node := range n.all {
		node.stop()
	}
	n.close()
}
