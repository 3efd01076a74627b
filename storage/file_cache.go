package storage

import (
	"sync"
	"sync/atomic"
)

// FileCache limits the number of idle segments that keep their files open, using the clock (second chance) eviction
// algorithm. Segments with unsynced bytes are evicted last. Closing their files is still safe: a later sync reopens the
// file, and the operating system then reports any write that failed in the meantime. Segments whose records are waiting
// to be sent are evicted last too (see loan).
type FileCache struct {
	// softLimit and hardLimit are numbers of open segments. Once softLimit is reached, the cache closes idle segments that
	// won't be needed soon. Once hardLimit is reached, it closes any idle segment.
	softLimit, hardLimit int
	mu                   sync.Mutex
	open                 []*segment
	hand                 int
	// skipEvictions is the number of upcoming opens that will skip the eviction search, because the last search found only
	// files that will be needed soon.
	skipEvictions int
	// kept counts the files that have left the cache, and stay open until their read results are released.
	kept atomic.Int32
}

const (
	// maxOpenSegments is the limit of open segments for a log that was opened without a DataDir.
	maxOpenSegments = 64
	noSlot          = -1
	// maxEvictionSteps bounds the search for a file to close, because thousands of files may have unsynced bytes.
	maxEvictionSteps = 256
	// evictionBackoff is the number of opens that skip the eviction search after a search found nothing to close.
	evictionBackoff = 64
	// releaseBatchSize is the number of files that ReleaseDescriptors closes.
	releaseBatchSize = 256
	// keptShare limits the kept files to 1/keptShare of the hard limit. Each may keep two index files open too.
	keptShare = 8
)

// NewFileCache returns a cache that closes synced files once softLimit files are open, and unsynced files too once
// hardLimit files are open.
func NewFileCache(softLimit, hardLimit int) *FileCache {
	return &FileCache{softLimit: softLimit, hardLimit: max(softLimit, hardLimit)}
}

// add registers a segment that was just opened, and closes other segments if too many are open. If all open segments
// are in use, the limit is exceeded.
// descriptor is the new file's descriptor number, or -1 if unknown.
func (c *FileCache) add(s *segment, descriptor int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.skipEvictions > 0 {
		c.skipEvictions--
	} else if len(c.open) >= c.softLimit && !c.evict(c.softLimit, min(2*len(c.open), maxEvictionSteps), false) {
		c.skipEvictions = min(evictionBackoff, c.softLimit/8)
	}
	c.enforceHardLimit(descriptor)
	if s.slot == noSlot {
		s.slot = len(c.open)
		c.open = append(c.open, s)
	}
}

// addIndex accounts for an index file that an open segment has just opened. It is closed with the segment.
func (c *FileCache) addIndex(descriptor int) {
	if descriptor < c.hardLimit {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.enforceHardLimit(descriptor)
}

// enforceHardLimit makes room for a new file. The operating system assigns the lowest free descriptor number, so the
// process has at least that many files and connections open. Once descriptor reaches hardLimit, two segments are closed
// for each new file, to free descriptors for the rest of the process.
func (c *FileCache) enforceHardLimit(descriptor int) {
	limit := c.hardLimit
	if descriptor >= c.hardLimit {
		limit = max(1, min(limit, len(c.open)-1))
	}
	c.evict(limit, 2*len(c.open), true)
}

// keep reports whether another file may stay open outside the cache. If so, takeBack must be called when it is closed.
func (c *FileCache) keep() bool {
	if int(c.kept.Add(1)) > c.maxKept() {
		c.takeBack()
		return false
	}
	return true
}

func (c *FileCache) takeBack() { c.kept.Add(-1) }

func (c *FileCache) maxKept() int { return max(1, c.hardLimit/keptShare) }

// KeepsTooMany reports whether no further file may stay open outside the cache.
func (c *FileCache) KeepsTooMany() bool { return int(c.kept.Load()) >= c.maxKept() }

// evict closes files until the number of open files is below limit. It examines at most steps segments, and skips files
// that will be needed soon unless force is set. It reports whether it closed any file.
func (c *FileCache) evict(limit, steps int, force bool) (closed bool) {
	for range steps {
		if len(c.open) < limit {
			return closed
		}
		c.hand = (c.hand + 1) % len(c.open)
		old := c.open[c.hand]
		h := old.handle.Load()
		if h == nil {
			continue
		}
		neededSoon := old.durability.dirty.Load() || h.loan.isOut()
		inUse := h.refs.Load() > 1
		if inUse || (neededSoon && !force) {
			continue
		}
		if h.used.Swap(false) { // a recently used file gets a second chance
			continue
		}

		if old.handle.CompareAndSwap(h, nil) {
			h.unref()
			c.removeLocked(old)
			closed = true
		}
	}
	return closed
}

// ReleaseDescriptors closes some unused files, because the process needs their descriptors for something else.
func (c *FileCache) ReleaseDescriptors() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(max(1, len(c.open)-releaseBatchSize), 2*len(c.open), true)
}

func (c *FileCache) remove(s *segment) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(s)
}

func (c *FileCache) removeLocked(s *segment) {
	if s.slot == noSlot {
		return
	}
	last := len(c.open) - 1
	c.open[s.slot] = c.open[last]
	c.open[s.slot].slot = s.slot
	c.open[last] = nil
	c.open = c.open[:last]
	s.slot = noSlot
}

// drop closes all files of a log that failed to open.
func (c *FileCache) drop(l *Log) {
	c.mu.Lock()
	var mine []*segment
	for _, s := range c.open {
		if s.log == l {
			mine = append(mine, s)
		}
	}
	c.mu.Unlock()
	for _, s := range mine {
		s.release()
	}
}
