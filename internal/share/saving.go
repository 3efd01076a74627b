package share

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// saveRetry is the wait before a failed write to the share coordinator is retried.
const saveRetry = time.Second

// Acknowledge takes a member's acknowledgements. done is called once, with nil after the share coordinator has stored
// them, possibly before Acknowledge returns.
func (p *GroupPartition) Acknowledge(member string, acks []Acknowledgement, done func(*kerr.Error)) {
	p.mu.Lock()
	if p.failed != nil || p.state == nil {
		why := p.failed
		p.mu.Unlock()
		if why == nil {
			why = kerr.InvalidRecordState // no member can hold records of a partition that isn't loaded
		}
		done(why)
		return
	}
	now, rules := p.svc.now(), &p.group.settings.Load().Rules
	save, err := p.state.acknowledge(member, acks, now, rules)
	if save {
		p.unsaved = append(p.unsaved, done)
	}
	p.mu.Unlock()
	if !save {
		done(err)
		return
	}
	p.save()
}

// release releases all records that a member holds. done is called once they are available.
func (p *GroupPartition) release(member string, done func()) {
	p.mu.Lock()
	save := p.failed == nil && p.state != nil && p.state.releaseAll(member, &p.group.settings.Load().Rules)
	if save {
		p.unsaved = append(p.unsaved, func(*kerr.Error) { done() })
	}
	p.mu.Unlock()
	if !save {
		done()
		return
	}
	p.save()
}

// save has the share coordinator store what has changed, unless it is storing something already: then the rest follows
// with the next write.
func (p *GroupPartition) save() {
	p.mu.Lock()
	if p.saving || p.state == nil {
		p.saveAgain = true
		p.mu.Unlock()
		return
	}
	w, ok := p.state.takeWrite()
	done := p.unsaved
	p.unsaved = nil
	if !ok { // the log has dropped the records meanwhile, or the last write had the changes
		p.mu.Unlock()
		completeAll(done, nil)
		p.svc.retire(p) // the last session may have ended during the last write
		return
	}
	p.saving, p.saved = true, done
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
	hold := p.svc.host.Hold() // locks may have ended
	p.svc.states.Write(req, func(resp *kmsg.WriteShareGroupStateResponse) {
		defer hold.Release()
		err := kerr.UnknownServerError
		if len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
			err = stateError(resp.Topics[0].Partitions[0].ErrorCode)
		}
		p.stored(err)
	})
}

func completeAll(done []func(*kerr.Error), err *kerr.Error) {
	for _, f := range done {
		f(err)
	}
}

// stored ends a write, and begins the next one if something has changed meanwhile.
func (p *GroupPartition) stored(err *kerr.Error) {
	p.mu.Lock()
	more := p.state.saved(err == nil)
	if err != nil && p.failed == nil { // locks may have ended while it was tried
		released, next := p.state.expire(p.svc.now(), &p.group.settings.Load().Rules)
		p.setTimer(next)
		p.saveAgain, more = p.saveAgain || released, true
	}
	dead, usable := p.takeDead(), p.failed == nil
	done, again := p.saved, p.saveAgain
	p.saved, p.saving, p.saveAgain = nil, false, false
	p.mu.Unlock()
	switch {
	case err == nil:
	case fences(err):
		p.fail(err)
	case usable: // nothing else would retry the write for records that finished without an acknowledgement
		p.svc.host.AfterReal(saveRetry, p.save)
	}
	completeAll(done, err)
	p.bury(dead)
	if again {
		hold := p.svc.host.Hold()
		p.svc.start(func() { // not here: the coordinator may respond synchronously, which would recurse
			defer hold.Release()
			p.save()
		})
	} else {
		p.svc.retire(p)
	}
	if more {
		p.serve(false)
	}
}

// takeDead returns the records that are to be written to the dead-letter topic.
func (p *GroupPartition) takeDead() []DeadRecords {
	g := p.group.settings.Load()
	if !g.DeadLetters && !p.mayBury || p.failed != nil {
		return nil
	}
	p.mayBury = true // also once the setting is taken back, for those that are left
	dead := p.state.takeDead(&g.Rules)
	p.burying += len(dead)
	return dead
}

// bury has records written to the dead-letter topic, and archives them after that, whether it worked or not.
func (p *GroupPartition) bury(dead []DeadRecords) {
	for _, d := range dead {
		hold := p.svc.host.Hold()
		p.svc.deadLetters.Bury(DeadLetters{DeadRecords: d, Group: p.group.id, Key: p.key, Log: p.log}, func() {
			p.mu.Lock()
			p.burying--
			p.state.buried(d.First, d.Last)
			p.mu.Unlock()
			p.save()
			hold.Release()
		})
	}
}

// stateError is what a client learns of an error of the share coordinator.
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

// fences reports whether the state is another one now, so that it has to be loaded again.
func fences(err *kerr.Error) bool {
	return err == kerr.NotLeaderForPartition || err == kerr.GroupIDNotFound || err == kerr.UnknownTopicOrPartition
}
