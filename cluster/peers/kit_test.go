package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	testKey  = []byte("0123456789abcdef0123456789abcdef")
	otherKey = []byte("another key, and as good as that")
)

// network is a network in memory. Its ports can refuse, its links can be cut, and its processes can die.
type network struct {
	mu        sync.Mutex
	listeners map[string]*memListener
	cut       map[[2]string]bool // links (from, to) that deliver nothing
	conns     map[*memConn]struct{}
	life      map[string]int // how often the process at an address has died
}

func newNetwork() *network {
	return &network{listeners: map[string]*memListener{}, cut: map[[2]string]bool{}, conns: map[*memConn]struct{}{},
		life: map[string]int{}}
}

type memListener struct {
	net   *network
	addr  string
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
}

func (n *network) listen(addr string) *memListener {
	l := &memListener{net: n, addr: addr, conns: make(chan net.Conn, 1000), done: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[addr] = l
	return l
}

func (l *memListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

func (l *memListener) Close() error {
	l.once.Do(func() {
		l.net.mu.Lock()
		if l.net.listeners[l.addr] == l {
			delete(l.net.listeners, l.addr)
		}
		l.net.mu.Unlock()
		close(l.done)
		for {
			select {
			case c := <-l.conns:
				_ = c.Close()
			default:
				return
			}
		}
	})
	return nil
}

func (l *memListener) Addr() net.Addr { return memAddr(l.addr) }

type memAddr string

func (memAddr) Network() string  { return "tcp" }
func (a memAddr) String() string { return string(a) }

// memConn is one end of a connection. What is written while its link is cut is lost.
type memConn struct {
	net.Conn
	net      *network
	from, to string
}

func (c *memConn) RemoteAddr() net.Addr { return memAddr(c.to) }

func (c *memConn) Write(b []byte) (int, error) {
	c.net.mu.Lock()
	cut := c.net.cut[[2]string{c.from, c.to}]
	c.net.mu.Unlock()
	if cut {
		return len(b), nil
	}
	n, err := c.Conn.Write(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = &net.OpError{Op: "write", Net: "tcp", Err: os.NewSyscallError("write", syscall.EPIPE)}
	}
	return n, err
}

func (c *memConn) Close() error {
	c.net.mu.Lock()
	delete(c.net.conns, c)
	cut := c.net.cut[[2]string{c.from, c.to}]
	c.net.mu.Unlock()
	if cut {
		return c.SetDeadline(time.Unix(1, 0)) // the other side doesn't notice
	}
	return c.Conn.Close()
}

// dialer returns the dial function of the process at an address.
func (n *network) dialer(from string) func(context.Context, string, string) (net.Conn, error) {
	n.mu.Lock()
	life := n.life[from]
	n.mu.Unlock()
	return func(ctx context.Context, _, to string) (net.Conn, error) {
		n.mu.Lock()
		if n.life[from] != life {
			n.mu.Unlock()
			return nil, errors.New("dead")
		}
		l, cut := n.listeners[to], n.cut[[2]string{from, to}] || n.cut[[2]string{to, from}]
		n.mu.Unlock()
		if cut {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		if l == nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
		}
		a, b := net.Pipe()
		near, far := &memConn{Conn: a, net: n, from: from, to: to}, &memConn{Conn: b, net: n, from: to, to: from}
		n.mu.Lock()
		n.conns[near], n.conns[far] = struct{}{}, struct{}{}
		n.mu.Unlock()
		l.conns <- far
		return near, nil
	}
}

// setCut cuts or repairs the link between two addresses, in both directions.
func (n *network) setCut(a, b string, cut bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]string{a, b}], n.cut[[2]string{b, a}] = cut, cut
}

// kill does what the kernel does when a process dies: its port refuses connections, and its connections end.
func (n *network) kill(addr string) {
	n.mu.Lock()
	l := n.listeners[addr]
	n.mu.Unlock()
	if l != nil {
		_ = l.Close()
	}
	n.end(addr)
}

// end ends the connections of the process at an address and prevents new ones.
func (n *network) end(addr string) {
	n.mu.Lock()
	n.life[addr]++
	var conns []*memConn
	for c := range n.conns {
		if c.from == addr {
			conns = append(conns, c)
		}
	}
	n.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}

// recorder is a Handler that records its calls.
type recorder struct {
	mu     sync.Mutex
	raft   map[int32][]string
	lost   []int32
	lostAt []time.Time
	events []string
	onRaft func(from int32, message []byte)
	onCall func(ctx context.Context, from int32, request []byte) []byte
}

func (r *recorder) Raft(from int32, message []byte) {
	r.mu.Lock()
	if r.raft == nil {
		r.raft = map[int32][]string{}
	}
	r.raft[from] = append(r.raft[from], string(message))
	r.events = append(r.events, fmt.Sprintf("raft %d", from))
	on := r.onRaft
	r.mu.Unlock()
	if on != nil {
		on(from, message)
	}
}

func (r *recorder) Call(ctx context.Context, from int32, request []byte) []byte {
	r.mu.Lock()
	r.events = append(r.events, fmt.Sprintf("call %d", from))
	on := r.onCall
	r.mu.Unlock()
	if on != nil {
		return on(ctx, from, request)
	}
	return append([]byte(fmt.Sprintf("%d: ", from)), request...)
}

func (r *recorder) Lost(exit Exit) {
	node := exit.Node
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost = append(r.lost, node)
	r.lostAt = append(r.lostAt, time.Now())
	r.events = append(r.events, fmt.Sprintf("lost %d", node))
}

func (r *recorder) messages(from int32) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.raft[from])
}

func (r *recorder) losses() []int32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.lost)
}

func (r *recorder) happened() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.events)
}

// logged collects a logger's output.
type logged struct{ testkit.Output }

func (l *logged) count(text string) int { return strings.Count(l.String(), text) }

// checkCount checks how often a text was logged, and prints the log if the count is wrong.
func (l *logged) checkCount(t *testing.T, text string, want int) {
	t.Helper()
	if got := l.count(text); got != want {
		t.Errorf("occurrences of %q in the log: got %d, want %d; log:\n%v", text, got, want, l)
	}
}

// checkCountBetween is like checkCount, for an inclusive range.
func (l *logged) checkCountBetween(t *testing.T, text string, least, most int) {
	t.Helper()
	if got := l.count(text); got < least || got > most {
		t.Errorf("occurrences of %q in the log: got %d, want %d to %d; log:\n%v", text, got, least, most, l)
	}
}

// checkResponse checks that a call has succeeded with a response.
func checkResponse(t *testing.T, what string, response []byte, err error, want string) {
	t.Helper()
	if expect.ErrorIs(t, what, err, nil) {
		expect.Equal(t, "response to the "+what, string(response), want)
	}
}

// onLoopback runs n nodes on real sockets until the test ends. node returns the credentials and the handler of each.
func onLoopback(t *testing.T, n int32, node func(id int32) (Config, Handler)) (all []*Peers) {
	t.Helper()
	listeners := map[int32]net.Listener{}
	for id := range n {
		listeners[id] = testkit.Listen(t)
	}
	for id := range n {
		cfg, handler := node(id)
		cfg.NodeID, cfg.ClusterID = func() int32 { return id }, func() string { return "c" }
		cfg.Address = func(id int32) string { return listeners[id].Addr().String() }
		p, err := New(cfg)
		testkit.Check(t, err)
		p.SetHandler(handler)
		done := make(chan error, 1)
		go func() { done <- p.Serve(context.Background(), listeners[id]) }()
		t.Cleanup(func() {
			p.Close()
			expect.ErrorIs(t, fmt.Sprintf("Serve of node %d", id), <-done, nil)
		})
		all = append(all, p)
	}
	return all
}

// cluster has a few nodes in a network of their own. A node's address is addressOf its ID.
type cluster struct {
	t   *testing.T
	net *network
	key []byte
	mu  sync.Mutex
	at  map[int32]string // addresses that others have of a node, if not addressOf
}

func addressOf(id int32) string { return fmt.Sprintf("node%d:9093", id) }

type member struct {
	*Peers
	got  *recorder
	id   int32
	addr string
	log  *logged
	c    *cluster
	done chan error
	stop context.CancelFunc

	killed bool
}

func (c *cluster) address(id int32) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a, ok := c.at[id]; ok {
		return a
	}
	return addressOf(id)
}

// look makes all nodes look for a node at another address.
func (c *cluster) look(id int32, address string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.at == nil {
		c.at = map[int32]string{}
	}
	c.at[id] = address
}

// start starts a node's process; change may change its configuration.
func (c *cluster) start(id int32, change ...func(*Config)) *member {
	c.t.Helper()
	m := &member{id: id, addr: addressOf(id), log: &logged{}, c: c, done: make(chan error, 1), got: &recorder{}}
	cfg := Config{
		NodeID: func() int32 { return id }, ClusterID: func() string { return "the cluster" }, Key: c.key, Address: c.address,
		Logger: slog.New(slog.NewTextHandler(m.log, &slog.HandlerOptions{Level: slog.LevelInfo})), Dial: c.net.dialer(m.addr),
	}
	for _, f := range change {
		f(&cfg)
	}
	var err error
	if m.Peers, err = New(cfg); err != nil {
		c.t.Fatal(err)
	}
	m.SetHandler(m.got)
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	l := c.net.listen(m.addr)
	go func() { m.done <- m.Serve(ctx, l) }()
	c.t.Cleanup(func() {
		stop()
		if err := <-m.done; err != nil && !m.killed {
			c.t.Errorf("Serve of node %d: got the error %q, want none", id, err)
		}
		m.done <- nil
	})
	synctest.Wait()
	return m
}

// kill lets a node's process die: from now on, others see nothing of it.
func (m *member) kill() {
	m.killed = true
	m.c.net.kill(m.addr)
	m.stop()
}

// inMemory runs a test in simulated time (testing/synctest), with a cluster key and without.
func inMemory(t *testing.T, f func(t *testing.T, c *cluster)) {
	t.Helper()
	for name, key := range map[string][]byte{"with a key": testKey, "without a key": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, &cluster{t: t, net: newNetwork(), key: key}) })
		})
	}
}

// settle lets running work go on for some simulated time.
func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
