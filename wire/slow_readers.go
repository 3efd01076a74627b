package wire

import (
	"errors"
	"fmt"
	"time"
)

// This file decides when a peer reads its responses too slowly. Such a peer is usually healthy: it handles each record
// before it reads the next, shares a slow network, or is stopped in a debugger. It is therefore closed early only if
// others need what it holds.

const (
	// A peer makes progress each time that it has read minReadBytes. While reads wait for memory, a peer that holds some
	// must make progress within minReadPeriod. That is a fifth of the rate at which a fetch of 1 MiB ends within a
	// client's default request timeout.
	minReadBytes  = 64 << 10
	minReadPeriod = 10 * time.Second
	// progressInterval is how often the system is asked how much a peer has read.
	progressInterval = time.Second
	// waitingReadsLogInterval is the minimum interval between two log messages that reads wait for memory.
	waitingReadsLogInterval = time.Minute
)

var (
	errSlowPeer           = errors.New("timed out writing a response: the client isn't reading")
	errSlowPeerInShortage = fmt.Errorf("%w, and the broker is short of memory, connections, file descriptors or disk "+
		"space", errSlowPeer)
	errSlowRead = fmt.Errorf("other clients were waiting for the memory of this client's response, and it has read "+
		"less than %d KiB in %v", minReadBytes>>10, minReadPeriod)
)

// slowReaders checks the connections during one sweep.
type slowReaders struct {
	// readsWait is set if reads wait for response memory.
	readsWait bool
	// tolerated are the connections that have exceeded Limits.WriteTimeout, and stay open unless the broker is short of
	// something.
	tolerated []*Conn
}

// readProgress records when a peer has last made progress. Times are values of Server.nanos.
type readProgress struct {
	at        int64 // 0 while no response waits for the peer
	delivered int64 // what Conn.deliveredBytes returned at that time
	checkedAt int64
}

// check closes a connection whose peer reads too slowly. Server.mu must be held.
func (s *slowReaders) check(c *Conn, now int64, limits *Limits) {
	writeSince, holdsMemory := c.writeSince.Load(), c.memoryHolds.Load() > 0
	if writeSince == 0 && !holdsMemory {
		c.progress = readProgress{}
		return
	}
	if writeSince != 0 {
		c.writeWaitedAt = now
	}
	c.updateProgress(now)
	c.progress.at = max(c.progress.at, writeSince) // a later sweep may come between two writes
	stalled := time.Duration(now - c.progress.at)

	switch {
	case holdsMemory && s.readsWait && stalled > minReadPeriod:
		c.kill(errSlowRead)
	case writeSince == 0 || stalled <= limits.WriteTimeout:
	case stalled > limits.IdleTimeout || c.internal:
		c.kill(errSlowPeer)
	case c.takesLastSlot(limits):
		c.kill(errSlowPeerInShortage)
	default:
		s.tolerated = append(s.tolerated, c)
	}
}

func (s *slowReaders) closeTolerated() {
	for _, c := range s.tolerated {
		c.kill(errSlowPeerInShortage)
	}
}

// updateProgress notices what the peer has read. A write doesn't show that: it continues only once a large part of the
// socket's buffer is free, which can be megabytes.
func (c *Conn) updateProgress(now int64) {
	p := &c.progress
	if p.at != 0 && time.Duration(now-p.checkedAt) < progressInterval {
		return
	}
	p.checkedAt = now
	if delivered := c.deliveredBytes(); p.at == 0 || delivered-p.delivered >= minReadBytes {
		p.at, p.delivered = now, delivered
	}
}

// takesLastSlot reports whether a limit would keep out another connection like this one. Server.mu must be held.
func (c *Conn) takesLastSlot(limits *Limits) bool {
	s := c.srv
	return !s.hasCapacity(Listener{Name: c.listener}) || s.perIP[c.ip] >= limits.maxConnectionsFrom(c.ip)
}

// logWaitingReads tells the operator why consumers are slowed. Only the sweep calls it.
func (s *Server) logWaitingReads(now int64, connections int, limits *Limits) {
	loggedRecently := s.waitLoggedAt != 0 && time.Duration(now-s.waitLoggedAt) < waitingReadsLogInterval
	if connections == 0 || loggedRecently {
		return
	}
	s.waitLoggedAt = now
	s.log.Info("fetches take turns, because unread responses fill their memory; a larger --memory-budget lets more "+
		"consumers read at once", "waiting_connections", connections, "limit_bytes", limits.ResponseMemory)
}
