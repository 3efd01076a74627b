package chaos

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// gate stands between a client and the network. Cutting it looks to the broker as if the client's process had been
// killed. Pausing it has the effect of a process that was stopped and continues later without noticing.
type gate struct {
	patience time.Duration // how long it goes on calling

	mu    sync.Mutex
	cond  *sync.Cond
	shut  bool
	gone  bool
	conns map[net.Conn]bool
}

// dialPatience is how long a client tries to reach the only broker after that was killed, so that it sends its last
// request again instead of giving up.
const dialPatience = 3 * time.Second

var errCut = errors.New("this client was killed")

func newGate(patience time.Duration) *gate {
	g := &gate{patience: patience, conns: map[net.Conn]bool{}}
	g.cond = sync.NewCond(&g.mu)
	return g
}

// pass waits while the gate is paused. It returns false if the client was killed.
func (g *gate) pass() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.shut && !g.gone {
		g.cond.Wait()
	}
	if g.gone {
		return errCut
	}
	return nil
}

func (g *gate) pause(on bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.shut = on
	g.cond.Broadcast()
}

func (g *gate) cut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.gone = true
	for c := range g.conns {
		_ = c.Close()
	}
	g.cond.Broadcast()
}

func (g *gate) dial(ctx context.Context, network, host string) (net.Conn, error) {
	if err := g.pass(); err != nil {
		return nil, err
	}
	c, err := (&net.Dialer{}).DialContext(ctx, network, host)
	for end := time.Now().Add(g.patience); err != nil; c, err = (&net.Dialer{}).DialContext(ctx, network, host) {
		if gone := g.pass(); gone != nil || ctx.Err() != nil || time.Now().After(end) {
			return nil, err
		}
		wake.Sleep(ctx, 5*time.Millisecond)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.gone {
		_ = c.Close()
		return nil, errCut
	}
	g.conns[c] = true
	return &gated{Conn: c, g: g}, nil
}

// gated is a connection behind a gate.
type gated struct {
	net.Conn
	g *gate
}

func (c *gated) Write(b []byte) (int, error) {
	if err := c.g.pass(); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c *gated) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if gone := c.g.pass(); gone != nil {
		return 0, gone
	}
	return n, err
}

func (c *gated) Close() error {
	c.g.mu.Lock()
	delete(c.g.conns, c.Conn)
	c.g.mu.Unlock()
	return c.Conn.Close()
}
