package brokers

import (
	"context"
	"errors"
	"iter"

	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage"
)

// cleaning is a compaction in progress. It runs as a coroutine, which can pause before each read and write.
type cleaning struct {
	of     *hostedReplica
	resume func() (struct{}, bool)
	// finish runs the rest without a pause.
	finish func()
}

// clean stands in for the node's cleaner, which has one thread.
func (l *life) clean(r *hostedReplica) {
	w := l.w
	chance := 0.2
	if w.cfg.swarm.smallOffsetMap && r.tp == table {
		chance = 0.04
	}
	if w.Now < w.absence.until && r.tp == table {
		chance = 0.5 // it takes three compactions to remove a marker
	}
	if (!w.cfg.Compaction && r.tp != mirrored) || !w.Chance(chance) || !l.mayCompact(r) {
		return
	}
	if !w.cfg.swarm.slowCleaner {
		l.compact(r, func() {})
		return
	}

	c := &cleaning{of: r}
	c.resume, c.finish = iter.Pull(func(yield func(struct{}) bool) {
		mayPause := true
		l.compact(r, func() {
			if mayPause && !w.Healing && w.Chance(0.2) {
				w.stats.CleanerPauses++
				l.Later(w.Between(0, 600*events.Millisecond), "cleaner", func() { c.resume() })
				mayPause = yield(struct{}{})
			}
		})
		l.cleaning = nil
	})
	l.cleaning = c
	w.Cleanup(c.finish)
	c.resume()
}

// mayCompact reports whether a replica's compaction is due, and may start.
func (l *life) mayCompact(r *hostedReplica) bool {
	if !l.leased || l.img.Index < l.w.latestImage().Index {
		return false
	}
	log := r.p.Cleanable()
	if log == nil || l.cleaning != nil {
		return false
	}
	state, err := log.CleanState(l.n.wall())
	if err != nil || !state.Due(log.Config().MinCleanableRatio) {
		return false
	}
	return l.scrubber.ConfirmBeforeCompaction(context.Background(), l.scrubbed(r), log) == nil
}

// compact compacts a replica, and calls beforeIO before each read and write.
func (l *life) compact(r *hostedReplica, beforeIO func()) {
	w, log, now := l.w, r.log(), l.n.wall()
	trackDeletions := func() {
		w.deletionsRemovedBelow[r.key] = max(w.deletionsRemovedBelow[r.key], log.DeletionsRemovedBelow())
		l.n.supersededUpTo[r.tp] = max(l.n.supersededUpTo[r.tp], log.CompactionReach())
	}
	loadFactor := 0.9
	if w.cfg.swarm.smallOffsetMap {
		loadFactor = 0.1 // about 100 keys
	}
	request := storage.CleanRequest{NowMillis: now, Keys: storage.NewOffsetMap(1<<14, loadFactor), BufferBytes: 1 << 13,
		KeepDeletions: r.p.KeepsDeletions(),
		Throttle: func(int) (more bool, err error) {
			trackDeletions()
			beforeIO()
			return false, nil
		}}

	check := l.watchCompaction(r, now)
	result, err := log.Clean(request)
	w.Note("node %d compacts %v up to %d, deletions below %d: %v", l.n.id, r.tp, result.CleanedTo,
		log.DeletionsRemovedBelow(), err)
	trackDeletions()
	check()

	switch {
	case errors.Is(err, storage.ErrCleaningAborted):
		w.stats.AbortedCleanings++
	case err != nil:
		l.alarm("can't compact %v: %v", r.tp, err)
	case result.RecordsKept < result.RecordsRead:
		w.stats.Cleanings++
		l.countFullFollower(r)
	}
}

// awaitCleaning completes a replica's compaction. It must precede the calls that would wait for that: those that close
// or repair the log.
func (l *life) awaitCleaning(r *hostedReplica) {
	if l.cleaning != nil && l.cleaning.of == r {
		l.cleaning.finish()
	}
}
