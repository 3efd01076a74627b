package wire

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/auth/quota/rate"
	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/held"
	"github.com/kbroker/kbroker/internal/base/wake"
)

var errConnectionRate = errors.New("the client's IP address exceeds its connection_creation_rate quota")

// accept accepts the connections of a listener until the server stops. If file descriptors or memory run out, it
// retries with backoff.
func (s *Server) accept(l Listener) error {
	const minBackoff, maxBackoff = 5 * time.Millisecond, time.Second
	var backoff time.Duration
	var listenerRate creationRate

	for s.awaitSlot(l) {
		nc, err := l.Net.Accept()
		if err != nil {
			if s.isStopping() {
				return nil // stopping closes the listener, which fails Accept
			}
			if !isTemporary(err) {
				return err
			}
			if backoff == 0 { // log only the first failure of a series
				s.log.Warn("failed to accept a connection", "listener", l.Name, "error", err)
			}
			backoff = min(max(2*backoff, minBackoff), maxBackoff)
			if !s.sleep(backoff) {
				return nil
			}
			continue
		}
		backoff = 0

		throttle := s.recordConnection(l, &listenerRate)
		if throttle > 0 && !s.sleep(throttle) {
			abort(nc)
			return nil
		}

		if c := s.register(l, nc); c != nil {
			go c.run()
		}
	}
	return nil
}

func isTemporary(err error) bool {
	return errno.Is(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED,
		syscall.EPROTO)
}

func (s *Server) isStopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stopping
}

// recordConnection records a new connection and returns how long to throttle it. listenerRate is the listener's
// connection creation rate.
func (s *Server) recordConnection(l Listener, listenerRate *creationRate) time.Duration {
	if l.Internal {
		return 0
	}
	limits, now := s.limits.Load(), s.clock()
	wait := listenerRate.record(now, limits.RateWindows, limits.Listeners[l.Name].ConnectionsPerSecond)
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(wait, s.rate.record(now, limits.RateWindows, limits.ConnectionsPerSecond))
}

// awaitSlot waits until the listener is below its connection limit. It returns false if the server stops.
func (s *Server) awaitSlot(l Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for !s.stopping && !s.hasCapacity(l) {
		s.changed.Wait()
	}
	return !s.stopping
}

// hasCapacity reports whether a listener may accept another connection. s.mu must be held.
func (s *Server) hasCapacity(l Listener) bool {
	held.Check(&s.mu)
	return l.Internal || s.limits.Load().hasCapacity(l.Name, s.perListener[l.Name], len(s.conns)-s.internal)
}

// sleep waits for d. It returns false if the server stops first.
func (s *Server) sleep(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-s.stop:
		return false
	}
}

// register adds a connection to the server. If the server rejects the connection, register closes it and returns nil.
func (s *Server) register(l Listener, nc net.Conn) *Conn {
	c := &Conn{srv: s, nc: nc, listener: l.Name, internal: l.Internal}
	if !l.Internal {
		c.ip = addressOf(nc)
	}
	if s.admit != nil && !l.Internal {
		if wait := s.admit(c.ip); wait > 0 {
			c.reportClose(errConnectionRate)
			s.rejectAfter(nc, wait)
			return nil
		}
	}

	c.session.Store(&auth.Session{Principal: auth.Anonymous, Host: c.ip})
	c.changed.L = &c.mu
	c.place.Owner = c
	c.attach()

	// The slot that accept has waited for may be gone: another listener can have taken it, or the limit was lowered.
	s.mu.Lock()
	for !s.stopping && !s.hasCapacity(l) {
		s.changed.Wait()
	}

	if s.stopping || s.isolated {
		cause := errIsolated
		if s.stopping {
			cause = errShutdown
		}
		s.mu.Unlock()
		c.reportClose(cause)
		abort(nc)
		return nil
	}

	limit := s.limits.Load().maxConnectionsFrom(c.ip)
	if !l.Internal && s.perIP[c.ip] >= limit {
		s.mu.Unlock()
		s.rejected.Add(1) // count the rejection before the client can see the connection close
		c.reportClose(fmt.Errorf("IP address %s has reached its limit of %d connections (max.connections.per.ip)",
			c.ip, limit))
		_ = nc.Close()
		return nil
	}

	s.nextID++
	c.id = s.nextID
	s.conns[c] = struct{}{}
	if len(s.conns) == 1 {
		wake.Signal(s.firstConn)
	}
	s.addToCounts(c, 1)
	s.goroutines.Add(1) // for the reader; remove calls Done
	s.mu.Unlock()

	s.accepted.Add(1)
	c.lastRead.Store(s.nanos())
	if l.SASL != nil {
		c.requireAuthentication(l.SASL)
	}
	return c
}

func addressOf(nc net.Conn) netip.Addr {
	if a, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// maxDelayedRejections limits the number of connections that are waiting to be closed because their address has
// exceeded its connection rate quota. Beyond this number, such connections are closed without a delay.
const maxDelayedRejections = 1000

// rejectAfter closes a connection after a delay, without responding, to slow down a client that keeps reconnecting.
func (s *Server) rejectAfter(nc net.Conn, after time.Duration) {
	s.rejected.Add(1) // count the rejection before the client can see the connection close
	if s.delayedRejections.Add(1) > maxDelayedRejections {
		s.delayedRejections.Add(-1)
		abort(nc)
		return
	}
	s.goroutines.Go(func() {
		s.sleep(after)
		abort(nc)
		s.delayedRejections.Add(-1)
	})
}

// closeExcessConnections closes the longest-idle connections if max.connections was lowered below the current
// connection count. s.mu must be held.
func (s *Server) closeExcessConnections(limits *Limits) {
	held.Check(&s.mu)
	surplus := len(s.conns) - s.internal - limits.MaxConnections
	if surplus <= 0 {
		return
	}

	var clients []*Conn
	for c := range s.conns {
		switch {
		case c.internal: // the limit doesn't apply
		case c.isDead():
			surplus-- // its reader is about to close it
		default:
			clients = append(clients, c)
		}
	}

	slices.SortFunc(clients, func(a, b *Conn) int { return cmp.Compare(a.lastRead.Load(), b.lastRead.Load()) })
	for i := range max(0, min(surplus, len(clients))) {
		clients[i].kill(errTooManyConnections)
	}
}

// creationRate throttles new connections.
type creationRate struct{ used rate.Usage }

// record records a new connection and returns its throttle time, which is at most one quota window, as in Kafka. There
// is no limit if perSecond <= 0.
func (r *creationRate) record(now time.Time, w rate.Windows, perSecond int) time.Duration {
	if perSecond <= 0 || perSecond == math.MaxInt32 { // MaxInt32, Kafka's default, also means no limit
		return 0
	}
	since := time.Duration(now.UnixMilli()) * time.Millisecond
	r.used.Add(w, 1, since)
	return min(r.used.Wait(w, float64(perSecond), since), w.Size)
}
