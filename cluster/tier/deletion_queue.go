package tier

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// maxGarbage limits the deletion queue. Objects that don't fit are found again by a later listing.
const maxGarbage = 250_000

// deletionQueue holds the objects that the sweeper deletes, and whether it may start to.
type deletionQueue struct {
	// active is set while this broker is the cluster's sweeper.
	active atomic.Bool
	// surveyed is set once the store has been listed since the last call of reset. Nothing is deleted before that.
	surveyed atomic.Bool
	// wanted signals that the store should be listed now.
	wanted chan struct{}

	mu      sync.Mutex
	resets  int
	garbage map[string]garbage
}

type garbage struct{ dueMillis, bytes int64 }

func (q *deletionQueue) add(key string, g garbage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.addLocked(key, g)
}

func (q *deletionQueue) addLocked(key string, g garbage) {
	if _, known := q.garbage[key]; known || len(q.garbage) >= maxGarbage {
		return
	}
	if q.garbage == nil {
		q.garbage = map[string]garbage{}
	}
	q.garbage[key] = g
}

func (q *deletionQueue) remove(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.garbage, key)
	if len(q.garbage) == 0 {
		q.garbage = nil
	}
}

func (q *deletionQueue) clearGarbage() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.garbage = nil
}

// reset discards what earlier listings have found, and requests a new one.
func (q *deletionQueue) reset() {
	q.mu.Lock()
	q.garbage = nil
	q.resets++
	q.surveyed.Store(false)
	q.mu.Unlock()
	wake.Signal(q.wanted)
}

// generation returns a number that each call of reset changes.
func (q *deletionQueue) generation() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.resets
}

// finishSurvey queues what a listing has found, unless reset was called since the listing began.
func (q *deletionQueue) finishSurvey(generation int, found map[string]garbage) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.resets != generation {
		return
	}
	for key, g := range found {
		q.addLocked(key, g)
	}
	q.surveyed.Store(true)
}

func (q *deletionQueue) dueKeys(now int64) (keys []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for key, g := range q.garbage {
		if now >= g.dueMillis {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// due reports whether any object can be deleted at the given time.
func (q *deletionQueue) due(now int64) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, g := range q.garbage {
		if now >= g.dueMillis {
			return true
		}
	}
	return false
}

// size returns the number and the total size of the queued objects.
func (q *deletionQueue) size() (objects, bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, g := range q.garbage {
		bytes += g.bytes
	}
	return int64(len(q.garbage)), bytes
}
