package cluster

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/kbroker/kbroker/storage"
)

// cleanQueue decides which log is compacted next. It does no I/O. Work is done in rounds: every log that is due when a
// round starts is compacted exactly once in that round, dirtiest first. So a log that quickly becomes dirty again, or
// that needs many passes, can't starve the others.
type cleanQueue struct {
	// round holds the logs that remain to be compacted in this round.
	round []storage.TopicPartition
	// busy holds the logs that are being compacted.
	busy map[storage.TopicPartition]struct{}
	// postponed holds the logs whose compaction failed.
	postponed map[storage.TopicPartition]postponedLog
}

// logStart is a log start offset together with the topic ID. A different topic ID shows that the topic was deleted and
// re-created.
type logStart struct {
	topicID storage.TopicID
	offset  int64
	repairs int64 // storage.Log.Repairs
}

func logStartOf(l *storage.Log) logStart {
	return logStart{topicID: l.TopicID(), offset: l.LogStartOffset(), repairs: l.Integrity().Repairs()}
}

// sameAs reports whether the topic ID is unchanged and the log start offset hasn't advanced since an earlier logStart.
// If so, no records were deleted from the start of the log in between. A repair also counts as a change.
func (s logStart) sameAs(before logStart) bool {
	return s.topicID == before.topicID && s.offset <= before.offset && s.repairs == before.repairs
}

// postponedLog is a log that couldn't be compacted.
type postponedLog struct {
	// untilMillis is the time of the next attempt. A corrupt log is retried only after a repair, or if its log start
	// offset changes, since the corrupt segment may then have been deleted.
	untilMillis int64
	start       logStart
	failures    int
}

// cleanCandidate is the current state of a log that has compaction enabled.
type cleanCandidate struct {
	tp    storage.TopicPartition
	due   bool
	ratio float64
	start logStart
}

const (
	// firstRetryMillis and maxRetryMillis bound the backoff after a transient error. It doubles with each failure.
	firstRetryMillis = 15_000
	maxRetryMillis   = 10 * 60_000
)

// plan starts a new round if the previous one is finished. It also clears the recorded failures of logs that are no
// longer candidates.
func (q *cleanQueue) plan(now int64, candidates []cleanCandidate) {
	if len(q.round) > 0 {
		return
	}
	known := make(map[storage.TopicPartition]logStart, len(candidates))
	var due []cleanCandidate
	for _, c := range candidates {
		known[c.tp] = c.start
		if q.isPostponed(now, c.tp, c.start) {
			continue
		}
		if _, busy := q.busy[c.tp]; c.due && !busy {
			due = append(due, c)
		}
	}
	maps.DeleteFunc(q.postponed, func(tp storage.TopicPartition, a postponedLog) bool {
		start, ok := known[tp]
		return !ok || !start.sameAs(a.start)
	})
	slices.SortFunc(due, func(a, b cleanCandidate) int {
		return cmp.Or(cmp.Compare(b.ratio, a.ratio), a.tp.Compare(b.tp))
	})
	for _, c := range due {
		q.round = append(q.round, c.tp)
	}
}

// isPostponed reports whether a log is still in its retry backoff.
func (q *cleanQueue) isPostponed(now int64, tp storage.TopicPartition, start logStart) bool {
	a, ok := q.postponed[tp]
	return ok && now < a.untilMillis && start.sameAs(a.start)
}

// next returns the next log of the round. The log counts as busy until done is called.
func (q *cleanQueue) next() (storage.TopicPartition, bool) {
	if len(q.round) == 0 {
		return storage.TopicPartition{}, false
	}
	tp := q.round[0]
	q.round = q.round[1:]
	if q.busy == nil {
		q.busy = map[storage.TopicPartition]struct{}{}
	}
	q.busy[tp] = struct{}{}
	return tp, true
}

// cleanOutcome is the result of compacting a log.
type cleanOutcome int8

const (
	cleanDone    cleanOutcome = iota // compacted, or there was nothing to do, or the work was cancelled
	cleanFailed                      // failed, but may succeed later
	cleanCorrupt                     // failed because the log is corrupt
)

// done records the result of compacting a log. It reports whether this is the first of consecutive failures, so that
// the caller logs only that one.
func (q *cleanQueue) done(now int64, tp storage.TopicPartition, o cleanOutcome, start logStart) (first bool) {
	delete(q.busy, tp)
	if o == cleanDone {
		delete(q.postponed, tp)
		return false
	}
	if q.postponed == nil {
		q.postponed = map[storage.TopicPartition]postponedLog{}
	}
	a := q.postponed[tp]
	first = a.failures == 0
	wait := int64(maxRetryMillis)
	if a.failures < 10 {
		wait = min(wait, firstRetryMillis<<a.failures)
	}
	a.failures++
	a.start, a.untilMillis = start, now+wait
	if o == cleanCorrupt {
		a.untilMillis = math.MaxInt64
	}
	q.postponed[tp] = a
	return first
}

// uncleanable returns how many logs are not compacted because they are corrupt.
func (q *cleanQueue) uncleanable() int {
	n := 0
	for _, a := range q.postponed {
		if a.untilMillis == math.MaxInt64 {
			n++
		}
	}
	return n
}
