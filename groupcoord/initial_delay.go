package groupcoord

import "github.com/kbroker/kbroker/internal/coord"

// inInitialDelay reports whether the group is in the first join phase since it was empty.
func (g *group) inInitialDelay() bool { return g.state == preparingRebalance && g.previous == empty }

// hasShortInitialDelay reports whether shortInitialDelayMillis applies instead of group.initial.rebalance.delay.ms.
func (s *Shard) hasShortInitialDelay() bool {
	return s.cfg.InitialRebalanceDelayMillis < shortInitialDelayMillis
}

// startInitialDelay sets the timer that ends the join phase of a group that was empty. The timer uses the system clock,
// because the delay would otherwise never end while a test has frozen the broker's clock.
func (s *Shard) startInitialDelay(out *coord.Output, g *group) {
	g.newMemberAdded = false
	s.timers.Cancel(g.joinTimer)
	if s.hasShortInitialDelay() {
		s.startShortDelay(out, g)
		return
	}
	s.startConfiguredDelay(out, g)
}

// startConfiguredDelay waits for group.initial.rebalance.delay.ms, and repeats the wait if a member has joined in the
// meantime, up to the rebalance timeout (rule CGRP-08 in kafka-rules.md).
func (s *Shard) startConfiguredDelay(out *coord.Output, g *group) {
	delay := int64(s.cfg.InitialRebalanceDelayMillis)
	remaining := max(g.rebalanceTimeoutMillis()-delay, 0) // of the rebalance timeout, after the current wait

	g.joinTimer = coord.NewTimer(func(out *coord.Output) {
		if !g.newMemberAdded || remaining == 0 {
			s.completeJoin(out, g)
			return
		}
		g.newMemberAdded = false
		wait := min(delay, remaining)
		remaining -= wait
		s.timers.SetReal(g.joinTimer, out.Real+wait)
	})
	s.timers.SetReal(g.joinTimer, out.Real+delay)
}

// startShortDelay waits until no client has started to join for shortInitialDelayMillis, but in total for at most
// maxShortInitialDelayMillis.
func (s *Shard) startShortDelay(out *coord.Output, g *group) {
	g.initialDelayLimit = out.Real + maxShortInitialDelayMillis

	g.joinTimer = coord.NewTimer(func(out *coord.Output) {
		// Clients that have been given a member ID are about to join with it, so keep waiting for them.
		if len(g.pending) > 0 && out.Real < g.initialDelayLimit {
			s.restartShortDelay(out, g)
			return
		}
		s.completeJoin(out, g)
	})
	s.restartShortDelay(out, g)
}

// extendShortDelay restarts the short delay, if it is running. It is called when another client starts to join.
func (s *Shard) extendShortDelay(out *coord.Output, g *group) {
	if s.hasShortInitialDelay() && g.inInitialDelay() && g.joinTimer.Pending() {
		s.restartShortDelay(out, g)
	}
}

func (s *Shard) restartShortDelay(out *coord.Output, g *group) {
	s.timers.SetReal(g.joinTimer, min(out.Real+shortInitialDelayMillis, g.initialDelayLimit))
}
