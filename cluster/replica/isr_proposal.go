package replica

import (
	"cmp"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// isrChange is a leader's request to the controller to change the ISR, or to record that the leader has recovered from
// an unclean election (KIP-704). A partition has at most one pending change. The outcome of the change is known once
// the partition epoch advances. Until then, the replicas that are being added count as in sync even if the response is
// an error, because the controller may have accepted an earlier attempt.
type isrChange struct {
	state changeState
	// partitionEpoch is the partition epoch that the change is based on.
	partitionEpoch int32
	recovered      bool
	// reverting is set once the controller has rejected the change for a transient reason. The leader then sends a request
	// with the unchanged ISR, which bumps the partition epoch. After that, the controller rejects any copy of the original
	// request that is still in flight.
	reverting bool
	// retryMillis is when the change may be sent again. If no change is pending, it is when the next change may be
	// proposed.
	retryMillis int64
}

type changeState int8

const (
	changeNone    changeState = iota // no change is pending
	changeDue                        // the change is ready to be sent
	changeSent                       // sent, no response yet
	changeAwaited                    // response received; waiting for the metadata to show the outcome
)

func (c *isrChange) pending() bool { return c.state != changeNone }

// isrRetryMillis is how long a leader waits after a change that wasn't accepted.
const isrRetryMillis = 100

// propose reports whether there is an ISR change to send. If none is in progress, it checks whether the ISR should
// change (KIP-497; Kafka's Partition.maybeExpandIsr and maybeShrinkIsr).
//
//   - A follower joins if it has reached the high watermark and the start of the leader epoch, unless it is fenced or
//     stopping (KIP-841) or would be removed again immediately. (A disconnected follower can be at the high watermark,
//     if the high watermark isn't advancing.)
//   - A follower leaves if it hasn't caught up for lagMillis.
//   - A follower leaves sooner if it is missing records and unavailable, as long as enough other replicas remain.
func (l *leader) propose() bool {
	if l.nowMillis < l.change.retryMillis {
		return false
	}
	if l.change.pending() {
		return l.change.state == changeDue
	}

	changed := l.recovering // the recovery is reported even if the ISR stays the same
	for i := range l.members {
		m := &l.members[i]
		m.joining = l.mayJoin(m)
		m.leaving = m.inISR && !l.caughtUp(m)
		m.proposedEpoch = m.brokerEpoch
		changed = changed || m.joining || m.leaving
	}
	if l.removeUnavailable() {
		changed = true
	}

	if changed {
		l.change = isrChange{state: changeDue, partitionEpoch: l.partitionEpoch, recovered: l.recovering}
	}
	return changed
}

// mayJoin reports whether to add a follower to the ISR.
func (l *leader) mayJoin(m *member) bool {
	// An uncleanly elected leader is the only ISR member until the controller knows that it has recovered.
	if m.inISR || l.recovering {
		return false
	}
	// A new leader's high watermark may still be too low, but all that earlier leaders committed is below epochStart.
	hasCommittedRecords := m.end >= max(l.highWatermark, l.epochStart)
	return hasCommittedRecords && l.fitForISR(m)
}

// take returns the change to send and marks it as sent. The broker epoch is -1 for this node and for replicas that
// haven't fetched yet.
func (l *leader) take() (metadata.AlterPartition, bool) {
	if l.change.state != changeDue || l.nowMillis < l.change.retryMillis {
		return metadata.AlterPartition{}, false
	}
	l.change.state = changeSent

	isr := []metadata.ISRMember{{BrokerID: l.self, BrokerEpoch: -1}}
	for i := range l.members {
		if m := &l.members[i]; l.inProposedISR(m) {
			isr = append(isr, metadata.ISRMember{BrokerID: m.id, BrokerEpoch: m.epochInChange()})
		}
	}
	slices.SortFunc(isr, func(a, b metadata.ISRMember) int { return cmp.Compare(a.BrokerID, b.BrokerID) })

	return metadata.AlterPartition{
		LeaderEpoch:    l.epoch,
		PartitionEpoch: l.change.partitionEpoch,
		ISR:            isr,
		Recovered:      l.change.recovered,
	}, true
}

// inProposedISR reports whether the pending change lists a follower.
func (l *leader) inProposedISR(m *member) bool {
	if l.change.reverting {
		return m.inISR
	}
	stays := m.inISR && !m.leaving
	return stays || m.joining
}

// epochInChange returns the broker epoch with which an ISR change lists the member.
func (m *member) epochInChange() int64 {
	if m.joining {
		return m.proposedEpoch
	}
	return m.brokerEpoch
}

// changeOutcome is the controller's response to a change.
type changeOutcome int8

const (
	// changeAccepted means that the change was accepted, and this node's metadata already includes it.
	changeAccepted changeOutcome = iota
	// changeStale means that the controller has a newer leader epoch or partition epoch. It rejected this request, but may
	// have accepted an earlier attempt.
	changeStale
	// changeIneligible means that the controller currently rejects one of the replicas in the proposed ISR. The controller
	// has not accepted an earlier attempt either.
	changeIneligible
	// changeUnknown means that there was no response, or that the response doesn't show the outcome.
	changeUnknown
)

// onChangeResponse handles the response to the request that was based on partitionEpoch in leaderEpoch.
func (l *leader) onChangeResponse(now int64, leaderEpoch, partitionEpoch int32,
	outcome changeOutcome) (readable int64) {
	l.nowMillis = max(l.nowMillis, now)
	stillPending := l.change.state == changeSent && leaderEpoch == l.epoch && partitionEpoch == l.change.partitionEpoch
	if !stillPending {
		return 0
	}

	switch outcome {
	case changeAccepted:
		// The metadata is applied before the response. If the change had advanced the partition epoch, updateMetadata would
		// have finished it, so it had no effect.
		l.finishChange(true)
	case changeStale:
		l.change.state = changeAwaited
	case changeIneligible:
		l.retryChange()
		if !l.change.reverting {
			l.change.reverting = true
			l.change.retryMillis = l.nowMillis // this is a new request, so it needs no backoff
		}
	case changeUnknown:
		l.retryChange()
	}
	return l.advance()
}

// retryChange schedules the change to be sent again after a backoff.
func (l *leader) retryChange() {
	l.change.state = changeDue
	l.change.retryMillis = l.nowMillis + isrRetryMillis
}

// finishChange clears the change once its outcome is known. If it had no effect, the next change is delayed by a
// backoff.
func (l *leader) finishChange(noEffect bool) {
	l.change = isrChange{}
	if noEffect {
		l.change.retryMillis = l.nowMillis + isrRetryMillis
	}
	for i := range l.members {
		l.members[i].joining, l.members[i].leaving = false, false
	}
}
