package object

import (
	"container/list"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

const (
	// demandGrace is how long a newly downloaded cache entry is protected from eviction, even if a waiting reader needs
	// its space. The protection matters when more partitions are being read than the cache has blocks: without it, the
	// readers would evict each other's downloads and never get a record.
	demandGrace = time.Second
	// aheadIdle is how long an entry must have been unused before read-ahead may evict it.
	aheadIdle = 5 * time.Second
	// maxIdle is how long an unused entry is kept, so that an idle broker frees the memory.
	maxIdle = time.Minute
	// minEntryBytes is the minimum size that an entry counts toward the cache's limit. It covers the entry's overhead and
	// bounds the number of entries.
	minEntryBytes = 4 << 10
)

// indexPart is the part number of a segment's index.
const indexPart = -1

// segmentKey identifies a remote segment.
type segmentKey struct {
	topic     metadata.TopicID
	partition int32
	seg       metadata.RemoteSegment
}

// entryKey identifies a block or the index of a segment.
type entryKey struct {
	segmentKey
	part int
}

type entryState int8

const (
	queued entryState = iota
	downloading
	ready
	failed
)

// entry is a cached block or index. It exists from the time its download is queued.
type entry struct {
	key    entryKey
	source source
	name   storage.TopicPartition
	info   blockInfo // only set for a block

	state entryState
	bytes int64 // charged to the cache from the start of the download
	index *index
	block *block
	err   error

	// demanded is set once a reader needs the entry. Until then, the entry is only being read ahead.
	demanded bool
	waiters  []Waiter
	// window is how many of the following blocks are read ahead. stalled is set if a reader had to wait for this entry.
	// The next read of the entry then quadruples the window.
	window  int
	stalled bool
	// consumed is set if the most recent reader has read the entry to its end.
	consumed bool

	finishedAt, usedAt time.Duration
	element            *list.Element // position in cache.recent; set only if the state is ready or failed
}

// cache decides which entries stay in memory. It has no lock and no clock.
type cache struct {
	maxBytes, bytes int64
	entries         map[entryKey]*entry
	// downloads is how many of the entries are being downloaded.
	downloads int
	// recent holds the finished entries in eviction order: the consumed ones, then the others, least recently used first.
	recent list.List
}

// reserve adds an entry's size to the cache's usage before its download starts, and evicts other entries to make space.
// It returns false if not enough entries can be evicted yet. An entry that is larger than the cache is admitted only
// once the cache is empty.
func (c *cache) reserve(e *entry, now time.Duration) bool {
	var victims []*entry
	excess := c.bytes + min(e.bytes, c.maxBytes) - c.maxBytes
	for at := c.recent.Front(); at != nil && excess > 0; at = at.Next() {
		old := at.Value.(*entry)
		idle := now-old.usedAt >= aheadIdle
		yieldsToReader := e.demanded && now-old.finishedAt >= demandGrace
		if old.consumed || idle || yieldsToReader {
			victims = append(victims, old)
			excess -= old.bytes
		} else if !e.demanded {
			break // all later entries were used more recently, so read-ahead can't evict them either
		}
	}
	if excess > 0 {
		return false
	}

	for _, old := range victims {
		c.remove(old)
	}
	c.bytes += e.bytes
	return true
}

// finish makes a downloaded entry evictable, and replaces its estimated size with the actual size.
func (c *cache) finish(e *entry, bytes int64, now time.Duration) {
	bytes = max(bytes, minEntryBytes)
	c.bytes += bytes - e.bytes
	e.bytes, e.finishedAt, e.usedAt, e.element = bytes, now, now, c.recent.PushBack(e)
}

func (c *cache) touch(e *entry, now time.Duration) {
	if e.element != nil {
		e.usedAt, e.consumed = now, false
		c.recent.MoveToBack(e.element)
	}
}

// consume makes a finished entry evictable immediately. Consumed entries are evicted in the order in which they were
// consumed.
func (c *cache) consume(e *entry) {
	if e.consumed || c.entries[e.key] != e {
		return
	}
	for at := c.recent.Front(); at != nil; at = at.Next() {
		if !at.Value.(*entry).consumed {
			c.recent.MoveBefore(e.element, at)
			break
		}
	}
	e.consumed = true
}

// remove drops a finished entry. Its buffer is reused only after all reads of the block have been released.
func (c *cache) remove(e *entry) {
	if e.block != nil {
		e.block.buffer.release()
	}
	c.recent.Remove(e.element)
	c.bytes -= e.bytes
	delete(c.entries, e.key)
}

// removeAll drops all finished entries.
func (c *cache) removeAll() {
	for c.recent.Len() > 0 {
		c.remove(c.recent.Front().Value.(*entry))
	}
}

func (c *cache) removeIdle(now time.Duration) {
	for at := c.recent.Front(); at != nil; {
		e := at.Value.(*entry)
		at = at.Next()
		if now-e.usedAt >= maxIdle {
			c.remove(e)
		}
	}
}
