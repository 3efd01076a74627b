package object

import (
	"container/list"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

const (
	// demandGrace is how long a download is safe from being evicted for one that a reader waits for. Without it, readers
	// of more partitions than the cache has blocks would evict each other's downloads and never get a record.
	demandGrace = time.Second
	// aheadIdle is how long an entry must have been unused before read-ahead may evict it.
	aheadIdle = 5 * time.Second
	// maxIdle is after how long an unused entry is dropped, so that an idle broker gives the memory back.
	maxIdle = time.Minute
	// minEntryBytes is charged for smaller entries. It covers their bookkeeping and limits their number.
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

// entry is a block or an index from the time it is first needed.
type entry struct {
	key    entryKey
	source source
	name   storage.TopicPartition
	info   blockInfo // for a block

	state entryState
	bytes int64 // charged to the cache from the start of the download
	index *index
	block *block
	err   error

	// demanded is set once a reader needs the entry; until then it is read-ahead.
	demanded bool
	waiters  []Waiter
	// window is how many blocks are read ahead of this one. It quadruples if a reader had to wait.
	window  int
	stalled bool
	// consumed is set if the last reader has read the entry to its end.
	consumed bool

	finishedAt, usedAt time.Duration
	element            *list.Element // in cache.recent, if the state is ready or failed
}

// cache decides which entries stay in memory. It has no lock and no clock.
type cache struct {
	maxBytes, bytes int64
	entries         map[entryKey]*entry
	// downloads is how many of the entries are being downloaded.
	downloads int
	// recent has the finished entries: first the consumed ones, then the others from the least recently used on.
	recent list.List
}

// reserve charges an entry before its download starts, and evicts others to make room. It returns false if too few may
// be evicted yet. An entry that is larger than the cache needs the whole cache.
func (c *cache) reserve(e *entry, now time.Duration) bool {
	var victims []*entry
	excess := c.bytes + min(e.bytes, c.maxBytes) - c.maxBytes
	for at := c.recent.Front(); at != nil && excess > 0; at = at.Next() {
		old := at.Value.(*entry)
		if old.consumed || e.demanded && now-old.finishedAt >= demandGrace || now-old.usedAt >= aheadIdle {
			victims, excess = append(victims, old), excess-old.bytes
		} else if !e.demanded {
			break // the rest were used more recently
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

// finish makes an entry evictable, and corrects its size.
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

// consume makes a finished entry evictable immediately, after those that were consumed earlier.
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

// remove drops a finished entry. Responses that are being sent may still refer to its memory.
func (c *cache) remove(e *entry) {
	c.recent.Remove(e.element)
	c.bytes -= e.bytes
	delete(c.entries, e.key)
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
