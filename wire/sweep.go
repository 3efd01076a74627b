package wire

import (
	"math"
	"time"
)

// sweep periodically checks the timeouts of all connections until done is closed. It sleeps while there are no
// connections.
func (s *Server) sweep(done <-chan struct{}) {
	every := s.limits.Load().sweepInterval()
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
		case <-done:
			return
		}
		if now := s.limits.Load().sweepInterval(); now != every {
			every = now
			ticker.Reset(every)
		}
		if s.sweepOnce() {
			continue
		}
		ticker.Stop()
		select {
		case <-s.firstConn:
			ticker.Reset(every)
		case <-done:
			return
		}
	}
}

// sweepOnce checks the timeouts of all connections once, and reports whether there are any connections.
func (s *Server) sweepOnce() bool {
	limits := s.limits.Load()
	now := s.nanos()
	// The time for which a connection may hold memory is limited only while other connections are waiting for memory.
	allowed := stallLimits{math.MaxInt64, math.MaxInt64}
	if waited, contended := s.budget.longestWait(now); contended {
		allowed = stallLimitsAfter(time.Duration(waited), limits)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.sweep(now, limits, allowed)
	}
	s.budget.queues.refresh()
	s.closeExcessConnections(limits)
	return len(s.conns) > 0
}

// stallLimits are the time limits for a frame or response that holds memory. The field stall limits how long the
// transfer may go without progress, and the field total limits the whole transfer.
type stallLimits struct{ stall, total time.Duration }

// stallLimitsAfter returns the limits that apply once some connection has been waiting for memory for the given time.
func stallLimitsAfter(waited time.Duration, limits *Limits) stallLimits {
	p := stallLimits{stallLimitFor(waited), math.MaxInt64}
	if waited >= minStallTime { // a short wait is no reason to disconnect a slow peer
		p.total = limits.FrameTimeout
	}
	return p
}

// stallLimitFor returns how long a frame that holds memory may stall, given how long another connection has been
// waiting for memory. The limit shrinks as the wait grows. With a fixed limit, stalled clients could take turns holding
// the memory, each for the full limit, and a connection that is queued behind them would wait many times as long.
func stallLimitFor(waited time.Duration) time.Duration {
	return max(stalledAfter-waited, minStallTime)
}

// sweep closes a connection that has timed out, and wakes the reader of one that has become idle.
func (c *Conn) sweep(now int64, limits *Limits, allowed stallLimits) {
	idleFor := time.Duration(now - c.lastRead.Load())
	if since := c.writeSince.Load(); since != 0 {
		blockedFor := time.Duration(now - since)
		if blockedFor > limits.WriteTimeout || c.responseBytesHeld.Load() > 0 &&
			(blockedFor > allowed.stall || time.Duration(now-c.responseSince.Load()) > allowed.total) {
			c.kill(errSlowPeer)
			return
		}
	}
	if since := c.frameSince.Load(); since != 0 {
		if time.Duration(now-c.frameProgressAt.Load()) > limits.FrameTimeout || time.Duration(now-since) > allowed.total &&
			c.holdsReservation.Load() {
			c.kill(errSlowFrame)
			return
		}
		if idleFor > allowed.stall && c.holdsReservation.Load() && (c.readerBlocked.Load() || !c.hasUnreadInput()) {
			c.kill(errStalledFrame)
			return
		}
	}
	if c.readerBlocked.Load() {
		if c.peerDisconnected() {
			c.kill(errPeerDisconnected)
		} else if allowed.stall != math.MaxInt64 && c.holdsReservation.Load() && c.muted() {
			c.unmute() // other connections are waiting for the memory that this connection holds
		}
		return
	}
	if idleFor > limits.IdleTimeout && time.Duration(now-c.mutedUntil.Load()) > limits.IdleTimeout && c.isIdle() {
		c.kill(errIdle)
		return
	}
	if idleFor > shrinkAfterIdle && !c.idle.Load() {
		c.idle.Store(true)
		c.wakeReader()
	}
}

// isIdle reports whether no request is waiting for its response, and no response is waiting to be sent.
func (c *Conn) isIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.head == nil && c.out == nil && !c.writing
}

// wakeReader interrupts the reader's wait by setting a read deadline in the past. It must never clear the deadline,
// because a dead connection relies on its expired deadline.
func (c *Conn) wakeReader() { _ = c.nc.SetReadDeadline(expiredDeadline) }
