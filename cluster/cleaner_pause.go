package cluster

import (
	"maps"
	"sync"
	"time"
)

// maxCleanerPauses is the maximum number of concurrent compaction pauses. Further requests are ignored.
const maxCleanerPauses = 64

// PauseCompaction prevents the cleaner from starting new compactions until the given duration has elapsed, or until
// ResumeCompaction is called with the same holder, a name that identifies the caller. A compaction that is already
// running continues. Backups use PauseCompaction so that compacted logs don't change while they are being read.
func (n *Node) PauseCompaction(holder string, lease time.Duration) {
	n.cleaner.pauses.add(holder, time.Now(), lease)
}

// ResumeCompaction ends the pause that holder requested.
func (n *Node) ResumeCompaction(holder string) {
	if n.cleaner.pauses.remove(holder) {
		// Wake the workers now. Otherwise the next backup could pause them again before they run.
		n.cleaner.wake()
	}
}

// cleanerPauses tracks the pauses that were requested with PauseCompaction, and when each one expires.
type cleanerPauses struct {
	mu      sync.Mutex
	expires map[string]time.Time
	// delayed is set if the cleaner has been blocked by a pause since the last call of remove.
	delayed bool
}

func (p *cleanerPauses) add(holder string, now time.Time, lease time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expire(now)
	if p.expires == nil {
		p.expires = map[string]time.Time{}
	}
	if _, renewed := p.expires[holder]; renewed || len(p.expires) < maxCleanerPauses {
		p.expires[holder] = now.Add(lease)
	}
}

// remove ends a pause. It returns and resets the delayed field.
func (p *cleanerPauses) remove(holder string) (delayed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.expires, holder)
	delayed, p.delayed = p.delayed, false
	return delayed
}

// active reports whether compaction is paused.
func (p *cleanerPauses) active(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expire(now)
	p.delayed = p.delayed || len(p.expires) > 0
	return len(p.expires) > 0
}

func (p *cleanerPauses) expire(now time.Time) {
	maps.DeleteFunc(p.expires, func(_ string, expires time.Time) bool { return !now.Before(expires) })
}
