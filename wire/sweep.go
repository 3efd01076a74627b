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
		if wanted := s.limits.Load().sweepInterval(); wanted != every {
			every = wanted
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
	allowed := stallLimits{stall: unlimited, total: unlimited}
	waited, framesWait := s.budget.longestWait(now)
	if framesWait {
		allowed = stallLimitsAfter(time.Duration(waited), limits)
	}

	if s.clients != nil {
		s.clients.Advance(s.clock())
	}

	waitingReads, responseMemoryShort := s.responses.advanceLine()
	s.logWaitingReads(now, waitingReads, limits)
	readers := slowReaders{readsWait: waitingReads > 0}

	s.mu.Lock()
	for c := range s.conns {
		readers.check(c, now, limits)
		c.sweep(now, limits, allowed)
	}
	s.budget.queues.refresh()
	s.closeExcessConnections(limits)
	anyOpen := len(s.conns) > 0
	s.mu.Unlock()

	// Config.Short may call the file system, so it runs without the mutex, and only if the result matters.
	if len(readers.tolerated) > 0 && (framesWait || responseMemoryShort || s.short()) {
		readers.closeTolerated()
	}
	return anyOpen
}

// stallLimits are the time limits for a frame that holds memory. The field stall limits how long the
// transfer may go without progress, and the field total limits the whole transfer.
type stallLimits struct{ stall, total time.Duration }

const unlimited time.Duration = math.MaxInt64

// stallLimitsAfter returns the limits that apply once some connection has been waiting for memory for the given time.
func stallLimitsAfter(waited time.Duration, limits *Limits) stallLimits {
	allowed := stallLimits{stall: stallLimitFor(waited), total: unlimited}
	if waited >= minStallTime { // a short wait is no reason to disconnect a slow peer
		allowed.total = limits.FrameTimeout
	}
	return allowed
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
	if err := c.checkFrameTimeouts(now, idleFor, limits, allowed); err != nil {
		c.kill(err)
		return
	}
	if c.hasLingeredTooLong(now, limits) {
		c.kill(errLingeredTooLong)
		return
	}

	// A blocked reader isn't idle. It doesn't read either, so it can't notice by itself that the peer has gone.
	if c.readerBlocked.Load() {
		othersWaitForMemory := allowed.stall != unlimited
		if !c.lingers() && c.peerDisconnected() {
			c.lingerOrClose(now)
		} else if othersWaitForMemory && c.holdsReservation.Load() && c.muted() {
			c.unmute() // handling the buffered requests frees their memory
		}
		return
	}

	// A client isn't idle while it waits out its throttle time, or reads a response.
	unoccupiedFor := time.Duration(now - max(c.mutedUntil.Load(), c.writeWaitedAt))
	if min(idleFor, unoccupiedFor) > limits.IdleTimeout && c.isIdle() {
		c.kill(errIdle)
		return
	}
	if idleFor > shrinkAfterIdle && !c.idle.Load() {
		c.idle.Store(true)
		c.wakeReader()
	}
}

// checkFrameTimeouts returns the reason for closing the connection if the peer is sending a frame too slowly.
func (c *Conn) checkFrameTimeouts(now int64, idleFor time.Duration, limits *Limits, allowed stallLimits) error {
	since := c.frameSince.Load()
	if since == 0 {
		return nil // no frame is arriving
	}
	if time.Duration(now-c.frameProgressAt.Load()) > limits.FrameTimeout {
		return errSlowFrame
	}

	if !c.holdsReservation.Load() {
		return nil
	}
	if time.Duration(now-since) > allowed.total {
		return errSlowFrame
	}
	// Unread input means that the server is behind, not the peer, unless the reader is blocked and won't read it.
	if idleFor > allowed.stall && (c.readerBlocked.Load() || !c.hasUnreadInput()) {
		return errStalledFrame
	}
	return nil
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
