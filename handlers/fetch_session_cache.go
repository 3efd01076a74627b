package handlers

import (
	"container/list"
	"math"
	"math/rand/v2"
	"sync"
	"time"
)

// fetchSessionCache holds the fetch sessions of all consumers on this broker.
type fetchSessionCache struct {
	mu         sync.Mutex
	sessions   map[int32]*fetchSession
	byUse      list.List // holds *fetchSession values, the least recently used first
	partitions int       // the total of all sessions
}

func (c *fetchSessionCache) find(id int32) *fetchSession {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sessions[id]
}

func (c *fetchSessionCache) remove(id int32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := c.sessions[id]; s != nil {
		c.drop(s)
	}
}

// drop removes a session from the cache. c.mu must be held.
func (c *fetchSessionCache) drop(s *fetchSession) {
	delete(c.sessions, s.id)
	c.byUse.Remove(s.used)
	c.partitions -= s.size
	s.host.Go(s.stopWatching) // the caller may hold s.mu
}

// touch updates the last-used time and the size of a session. If the session's growth would exceed
// maxSessionPartitions, touch evicts the session. It returns false if the session is no longer in the cache.
func (c *fetchSessionCache) touch(s *fetchSession, size int, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.sessions[s.id] != s {
		return false
	}

	growth := size - s.size
	if growth > 0 && c.partitions+growth > maxSessionPartitions {
		c.drop(s)
		return false
	}
	c.partitions += growth
	s.size = size

	s.lastUsed = now
	s.evictable = now.Sub(s.created) > sessionEvictionAge
	c.byUse.MoveToBack(s.used)
	return true
}

// create opens a session for a full fetch, with the partitions in response order. It returns the session ID, or 0 if
// the cache is full.
func (c *fetchSessionCache) create(ctx *fetchContext, rows []fetchRow) int32 {
	now := ctx.h.Now()
	s := &fetchSession{
		host:              ctx.h.Host,
		byID:              ctx.byID,
		created:           now,
		size:              len(rows),
		lastUsed:          now,
		epoch:             nextEpoch(initialEpoch),
		sessionPartitions: newSessionPartitions(len(rows)),
	}
	for i := range rows {
		if len(rows[i].request.topic) > maxSessionTopicName {
			return 0
		}
		s.add(rows[i].request).recordSent(&rows[i])
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.partitions+s.size > maxSessionPartitions {
		return 0
	}
	slotsFull := len(c.sessions) >= ctx.h.settings.maxFetchSessions
	if slotsFull && !c.evict(s) {
		return 0
	}

	for s.id == 0 || c.sessions[s.id] != nil {
		s.id = rand.Int32N(math.MaxInt32-1) + 1
	}
	if c.sessions == nil {
		c.sessions = map[int32]*fetchSession{}
	}
	c.sessions[s.id] = s
	s.used = c.byUse.PushBack(s)
	c.partitions += s.size
	return s.id
}

// evict frees a slot for session s (SESS-11). It removes the least recently used session if that session has been idle
// for two minutes. Otherwise it removes the smallest session that is more than two minutes old and smaller than s. It
// returns false if no session can be evicted.
func (c *fetchSessionCache) evict(s *fetchSession) bool {
	first := c.byUse.Front()
	if first == nil {
		return false
	}
	oldest := first.Value.(*fetchSession)
	if s.created.Sub(oldest.lastUsed) > sessionEvictionAge {
		c.drop(oldest)
		return true
	}

	var smallest *fetchSession
	for e := first; e != nil; e = e.Next() {
		other := e.Value.(*fetchSession)
		if !other.evictable || other.size >= s.size {
			continue
		}
		if smallest == nil || other.size < smallest.size {
			smallest = other
		}
	}
	if smallest == nil {
		return false
	}
	c.drop(smallest)
	return true
}
