package peers

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/wake"
)

var (
	errIdle               = errors.New("idle timeout: the peer has stopped sending keepalives")
	errUnknownNode        = errors.New("the peer's address is no longer known")
	errMalformedFrame     = errors.New("the peer sent a malformed frame")
	errReplaced           = errors.New("the peer has opened too many connections, and this was its oldest")
	errTooManyConnections = errors.New("too many connections")
)

func errTwoProcesses(id int32) error { return fmt.Errorf("two processes have node ID %d", id) }

func errReplacedNode(id int32) error {
	return fmt.Errorf("another broker has taken over node ID %d", id)
}

var errUnexpectedProcess = errors.New("the process at this address has other data than the node, and hasn't joined " +
	"this cluster's gossip; it may belong to another cluster with the same cluster ID")

func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// conn is a connection that carries frames. One goroutine reads, another one writes.
type conn struct {
	p            *Peers
	raw, nc      net.Conn
	node         int32
	instance     uint64
	directory    [16]byte
	service      service
	dialed       bool
	needsAddress bool            // if set, the connection is closed once Config.Address returns "" for its node
	number       uint64          // sequence number, in order of creation
	calls        *pendingCalls   // calls awaiting a response; only for an outbound Control connection
	serving      context.Context // context of inbound Control requests; canceled when the connection closes
	stop         context.CancelFunc

	// lastRead and lastWrite are times from Peers.nanos. While a frame is being handled, lastRead holds the constant busy
	// instead.
	lastRead, lastWrite atomic.Int64

	wake   chan struct{} // signals that frames are queued
	closed chan struct{}

	mu          sync.Mutex
	hasCapacity sync.Cond // uses mu; signals that the queue was emptied or the connection closed
	queue       []frame
	bytes       int
	done        bool
	cause       error
}

// busy is the value of lastRead while a frame is being handled. The idle timeout doesn't apply during that time.
const busy = math.MaxInt64

// newConn returns a conn, which must be passed to register.
func (p *Peers) newConn(established *establishedConn, service service, dialed bool) *conn {
	c := &conn{
		p: p, raw: established.raw, nc: established.nc, node: established.node, instance: established.instance,
		directory: established.directory,
		service:   service, dialed: dialed, number: p.connCount.Add(1),
		wake: make(chan struct{}, 1), closed: make(chan struct{}),
	}
	c.serving, c.stop = context.WithCancel(p.ctx)
	c.hasCapacity.L = &c.mu
	now := p.nanos()
	c.lastRead.Store(now)
	c.lastWrite.Store(now)
	return c
}

// register adds a connection to the tables if the limits allow it. If the read function isn't nil, register also starts
// the writer and reader goroutines. After an error, the caller has to close the connection.
func (p *Peers) register(c *conn, read func()) error {
	p.mu.Lock()
	err := p.registerLocked(c)
	var oldest *conn
	if err == nil && !c.dialed && c.node >= 0 {
		oldest = p.excessLocked(c)
	}
	if err == nil && read != nil {
		p.backgroundLocked(c.writeLoop)
		p.backgroundLocked(read)
	}
	p.mu.Unlock()
	if err != nil {
		return err
	}
	if oldest != nil {
		oldest.close(errReplaced, true)
	}
	p.sweepOnce.Do(func() { p.background(p.sweep) })
	return nil
}

func (p *Peers) registerLocked(c *conn) error {
	if p.closed {
		return errClosed
	}
	if len(p.conns) >= maxConnections {
		return fmt.Errorf("%w: %w", errNotSent, errTooManyConnections)
	}
	if c.node >= 0 {
		n := p.nodeLocked(c.node)
		if n == nil {
			return fmt.Errorf("%w: %w", errNotSent, errTooManyConnections)
		}
		n.conns[c] = struct{}{}
	}
	p.conns[c] = struct{}{}
	return nil
}

// excessLocked checks whether c's node has too many connections for c's service. If so, it returns the oldest of them,
// and otherwise nil.
func (p *Peers) excessLocked(c *conn) (oldest *conn) {
	count := 0
	for other := range p.nodes[c.node].conns {
		if other.dialed || other.service != c.service {
			continue
		}
		count++
		if oldest == nil || other.number < oldest.number {
			oldest = other
		}
	}
	if count <= maxConnectionsPerNode || oldest == c {
		return nil
	}
	return oldest
}

// close closes the connection. byUs is true if this node decided to close it, and false if the peer or the network is
// the cause.
func (c *conn) close(cause error, byUs bool) {
	c.mu.Lock()
	if c.done {
		c.mu.Unlock()
		return
	}
	c.done, c.cause = true, cause
	c.queue, c.bytes = nil, 0
	c.hasCapacity.Broadcast()
	c.mu.Unlock()
	_ = c.raw.Close()
	p := c.p
	p.mu.Lock()
	delete(p.conns, c)
	if n := p.nodes[c.node]; n != nil {
		delete(n.conns, c)
	}
	p.mu.Unlock()
	close(c.closed)
	if c.calls != nil {
		c.calls.fail()
	}
	c.stop()
	p.log.Debug("inter-broker connection closed", "node", c.node, "service", c.service.String(), "dialed", c.dialed,
		"reason", cause)
	if !byUs && c.node >= 0 {
		p.onConnectionLost(c.node)
	}
}

func (c *conn) isDone() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done
}

// put queues a frame. It returns false if the queue is full or the connection is closed.
func (c *conn) put(f frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done || !c.fits(f) {
		return false
	}
	c.putLocked(f)
	return true
}

// putWait waits until the queue has capacity for the frame, and then queues it. It returns false if the connection is
// closed.
func (c *conn) putWait(f frame) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for !c.done && !c.fits(f) {
		c.hasCapacity.Wait()
	}
	if c.done {
		return false
	}
	c.putLocked(f)
	return true
}

func (c *conn) fits(f frame) bool { return fits(len(c.queue), c.bytes, f.size()) }

// fits reports whether a queue has capacity for another message. An empty queue accepts a message of any size.
func fits(queued, bytes, size int) bool {
	if queued == 0 {
		return true
	}
	return queued < maxQueuedMessages && bytes+size <= maxQueuedBytes
}

func (c *conn) putLocked(f frame) {
	c.queue = append(c.queue, f)
	c.bytes += f.size()
	wake.Signal(c.wake)
}

// writeLoop sends the queued frames in batches.
func (c *conn) writeLoop() {
	var spare []frame
	for {
		select {
		case <-c.wake:
		case <-c.closed:
			return
		}
		c.mu.Lock()
		queue := c.queue
		c.queue, c.bytes = spare[:0], 0
		c.hasCapacity.Broadcast()
		c.mu.Unlock()
		if len(queue) > 0 {
			if err := c.write(queue); err != nil {
				c.close(err, false)
				return
			}
			c.lastWrite.Store(c.p.nanos())
		}
		clear(queue)
		spare = queue
		if cap(spare) > maxQueuedMessages {
			spare = nil
		}
	}
}

func (c *conn) write(queue []frame) error {
	w := c.p.writers.Get().(*bufio.Writer)
	w.Reset(c.nc)
	defer func() {
		w.Reset(nil)
		c.p.writers.Put(w)
	}()
	for i := range queue {
		if err := queue[i].write(w); err != nil {
			return err
		}
	}
	return w.Flush()
}

// Read reads from the connection and records the time of the read.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.nc.Read(b)
	if n > 0 {
		c.lastRead.Store(c.p.nanos())
	}
	return n, err
}

// readFrames passes each non-empty frame to a callback, which may retain the frame. readFrames returns when the
// connection closes. An error from the callback closes the connection.
func (c *conn) readFrames(maxBytes int, take func([]byte) error) {
	r := c.p.readers.Get().(*bufio.Reader)
	r.Reset(c)
	defer func() {
		r.Reset(nil)
		c.p.readers.Put(r)
	}()
	for {
		b, err := readFrame(r, maxBytes)
		if err == nil && b != nil {
			c.lastRead.Store(busy)
			err = take(b)
			c.lastRead.Store(c.p.nanos())
		}
		switch {
		case err == nil:
		case errors.Is(err, errFrameSize), errors.Is(err, errMalformedFrame):
			c.p.rejections.record(kindFrame, c.raw.RemoteAddr(), fmt.Errorf("node %d: %w", c.node, err))
			c.close(err, true)
			return
		default:
			c.close(err, false)
			return
		}
	}
}

// sweep periodically checks all connections, until Close. It closes a connection if it is idle, or if its node was
// replaced or is no longer known. It sends a keepalive on connections that haven't sent anything recently.
func (p *Peers) sweep() {
	for wake.Sleep(p.ctx, sweepInterval) {
		p.mu.Lock()
		conns := slices.Collect(maps.Keys(p.conns))
		p.mu.Unlock()
		now := p.nanos()
		for _, c := range conns {
			c.sweep(now)
		}
		p.evictCallers()
	}
}

func (c *conn) sweep(now int64) {
	if now-c.lastRead.Load() > int64(idleTimeout) {
		c.close(errIdle, false)
		return
	}
	if c.node >= 0 && c.p.cfg.Replaced(c.node, c.directory) {
		c.close(errReplacedNode(c.node), true)
		return
	}
	if c.dialed && c.node >= 0 && c.p.cfg.Unexpected(c.node, c.directory) {
		c.close(errUnexpectedProcess, false)
		return
	}
	if c.needsAddress && c.p.cfg.Address(c.node) == "" {
		c.close(errUnknownNode, true)
		return
	}
	if now-c.lastWrite.Load() >= int64(keepaliveInterval) {
		c.mu.Lock()
		if !c.done && len(c.queue) == 0 {
			c.putLocked(messageFrame(nil))
		}
		c.mu.Unlock()
	}
}
