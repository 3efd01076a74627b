package proc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/netproxy"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Clients is the place of all clients in a cluster's network. Each node's place is its Place.
const Clients = "clients"

// ClusterConfig describes a cluster of processes.
type ClusterConfig struct {
	// Nodes is the number of nodes. They bootstrap together.
	Nodes int
	// Key is the cluster's key; empty for none.
	Key string
	// Links puts a netproxy between all nodes, and between nodes and clients. It needs loopback addresses beyond
	// 127.0.0.1, which only Linux has.
	Links bool
	// Args are flags of every node. NodeArgs returns the flags of one node, counted from 0.
	Args     []string
	NodeArgs func(i int) []string
}

// Cluster is a cluster of processes on loopback. Node i has the id i+1.
type Cluster struct {
	Nodes []*Broker
	// Net is the network between the nodes; nil without links.
	Net *netproxy.Network

	cfg     ClusterConfig
	bin     string
	gossips []string // where nodes are joined
}

// Place returns a node's place in the cluster's network.
func Place(i int) string { return "node " + strconv.Itoa(i+1) }

// With links, nodes and their fronts have addresses of their own. Without links, all nodes are at 127.0.0.1.
func nodeHost(i int) string  { return fmt.Sprintf("127.0.0.%d", 11+i) }
func frontHost(i int) string { return fmt.Sprintf("127.0.0.%d", 111+i) }

// StartCluster starts a cluster, and waits until all nodes are up and nothing is wrong. The cluster stops when the test
// ends.
func StartCluster(t testing.TB, cfg ClusterConfig) *Cluster {
	t.Helper()
	c := NewCluster(t, cfg)
	StartTogether(t, c.Nodes...)
	if err := c.AwaitWell(t.Context(), startLimit); err != nil {
		t.Fatal(err)
	}
	return c
}

// StartTogether starts brokers that become ready only together, and waits until all are up.
func StartTogether(t testing.TB, brokers ...*Broker) {
	t.Helper()
	for _, b := range brokers {
		testkit.Check(t, b.Begin())
	}
	for _, b := range brokers {
		testkit.Check(t, b.AwaitUp())
	}
}

// NewCluster is StartCluster without starting the nodes.
func NewCluster(t testing.TB, cfg ClusterConfig) *Cluster {
	t.Helper()
	c := &Cluster{cfg: cfg, bin: Binary(t)}
	if cfg.Links {
		if runtime.GOOS != "linux" {
			t.Skip("loopback has one address here")
		}
		c.Net = netproxy.New()
		t.Cleanup(func() {
			if err := c.Net.Close(); err != nil {
				t.Error(err)
			}
		})
	}
	for i := range cfg.Nodes {
		c.place(t, &Broker{HTTP: freeAddr(t), Dir: t.TempDir(), bin: c.bin}, "--node-id", strconv.Itoa(i+1),
			"--bootstrap-expect", strconv.Itoa(cfg.Nodes))
	}
	for i, b := range c.Nodes { // now that all their addresses are known
		b.args = append(b.args, c.common(i)...)
		b.endWith(t)
	}
	return c
}

// Add adds a node that will join the cluster when it is started.
func (c *Cluster) Add(t testing.TB, args ...string) *Broker {
	t.Helper()
	b := &Broker{HTTP: freeAddr(t), Dir: t.TempDir(), bin: c.bin}
	c.place(t, b, args...)
	b.args = append(b.args, c.common(len(c.Nodes)-1)...)
	b.endWith(t)
	return b
}

// Adopt makes a single broker that isn't running the first node of a cluster, to which others can be added.
func Adopt(t testing.TB, b *Broker, cfg ClusterConfig) *Cluster {
	t.Helper()
	c := &Cluster{cfg: cfg, bin: b.bin}
	c.place(t, b)
	b.args = append(b.args, c.common(0)...)
	return c
}

// common returns the flags of node i: those of all nodes, and its own.
func (c *Cluster) common(i int) []string {
	args := []string{"--join", strings.Join(c.gossips, ",")}
	if c.cfg.Key != "" {
		args = append(args, "--cluster-key", c.cfg.Key)
	}
	args = append(args, c.cfg.Args...)
	if c.cfg.NodeArgs != nil {
		args = append(args, c.cfg.NodeArgs(i)...)
	}
	return args
}

// place assigns a node's addresses.
func (c *Cluster) place(t testing.TB, b *Broker, args ...string) {
	t.Helper()
	i := len(c.Nodes)
	c.Nodes = append(c.Nodes, b)
	var internal, gossip string
	if c.Net == nil {
		if b.listen == "" {
			b.listen = freeAddr(t)
		}
		b.Addr, internal, gossip = b.listen, freeAddr(t), freeAddr(t)
		c.gossips = append(c.gossips, gossip)
	} else {
		host, front := nodeHost(i), frontHost(i)
		b.listen, internal, gossip = freeAddrOf(t, host, front), freeAddrOf(t, host, front), freeAddrOf(t, host, front)
		c.Net.Place(netip.MustParseAddr(host), Place(i))
		b.Addr = b.front(t, c.Net, i, b.listen, false)
		b.front(t, c.Net, i, internal, false)
		c.gossips = append(c.gossips, b.front(t, c.Net, i, gossip, true))
		args = append(args, "--advertise", b.Addr, "--cluster-advertise", front)
	}
	b.args = append(append(b.args, "--internal", internal, "--gossip", gossip), args...)
}

// front creates a front for one of a node's ports: the same port at another address, which the node advertises.
func (b *Broker) front(t testing.TB, n *netproxy.Network, i int, backend string, packets bool) string {
	t.Helper()
	_, port, _ := net.SplitHostPort(backend)
	f, err := n.Front(net.JoinHostPort(frontHost(i), port), Place(i), backend, Clients)
	if err == nil && packets {
		err = f.Packets()
	}
	if err != nil {
		t.Fatal(err)
	}
	b.fronts = append(b.fronts, f)
	return f.Addr()
}

// Addrs returns the addresses for clients, with commas between them.
func (c *Cluster) Addrs() string {
	var addrs []string
	for _, b := range c.Nodes {
		addrs = append(addrs, b.Addr)
	}
	return strings.Join(addrs, ",")
}

// Isolate sets the rule of all links between a node and the others, in both directions; with clients, also of the links
// between the node and its clients.
func (c *Cluster) Isolate(i int, clients bool, r netproxy.Rule) {
	for j := range c.Nodes {
		if j != i {
			c.Net.SetBoth(Place(i), Place(j), r)
		}
	}
	if clients {
		c.Net.SetBoth(Place(i), Clients, r)
	}
}

// Status is the cluster as one node sees it.
func (b *Broker) Status(ctx context.Context) (s httpapi.ClusterStatus, err error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+b.HTTP+"/cluster", nil)
	if err != nil {
		return s, err
	}
	response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
	if err != nil {
		return s, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return s, err
	}
	if response.StatusCode != http.StatusOK {
		return s, fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	return s, json.Unmarshal(body, &s)
}

const statusTimeout = 2 * time.Second

// AwaitMetadata waits until every running node has applied the metadata that any of them had at the time of the call.
// A change is acknowledged once the node that received it has applied it, so the others may not have it yet.
func (c *Cluster) AwaitMetadata(ctx context.Context, limit time.Duration) error {
	var latest int64
	err := c.Await(ctx, limit, func(s httpapi.ClusterStatus) error {
		latest = max(latest, s.Quorum.AppliedOffset)
		return nil
	})
	if err != nil {
		return err
	}
	return c.Await(ctx, limit, func(s httpapi.ClusterStatus) error {
		if s.Quorum.AppliedOffset < latest {
			return fmt.Errorf("the metadata is applied up to offset %d of %d", s.Quorum.AppliedOffset, latest)
		}
		return nil
	})
}

// AwaitWell waits until every running node has the earlier metadata changes, knows all nodes and reports no problem.
func (c *Cluster) AwaitWell(ctx context.Context, limit time.Duration) error {
	if err := c.AwaitMetadata(ctx, limit); err != nil {
		return err
	}
	return c.Await(ctx, limit, func(s httpapi.ClusterStatus) error {
		if len(s.Nodes) < len(c.Nodes) {
			return fmt.Errorf("%d of %d brokers are registered", len(s.Nodes), len(c.Nodes))
		}
		if !s.Healthy {
			return errors.New(strings.Join(s.Problems, ", "))
		}
		return nil
	})
}

// Await waits until every running node's view of the cluster satisfies a condition.
func (c *Cluster) Await(ctx context.Context, limit time.Duration, wanted func(httpapi.ClusterStatus) error) error {
	return testkit.Retry(ctx, limit, func() error {
		for i, b := range c.Nodes {
			if !b.Running() {
				continue
			}
			s, err := b.Status(ctx)
			if err == nil {
				err = wanted(s)
			}
			if err != nil {
				return fmt.Errorf("node %d: %w", i+1, err)
			}
		}
		return nil
	})
}

// InternalAddr is a node's own address for other nodes, not that of its front.
func (b *Broker) InternalAddr() string { return b.flag("--internal") }

// GossipAddr is a node's own address for gossip, not that of its front.
func (b *Broker) GossipAddr() string { return b.flag("--gossip") }

func (b *Broker) flag(name string) string {
	for i, a := range b.args {
		if a == name && i+1 < len(b.args) {
			return b.args[i+1]
		}
	}
	return ""
}

// Drop removes a flag and its value from the broker's command line.
func (b *Broker) Drop(name string) {
	for i, a := range b.args {
		if a == name && i+1 < len(b.args) {
			b.args = append(b.args[:i:i], b.args[i+2:]...)
			return
		}
	}
}

// With adds flags to the broker's command line.
func (b *Broker) With(args ...string) { b.args = append(b.args, args...) }
