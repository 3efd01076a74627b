package peers

import (
	"errors"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// link sends Raft messages to one node: it keeps a connection open, and queues messages while it connects.
type link struct {
	p    *Peers
	to   int32
	kick chan struct{} // signals the link to skip the backoff and connect immediately

	mu          sync.Mutex
	conn        *conn
	queue       [][]byte // messages that wait for a connection
	bytes       int
	paused      bool // set while the node is unreachable; new messages are then dropped
	lastError   string
	lastErrorAt time.Time
}

// linkTo returns the link to a node and creates it if necessary. It returns nil if there are too many links, or after
// Close.
func (p *Peers) linkTo(to int32) *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.links[to]
	if l == nil && len(p.links) < maxNodes {
		l = &link{p: p, to: to, kick: make(chan struct{}, 1)}
		if !p.backgroundLocked(l.run) {
			return nil
		}
		p.links[to] = l
	}
	return l
}

// kickLink makes the link to a node connect immediately, because the node has just connected to this one.
func (p *Peers) kickLink(to int32) {
	p.mu.Lock()
	l := p.links[to]
	p.mu.Unlock()
	if l != nil {
		wake.Signal(l.kick)
	}
}

func (l *link) send(message []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.conn != nil:
		l.conn.put(messageFrame(message))
	case !l.paused && fits(len(l.queue), l.bytes, len(message)):
		l.queue = append(l.queue, message)
		l.bytes += len(message)
	}
}

// run keeps the connection open until Close, or until the node has had no address for linkExpiry.
func (l *link) run() {
	p := l.p
	pause := time.Duration(0)
	unknown := time.Time{} // when the node's address became unknown
	for {
		if pause > 0 && !wake.SleepOr(p.ctx, pause, l.kick) {
			return
		}
		if p.ctx.Err() != nil {
			return
		}
		address := p.cfg.Address(l.to)
		if address == "" {
			l.drop()
			if unknown.IsZero() {
				unknown = time.Now()
			} else if time.Since(unknown) > linkExpiry {
				p.mu.Lock()
				delete(p.links, l.to)
				p.mu.Unlock()
				return
			}
			pause = maxBackoff
			continue
		}
		unknown = time.Time{}
		l.open()
		c, err := l.connect(address)
		if err != nil {
			l.drop()
			l.logFailure(address, err)
			pause = min(max(2*pause, minBackoff), maxBackoff)
			continue
		}
		began := time.Now()
		<-c.closed
		l.mu.Lock()
		l.conn = nil
		l.mu.Unlock()
		if time.Since(began) < backoffResetAfter {
			pause = min(max(2*pause, minBackoff), maxBackoff)
		} else {
			pause = 0
		}
	}
}

// connect opens the connection and sends the queued messages.
func (l *link) connect(address string) (*conn, error) {
	established, err := l.p.connect(l.p.ctx, address, raft, l.to)
	if err != nil {
		return nil, err
	}
	c := l.p.newConn(established, raft, true)
	c.needsAddress = true
	l.mu.Lock()
	l.conn = c
	for _, message := range l.queue {
		c.put(messageFrame(message))
	}
	l.queue, l.bytes = nil, 0
	again := l.lastError != ""
	l.lastError = ""
	l.mu.Unlock()
	if err := l.p.register(c, func() { c.readFrames(0, nil) }); err != nil {
		l.mu.Lock()
		l.conn = nil
		l.mu.Unlock()
		_ = c.raw.Close()
		return nil, err
	}
	if again {
		l.p.log.Info("reconnected to broker", "node", l.to, "address", address)
	} else {
		l.p.log.Debug("connected to broker", "node", l.to, "address", address)
	}
	return c, nil
}

// drop empties the queue and drops further messages until open is called.
func (l *link) drop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue, l.bytes, l.paused = nil, 0, true
}

func (l *link) open() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paused = false
}

// logFailure logs why a node can't be reached. The same reason is logged at most once per rejectionLogInterval.
func (l *link) logFailure(address string, err error) {
	if errors.Is(err, errClosed) {
		return
	}
	text, now := err.Error(), time.Now()
	l.mu.Lock()
	same := l.lastError == text && now.Sub(l.lastErrorAt) < rejectionLogInterval
	if !same {
		l.lastError, l.lastErrorAt = text, now
	}
	l.mu.Unlock()
	if same {
		return
	}
	if rejected := (*rejectedError)(nil); errors.As(err, &rejected) && rejected.response.Status != notReady {
		l.p.log.Warn("an unexpected node responded at a broker's address", "node", l.to, "address", address, "error", err)
		return
	}
	l.p.log.Info("cannot connect to broker", "node", l.to, "address", address, "error", err)
}

// readRaft passes a node's messages to the handler, in order.
func (p *Peers) readRaft(c *conn) {
	c.readFrames(maxRaftMessage, func(message []byte) error {
		(*p.handler.Load()).Raft(c.node, message)
		return nil
	})
}
