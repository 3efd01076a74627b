package txncoord

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
)

// scheduleCleanup schedules the periodic cleanup of expired transactional IDs, unless it is already scheduled. A shard
// without IDs has no timer.
func (s *Shard) scheduleCleanup(out *coord.Output) {
	if !s.cleanup.Pending() {
		s.timers.Set(s.cleanup, out.Now+s.cfg.RemoveExpiredIntervalMillis)
	}
}

// expireIDs removes IDs that were idle for transactional.id.expiration.ms (rule TXN-26 in kafka-rules.md).
func (s *Shard) expireIDs(out *coord.Output) {
	expired := s.idleTransactions(out, s.cfg.IDExpirationMillis)
	s.removeIdleIDs(out, expired)
	out.Due.IDsExpired += len(expired)
	if len(s.transactions) > len(expired) {
		s.scheduleCleanup(out)
	}
}

const (
	// minIdleForEvictionMillis is how long a transactional ID must have been idle before a full shard may remove it to
	// make space for new IDs.
	minIdleForEvictionMillis = 3600 * 1000
	// fullRecheckMillis is how long a full shard rejects new IDs before it looks for idle IDs to remove again.
	fullRecheckMillis = 1000
)

// ensureCapacity reports whether there is capacity for another ID. If every producer uses a unique transactional ID, a
// shard can fill up before the first ID expires. In that case, the longest-idle IDs are expired early, in batches.
func (s *Shard) ensureCapacity(out *coord.Output) bool {
	limit := s.cfg.Limits.IDsPerShard
	if len(s.transactions) < limit {
		return true
	}
	if out.Real < s.fullUntil {
		return false
	}
	idle := s.idleTransactions(out, minIdleForEvictionMillis)
	if len(idle) == 0 {
		s.fullUntil = out.Real + fullRecheckMillis
		return false
	}
	s.removeIdleIDs(out, idle[:min(len(idle), len(s.transactions)-limit+max(1, limit/32))])
	return true
}

// idleTransactions returns the transactions that have been idle for at least millis, the longest idle ones first.
func (s *Shard) idleTransactions(out *coord.Output, millis int64) (idle []*transaction) {
	for _, t := range s.transactions {
		if t.idle() && !t.writing && !s.hasUnsyncedMarkers(t) && out.Wall-t.updateWall >= millis {
			idle = append(idle, t)
		}
	}
	slices.SortFunc(idle, func(a, b *transaction) int {
		return cmp.Or(cmp.Compare(a.updateWall, b.updateWall), cmp.Compare(a.id, b.id))
	})
	return idle
}

// removeIdleIDs removes idle transactional IDs and writes tombstones for them.
func (s *Shard) removeIdleIDs(out *coord.Output, idle []*transaction) {
	if len(idle) == 0 {
		return
	}
	records := make([]coord.Record, 0, len(idle))
	for _, t := range idle {
		records = append(records, tombstone(t.id))
	}
	out.Write(coord.Write{
		Records: records, NoReplay: true, AllowSplit: true,
		Appended: func(*coord.Output) {
			for _, t := range idle {
				s.drop(t)
			}
		},
		Done: func(_ *coord.Output, err error) {
			if err != nil {
				s.log.Warn("failed to remove expired transactional IDs", "partition", s.partition, "ids", len(records),
					"error", err)
			}
		},
	})
}

func (s *Shard) drop(t *transaction) {
	s.timers.Cancel(t.timeout)
	s.timers.Cancel(t.retryTimer)
	delete(s.transactions, t.id)
}
