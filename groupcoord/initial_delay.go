package groupcoord

import "github.com/kbroker/kbroker/internal/coord"

// awaitFirstJoins applies the initial rebalance delay of a new group (rule CGRP-08 in kafka-rules.md). It waits for
// group.initial.rebalance.delay.ms, and repeats the wait if a member joined in the meantime, up to the rebalance
// timeout. The wait uses the system clock, because it would otherwise never end while a test has frozen the broker's
// clock.
func (s *Shard) awaitFirstJoins(out *coord.Output, g *group) {
	g.newMemberAdded = false
	s.timers.Cancel(g.joinTimer)
	delay := int64(s.cfg.InitialRebalanceDelayMillis)
	if delay < shortInitialDelayMillis {
		limit := out.Real + maxShortInitialDelayMillis
		g.joinTimer = coord.NewTimer(func(out *coord.Output) {
			// Clients that have been given a member ID are about to join with it, so keep waiting for them.
			if len(g.pending) > 0 && out.Real < limit {
				s.timers.SetReal(g.joinTimer, min(out.Real+shortInitialDelayMillis, limit))
				return
			}
			s.completeJoin(out, g)
		})
		g.initialDelayLimit = limit
		s.timers.SetReal(g.joinTimer, out.Real+shortInitialDelayMillis)
		return
	}
	left := max(g.rebalanceTimeoutMillis()-delay, 0)
	wait := delay
	g.joinTimer = coord.NewTimer(func(out *coord.Output) {
		if !g.newMemberAdded || left == 0 {
			s.completeJoin(out, g)
			return
		}
		g.newMemberAdded = false
		passed := wait
		wait = min(delay, left)
		left = max(left-passed, 0)
		s.timers.SetReal(g.joinTimer, out.Real+wait)
	})
	s.timers.SetReal(g.joinTimer, out.Real+delay)
}

// extendInitialDelay restarts the shortInitialDelayMillis delay of a new group when another client starts to join.
func (s *Shard) extendInitialDelay(out *coord.Output, g *group) {
	if s.cfg.InitialRebalanceDelayMillis < shortInitialDelayMillis && g.state == preparingRebalance &&
		g.previous == empty && g.joinTimer.Pending() {
		s.timers.SetReal(g.joinTimer, min(out.Real+shortInitialDelayMillis, g.initialDelayLimit))
	}
}
