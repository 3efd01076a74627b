package interbroker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	// ErrBusy means that too many requests to a broker are in flight.
	ErrBusy = errors.New("too many requests in flight to the broker")
	// errTimeout means that a broker did not respond in time. It may or may not have executed the request.
	errTimeout = errors.New("timed out waiting for the broker's response")
	// ErrUnsupportedVersion means that a broker does not support the version of a request, for example because it runs an
	// earlier release. The request was not sent.
	ErrUnsupportedVersion = errors.New("the broker does not support this version of the request")
	// errClosed means that the client was closed.
	errClosed = errors.New("the inter-broker client is closed")
)

const (
	// DefaultTimeout is the default request timeout, including the time to connect. It is approximately the time after
	// which an unresponsive broker is fenced.
	DefaultTimeout = 3 * time.Second
	// defaultMaxRequests is the default limit of in-flight requests per connection.
	defaultMaxRequests = 64
	// maxResponseBytes limits the size of a response. Responses between brokers are about as large as their requests.
	maxResponseBytes = 64 << 20
)

// Config configures a Client.
type Config struct {
	// Dial connects to a broker.
	Dial func(ctx context.Context, node int32) (net.Conn, error)
	// ClientID is the client ID in the request headers.
	ClientID string
	// Timeout is the request timeout; 0 means DefaultTimeout.
	Timeout time.Duration
	// MaxRequests is how many requests may be in flight on a connection; 0 means defaultMaxRequests.
	MaxRequests int
	// Connections is the maximum number of connections per broker; 0 means 1. A request uses an idle connection if
	// possible, because a broker responds to each connection's requests in order and a slow request blocks those behind
	// it.
	Connections int
	// ChecksVersions makes the client send ApiVersions when it connects. A request that the broker doesn't support then
	// fails with ErrUnsupportedVersion and isn't sent. If it were sent, the broker would close the connection, which would
	// fail the other in-flight requests. Set the field if requests may go to a broker that runs an earlier release.
	ChecksVersions bool
}

// Client sends requests to other brokers.
type Client struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	links  sync.WaitGroup

	mu     sync.Mutex
	closed bool
	byNode map[int32][]*link
}

// New creates a client. It connects when the first request is sent.
func New(cfg Config) *Client {
	if cfg.Timeout <= 0 {
		cfg.Timeout = DefaultTimeout
	}
	if cfg.MaxRequests <= 0 {
		cfg.MaxRequests = defaultMaxRequests
	}
	cfg.Connections = max(cfg.Connections, 1)
	c := &Client{cfg: cfg, byNode: map[int32][]*link{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Request sends a request to a broker. The caller must set the request's version, and must not change the request
// afterwards. The done callback may be called before Request returns, and is never called with locks held.
func (c *Client) Request(node int32, r kmsg.Request, done func(kmsg.Response, error)) {
	x := call{request: r, done: done, deadline: time.Now().Add(c.cfg.Timeout)}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		done(nil, errClosed)
		return
	}
	taken := c.linkTo(node).tryAdd(x)
	c.mu.Unlock()
	if !taken {
		done(nil, brokerError(node, ErrBusy))
	}
}

// linkTo returns the link to the broker that has the fewest in-flight requests. It creates a new link instead if all
// are busy and Config.Connections allows another one. mu is held.
func (c *Client) linkTo(node int32) *link {
	var least *link
	fewest := 0
	for _, l := range c.byNode[node] {
		if n := l.inFlight(); least == nil || n < fewest {
			least, fewest = l, n
		}
	}
	atLimit := len(c.byNode[node]) >= c.cfg.Connections
	if least != nil && (fewest == 0 || atLimit) {
		return least
	}

	added := &link{c: c, node: node, more: make(chan struct{}, 1)}
	c.byNode[node] = append(c.byNode[node], added)
	c.links.Go(added.run)
	return added
}

// Close closes all connections. Requests in flight fail with errClosed. Close returns when all goroutines have exited.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.cancel()
	c.links.Wait()
}

// removeLink removes a link, so that the next request reconnects.
func (c *Client) removeLink(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	left := slices.DeleteFunc(c.byNode[l.node], func(other *link) bool { return other == l })
	c.byNode[l.node] = left
	if len(left) == 0 {
		delete(c.byNode, l.node)
	}
}

func brokerError(node int32, err error) error { return fmt.Errorf("broker %d: %w", node, err) }
