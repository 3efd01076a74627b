package replica

// A follower has replica.lag.time.max.ms to catch up, and acks=all requests wait for it during that time. In two cases
// waiting is pointless, and the follower is removed from the ISR sooner, provided that enough replicas remain.
//
// Case 1: the follower is unreachable. A leader and its follower may both reach the controller while the network
// between them is broken, so neither is fenced. A follower normally sends a fetch at least every
// replica.fetch.wait.max.ms, but not while it receives a large response over a slow network or waits for its disk. So
// if a broker's fetches have stopped, the leader probes it over another connection, and asks whether its fetcher is
// still connected. The broker counts as unreachable after Host.UnreachableMillis with neither a fetch nor a successful
// probe.
//
// Case 2: the follower's disk is full. It can't append the records that it receives, so it fetches the same offset
// repeatedly. It gets fullGraceMillis to free space, or no grace period if the controller already knows that its disk
// is full. To rejoin the ISR, it must catch up and have had free space for fullMillis. Without that delay, a follower
// whose disk keeps filling up would stall all producers each time. The delay is skipped if too few other replicas are
// in sync.

const (
	// maxIdleStepMillis is the maximum that one check adds to a follower's idle time. A longer gap between checks means
	// that the leader itself was paused, which must not count against the follower.
	maxIdleStepMillis = 500
	// probeAfterMillis is how long a follower that is missing records may be idle before its broker is probed.
	probeAfterMillis = 500
	// minISRAfterEarlyRemoval is the smallest ISR that an early removal may leave, so that a network failure doesn't
	// reduce a partition to a single in-sync replica.
	minISRAfterEarlyRemoval = 2
	// fullGraceMillis is how long a follower may keep fetching the same records before its disk is considered full.
	fullGraceMillis = 200
	// fullMillis is how long a follower's disk is still considered full after the follower last repeated a fetch.
	fullMillis = 10_000
)

// checkContacts updates how long each follower has been idle, and probes those that are holding back the high
// watermark.
func (l *leader) checkContacts(now int64, contacts Contacts) {
	elapsedMillis := int64(0)
	if l.checkedMillis > 0 {
		elapsedMillis = min(max(now-l.checkedMillis, 0), maxIdleStepMillis)
	}
	l.checkedMillis = now

	for i := range l.members {
		m := &l.members[i]
		behind := m.end < l.end
		switch count := contacts.Count(m.id); {
		case count != m.contacts:
			m.contacts = count
			m.idleMillis = 0
		case behind:
			m.idleMillis += elapsedMillis
		default:
			// A follower that is caught up is not probed. Cap its idle time, so that if it falls behind later, there is time to
			// probe it before it counts as unreachable.
			m.idleMillis = min(m.idleMillis+elapsedMillis, l.unreachableMillis/2)
		}

		if m.inISR && behind && m.idleMillis >= probeAfterMillis {
			contacts.Probe(m.id)
		}
	}
}

// recordRepeatedFetch records that a follower is fetching the records at the given offset again, because it could not
// append them. The full parameter is set if the follower's disk is full according to the metadata.
func (l *leader) recordRepeatedFetch(now int64, id int32, offset int64, full bool) {
	l.nowMillis = max(l.nowMillis, now)
	m := l.member(id)
	if m == nil {
		return
	}
	if m.repeatedOffset != offset {
		m.repeatedOffset, m.repeatedSinceMillis = offset, l.nowMillis
	}
	if full || l.nowMillis-m.repeatedSinceMillis >= fullGraceMillis {
		m.fullUntilMillis = l.nowMillis + fullMillis
	}
}

// full reports whether a follower is out of disk space, which shows as repeated fetches of the same offset. A follower
// outside the ISR still counts as full for fullMillis after its last repeated fetch, so that it doesn't rejoin too
// soon. That delay doesn't apply if too few other replicas are in sync.
func (l *leader) full(m *member) bool {
	if l.nowMillis >= m.fullUntilMillis {
		return false
	}
	if m.end == m.repeatedOffset { // it still can't append
		return true
	}
	enoughInSync := l.isrSize >= max(l.minISR, minISRAfterEarlyRemoval)
	return !m.inISR && enoughInSync
}

func (l *leader) unreachable(m *member) bool {
	return l.unreachableMillis > 0 && m.idleMillis > l.unreachableMillis
}

// unavailable reports whether it is pointless to wait for a follower.
func (l *leader) unavailable(m *member) bool { return l.full(m) || l.unreachable(m) }

// removeUnavailable marks followers for removal from the ISR if they are unavailable and behind, as long as enough
// other replicas remain. It reports whether it marked any.
func (l *leader) removeUnavailable() (changed bool) {
	remaining := 1 // start at 1 to count the leader itself
	for i := range l.members {
		if m := &l.members[i]; m.inISR && !m.leaving {
			remaining++
		}
	}

	for i := range l.members {
		m := &l.members[i]
		if remaining <= max(l.minISR, minISRAfterEarlyRemoval) {
			break
		}
		stays := m.inISR && !m.leaving
		if stays && m.end < l.end && l.unavailable(m) {
			m.leaving = true
			changed = true
			remaining--
		}
	}
	return changed
}

// ISRRemoval is a follower that its leader removes from the ISR.
type ISRRemoval struct {
	Broker int32
	Reason string
}

// removals returns the followers that the pending ISR change removes.
func (l *leader) removals() (removals []ISRRemoval) {
	for i := range l.members {
		m := &l.members[i]
		if !m.leaving || l.change.reverting {
			continue
		}
		reason := "it has not caught up within replica.lag.time.max.ms"
		if l.full(m) {
			reason = "it cannot append records; its disk may be full"
		} else if l.unreachable(m) {
			reason = "it is unreachable"
		}
		removals = append(removals, ISRRemoval{Broker: m.id, Reason: reason})
	}
	return removals
}
