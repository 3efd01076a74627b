package share

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// saveRetryBackoff is the backoff before a failed write to the share coordinator is retried.
const saveRetryBackoff = time.Second

// Acknowledge applies a member's acknowledgements. done is called exactly once, possibly before Acknowledge returns.
// done receives nil once the share coordinator has persisted the acknowledgements.
func (p *GroupPartition) Acknowledge(member string, acks []Acknowledgement, done func(*kerr.Error)) {
	p.mu.Lock()
	if p.failed != nil || p.state == nil {
		cause := p.failed
		p.mu.Unlock()
		if cause == nil {
			cause = kerr.InvalidRecordState // no member can hold records of a partition that isn't loaded
		}
		done(cause)
		return
	}
	now, rules := p.svc.now(), &p.group.settings.Load().Rules
	save, err := p.state.acknowledge(member, acks, now, rules)
	if save {
		p.nextCallbacks = append(p.nextCallbacks, done)
	}
	p.mu.Unlock()
	if !save {
		done(err)
		return
	}
	p.save()
}

// release releases all records that a member holds. The caller must call the result once it holds no lock. done is
// called when the records are available.
func (p *GroupPartition) release(member string, done func()) (finish func()) {
	p.mu.Lock()
	save := p.failed == nil && p.state != nil && p.state.releaseAll(member, &p.group.settings.Load().Rules)
	if save {
		p.nextCallbacks = append(p.nextCallbacks, func(*kerr.Error) { done() })
	}
	p.mu.Unlock()
	if !save {
		return done
	}
	return p.save
}

// save sends the pending changes to the share coordinator. If a write is already in flight, they are sent with the next
// one.
func (p *GroupPartition) save() {
	p.mu.Lock()
	if p.saving || p.state == nil {
		p.saveAgain = true
		p.mu.Unlock()
		return
	}
	done := p.nextCallbacks
	p.nextCallbacks = nil
	// The share coordinator can't always fence this write, because the epochs of a deleted group start again.
	if p.failed == ErrReinitialized {
		p.mu.Unlock()
		completeAll(done, ErrReinitialized)
		return
	}
	w, ok := p.state.takeWrite()
	if !ok { // nothing to write: the records were deleted, or the last write included the changes
		p.mu.Unlock()
		completeAll(done, nil)
		p.svc.evictIfUnused(p) // the last session may have ended during the last write
		return
	}
	p.saving, p.savingCallbacks = true, done
	row := kmsg.NewWriteShareGroupStateRequestTopicPartition()
	row.Partition, row.StateEpoch, row.LeaderEpoch = p.key.Partition, p.stateEpoch, p.epoch
	p.mu.Unlock()

	row.StartOffset, row.DeliveryCompleteCount = w.Start, w.Complete
	row.StateBatches = make([]kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch, 0, len(w.Ranges))
	for _, r := range w.Ranges {
		row.StateBatches = append(row.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
			FirstOffset: r.First, LastOffset: r.Last, DeliveryState: int8(r.State), DeliveryCount: r.Deliveries})
	}
	req := kmsg.NewPtrWriteShareGroupStateRequest()
	req.Version, req.GroupID = 1, p.group.id
	req.Topics = []kmsg.WriteShareGroupStateRequestTopic{{TopicID: p.key.Topic,
		Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{row}}}
	// An expired lock may have caused this write. If a test expired the lock by advancing the clock, make Clock.Advance
	// wait for the write.
	hold := p.svc.host.Hold()
	p.svc.persister.Write(req, func(resp *kmsg.WriteShareGroupStateResponse) {
		defer hold.Release()
		err := kerr.UnknownServerError
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			err = stateError(resp.Topics[0].Partitions[0].ErrorCode)
		}
		p.onWriteDone(err)
	})
}

func completeAll(done []func(*kerr.Error), err *kerr.Error) {
	for _, f := range done {
		f(err)
	}
}

// onWriteDone completes a write, and starts the next one if there are new changes.
func (p *GroupPartition) onWriteDone(err *kerr.Error) {
	p.mu.Lock()
	more := p.state.onWriteDone(err == nil)
	if err != nil && p.failed == nil { // locks may have expired during the write
		released, next := p.state.expire(p.svc.now(), &p.group.settings.Load().Rules)
		p.setTimer(next)
		p.saveAgain, more = p.saveAgain || released, true
	}
	dead, usable := p.takeDeadLetters(), p.failed == nil
	done, again := p.savingCallbacks, p.saveAgain
	p.savingCallbacks, p.saving, p.saveAgain = nil, false, false
	p.mu.Unlock()
	switch {
	case err == nil:
	case isStaleState(err):
		p.fail(err)
	// Retry the write after a backoff. A client retries only its acknowledgements, not other state changes such as expired
	// locks.
	case usable:
		p.svc.host.AfterReal(saveRetryBackoff, p.save)
	}
	completeAll(done, err)
	p.writeDeadLetters(dead)
	if again {
		hold := p.svc.host.Hold()
		// Start the next write in a goroutine. Otherwise a synchronous response would call onWriteDone recursively.
		p.svc.runInBackground(func() {
			defer hold.Release()
			p.save()
		})
	} else {
		p.svc.evictIfUnused(p)
	}
	if more {
		p.serve(false)
	}
}

// takeDeadLetters returns the records that are to be written to the dead-letter topic.
func (p *GroupPartition) takeDeadLetters() []DeadLetterRange {
	g := p.group.settings.Load()
	enabled := g.DeadLetters || p.mayDeadLetter
	if !enabled || p.failed != nil {
		return nil
	}
	p.mayDeadLetter = true // finish pending records even if dead-lettering is disabled later
	dead := p.state.takeDeadLetters(&g.Rules)
	p.deadLettering += len(dead)
	return dead
}

// writeDeadLetters writes records to the dead-letter topic and then archives them, even if the write failed.
func (p *GroupPartition) writeDeadLetters(dead []DeadLetterRange) {
	for _, d := range dead {
		hold := p.svc.host.Hold()
		p.svc.deadLetters.Write(DeadLetters{DeadLetterRange: d, Group: p.group.id, Key: p.key, Log: p.log}, func() {
			p.mu.Lock()
			p.deadLettering--
			p.state.onDeadLettered(d.First, d.Last)
			p.mu.Unlock()
			p.save()
			hold.Release()
		})
	}
}

// stateError maps a share coordinator error to the error for the client.
func stateError(code int16) *kerr.Error {
	switch code {
	case 0:
		return nil
	case kerr.NotCoordinator.Code, kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code:
		return kerr.CoordinatorNotAvailable
	case kerr.GroupIDNotFound.Code:
		return kerr.GroupIDNotFound
	case kerr.UnknownTopicOrPartition.Code:
		return kerr.UnknownTopicOrPartition
	case kerr.FencedLeaderEpoch.Code, kerr.FencedStateEpoch.Code:
		return kerr.NotLeaderForPartition
	default:
		return kerr.UnknownServerError
	}
}

// isStaleState reports whether an error means that the in-memory state is stale and must be reloaded.
func isStaleState(err *kerr.Error) bool {
	return err == kerr.NotLeaderForPartition || err == kerr.GroupIDNotFound || err == kerr.UnknownTopicOrPartition
}
