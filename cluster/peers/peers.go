package peers

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Config configures Peers. Its functions are called at any time, from any goroutine, and must not block.
type Config struct {
	// NodeID returns this node's ID, or -1 while it has none.
	NodeID func() int32
	// ClusterID returns this node's cluster ID, or "" while it is unknown. Two nodes reject each other if both have a
	// cluster ID and the IDs differ.
	ClusterID func() string
	// Directory is the ID of this node's metadata directory. It distinguishes this node from another broker that took over
	// its node ID.
	Directory [16]byte
	// Instance identifies this process to other nodes. If it is 0, a random value is used.
	Instance uint64
	// Replaced reports whether a node ID now belongs to a broker with a different directory ID. It may be nil.
	Replaced func(node int32, directory [16]byte) bool
	// Unexpected reports whether the process at a node's address isn't that node, although it has the node's ID. No
	// outgoing connection to it is kept, so that the node is found once it runs elsewhere. It may be nil.
	Unexpected func(node int32, directory [16]byte) bool
	// Key is the cluster key: at least minKeyBytes random bytes. Without a key or certificates, connections are plain,
	// unauthenticated TCP.
	Key []byte
	// CertFile, KeyFile and CAFile are PEM files with this node's certificate, its private key, and the CA that signed
	// all nodes' certificates. They take precedence over Key.
	CertFile, KeyFile, CAFile string
	// IsBroker is called for a certificate that the CA has signed, and returns an error if the certificate doesn't
	// identify a broker. If IsBroker is nil, all such certificates are accepted.
	IsBroker func(own, peer *x509.Certificate) error
	// Address returns the address of a node's internal port, HOST:PORT, or "" if that isn't known.
	Address func(node int32) string
	// Logger may be nil, which disables logging.
	Logger *slog.Logger
	// Dial opens TCP connections. If it is nil, net.Dialer is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Handler receives messages and requests. Its methods are called concurrently.
type Handler interface {
	// Raft handles a message. Messages of one node arrive in order, one at a time: the next one waits until Raft returns.
	// The handler may retain the message.
	Raft(from int32, message []byte)
	// Call handles a request; from is -1 for a node that has no ID yet. The context is cancelled when the connection
	// closes or the other side stops waiting. The handler may retain the request. A response larger than maxControlMessage
	// closes the connection.
	Call(ctx context.Context, from int32, request []byte) []byte
	// Lost reports that a node's process has exited: its connections have closed, and its port is closed or belongs to
	// another process. It is called once per process, before any message from the node's next process is delivered.
	Lost(exit Exit)
}

// Exit identifies a process that has exited.
type Exit struct {
	Node int32
	// Instance is the Peers.Instance of the process that exited. The exit may be reported long after the node was
	// restarted.
	Instance uint64
	// Replaced is set if the only evidence of the exit is that another process now has the node's ID or address.
	Replaced bool
}

type notSent struct{}

func (notSent) Error() string { return "not sent" }
func (notSent) NotSent() bool { return true }

// Errors of Call, CallAddress and Dial.
var (
	// errNotSent means that the request was certainly not executed, because it was never sent. Code that does not import
	// this package can look for an error in the chain with the method NotSent() bool.
	errNotSent error = notSent{}
	// errInterrupted means that the request may already have been executed, or may be executed later.
	errInterrupted = errors.New("the connection closed before the response arrived")
	// errUnknownAddress wraps errNotSent: the node's address is unknown.
	errUnknownAddress = fmt.Errorf("%w: the node's address isn't known", errNotSent)
	// errSelf wraps errNotSent: the address is this process's own.
	errSelf = fmt.Errorf("%w: the address belongs to this node", errNotSent)
	// errClosed wraps errNotSent: this node is stopping.
	errClosed = fmt.Errorf("%w: this node is stopping", errNotSent)
	// errTooLarge wraps errNotSent: the request is larger than maxControlMessage.
	errTooLarge = fmt.Errorf("%w: the message is larger than %d bytes", errNotSent, maxControlMessage)
	// errBusy wraps errNotSent: too many requests to that node are already pending.
	errBusy = fmt.Errorf("%w: too many requests to the node are pending", errNotSent)
)

// Peers connects this node to the other nodes of the cluster.
type Peers struct {
	cfg         Config
	log         *slog.Logger
	creds       atomic.Pointer[credentials] // replaced when the certificate files change
	reloadError atomic.Pointer[error]       // the outcome of the latest reload of those files; nil before the first
	instance    uint64
	start       time.Time
	ctx         context.Context
	stop        context.CancelFunc
	handler     atomic.Pointer[Handler]
	kafka       *kafkaListener
	rejections  rejectionLog
	writers     sync.Pool // pool of *bufio.Writer
	readers     sync.Pool // pool of *bufio.Reader
	work        sync.WaitGroup
	sweepOnce   sync.Once
	connCount   atomic.Uint64 // number of connections created so far

	mu         sync.Mutex
	closed     bool
	served     bool
	nodes      map[int32]*node
	links      map[int32]*link
	callers    map[int32]*caller
	conns      map[*conn]struct{}
	handshakes []*handshake // inbound handshakes in progress, oldest first
}

// New creates a Peers that doesn't connect or listen yet. It fails if the key or the certificates are invalid.
func New(cfg Config) (*Peers, error) {
	creds, err := newCredentials(cfg)
	if err != nil {
		return nil, err
	}
	if cfg.Replaced == nil {
		cfg.Replaced = func(int32, [16]byte) bool { return false }
	}
	if cfg.Unexpected == nil {
		cfg.Unexpected = func(int32, [16]byte) bool { return false }
	}
	if cfg.Dial == nil {
		cfg.Dial = new(net.Dialer).DialContext
	}
	log := cfg.Logger
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	var instance [8]byte
	if _, err := rand.Read(instance[:]); err != nil {
		return nil, err
	}
	p := &Peers{
		cfg: cfg, log: log, instance: cmp.Or(cfg.Instance, binary.BigEndian.Uint64(instance[:])|1), start: time.Now(),
		kafka:      newKafkaListener(),
		rejections: rejectionLog{log: log},
		nodes:      map[int32]*node{}, links: map[int32]*link{}, callers: map[int32]*caller{}, conns: map[*conn]struct{}{},
	}
	p.creds.Store(creds)
	p.writers.New = func() any { return bufio.NewWriterSize(nil, bufferBytes) }
	p.readers.New = func() any { return bufio.NewReaderSize(nil, bufferBytes) }
	p.ctx, p.stop = context.WithCancel(context.Background())
	if cfg.CertFile != "" {
		p.background(p.watchCertificates)
	}
	return p, nil
}

// Instance returns the number that distinguishes this process from other processes of the same node. It is never 0.
func (p *Peers) Instance() uint64 { return p.instance }

// SetHandler sets the receiver of messages and requests. Until it is called, Raft and Control connections are rejected,
// and the other nodes retry.
func (p *Peers) SetHandler(h Handler) { p.handler.Store(&h) }

// secure reports whether connections are authenticated and encrypted.
func (p *Peers) secure() bool { return p.creds.Load() != nil }

// Close closes all connections and waits for all goroutines to exit. It doesn't wait for Handler calls, which may be
// blocked on a component that has already stopped. No further messages are sent. Close can be called more than once.
func (p *Peers) Close() {
	p.mu.Lock()
	p.closed = true
	conns := slices.Collect(maps.Keys(p.conns))
	handshakes := p.handshakes
	p.handshakes = nil
	p.mu.Unlock()
	p.stop()
	_ = p.kafka.Close()
	for _, h := range handshakes {
		_ = h.raw.Close()
	}
	for _, c := range conns {
		c.close(errClosed, true)
	}
	p.work.Wait()
}

// background runs f in a goroutine for which Close waits. It returns false after Close.
func (p *Peers) background(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.backgroundLocked(f)
}

func (p *Peers) backgroundLocked(f func()) bool {
	if p.closed {
		return false
	}
	p.work.Go(f)
	return true
}

// nanos returns the time since the start in nanoseconds, never 0.
func (p *Peers) nanos() int64 { return int64(time.Since(p.start)) + 1 }

// Send sends a Raft message to a node without blocking. Messages arrive in order; a message is dropped if the node
// can't be reached or too many are queued. The message must not be modified afterwards. A message to this node itself
// is dropped.
func (p *Peers) Send(to int32, message []byte) {
	if to < 0 || to == p.cfg.NodeID() || len(message) == 0 || len(message) > maxRaftMessage {
		return
	}
	if l := p.linkTo(to); l != nil {
		l.send(message)
	}
}

// Call sends a request to a node's Handler and returns the response. It waits until ctx is done, but no longer than
// maxCallTimeout. The caller must not modify the request until Call returns. If Call returns errInterrupted or a
// context error, the request may still be queued for sending, so it must not be modified afterwards either.
func (p *Peers) Call(ctx context.Context, to int32, request []byte) ([]byte, error) {
	if to < 0 || to == p.cfg.NodeID() {
		return nil, errSelf
	}
	if len(request) > maxControlMessage-requestHead {
		return nil, errTooLarge
	}
	c, err := p.callerOf(to)
	if err != nil {
		return nil, err
	}
	return c.call(ctx, request)
}

// CallAddress is like Call, but sends the request to whichever node is at an address (HOST:PORT), over a separate
// connection.
func (p *Peers) CallAddress(ctx context.Context, address string, request []byte) ([]byte, error) {
	if len(request) > maxControlMessage-requestHead {
		return nil, errTooLarge
	}
	established, err := p.connect(ctx, address, control, -1)
	if err != nil {
		return nil, err
	}
	c := p.newConn(established, control, true)
	c.calls = newPendingCalls()
	if err := p.register(c, func() { p.readResponses(c) }); err != nil {
		_ = c.raw.Close()
		return nil, err
	}
	defer c.close(nil, true)
	return c.request(ctx, request)
}

// Dial opens a Kafka protocol connection to a node, which accepts it through its Listener.
func (p *Peers) Dial(ctx context.Context, to int32) (net.Conn, error) {
	if to < 0 || to == p.cfg.NodeID() {
		return nil, errSelf
	}
	address := p.cfg.Address(to)
	if address == "" {
		return nil, errUnknownAddress
	}
	established, err := p.connect(ctx, address, kafka, to)
	if err != nil {
		return nil, err
	}
	return established.nc, nil
}

// Listener returns the listener for Kafka connections from other nodes. It only receives connections while Serve is
// running.
func (p *Peers) Listener() net.Listener {
	p.kafka.taken.Store(true)
	return p.kafka
}
