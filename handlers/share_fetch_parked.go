package handlers

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// parkedShareFetch is a share fetch that is waiting for records. It implements share.Waiter. When records may have
// become available, a share partition wakes its parked fetches one at a time. The fetch responds exactly once.
type parkedShareFetch struct {
	*shareFetchCall
	parking
}

// park parks the fetch. It then polls once more, so that records that arrived since the first poll are not missed.
func (f *shareFetchCall) park() {
	p := &parkedShareFetch{shareFetchCall: f}
	p.mu.Lock()
	for _, i := range f.readable {
		if row := &f.rows[i]; row.code == 0 {
			row.wait = row.sharePart.Wait(p)
		}
	}
	p.memory.StartWaiting(p)
	p.startWait(f.h, f.maxWait, p.expire)
	p.mu.Unlock()
	// Call OnDisconnect without holding the mutex, because it runs the callback immediately if the connection is already
	// closed.
	f.r.OnDisconnect(p.onDisconnect)
	p.TryComplete()
}

// TryComplete tries to acquire records, and responds if it gets any.
func (p *parkedShareFetch) TryComplete() { p.retryFetch(false) }

// OnTurn is called when there is memory for the fetch's records (wire.TurnWaiter).
func (p *parkedShareFetch) OnTurn() { p.h.Host.Go(p.TryComplete) }

// expire ends the wait.
func (p *parkedShareFetch) expire() { p.retryFetch(true) }

func (p *parkedShareFetch) retryFetch(last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waitEnded {
		return
	}
	p.reauthorize()
	if !p.poll(last) {
		return
	}
	p.endWait()
	p.end()
	p.finished()
}

// reauthorize rejects the partitions for which the client has lost its read permission since the fetch arrived.
func (p *parkedShareFetch) reauthorize() {
	if p.h.Authorizer == nil {
		return
	}
	img := p.h.Metadata.Image()
	permissions := topicPermissions{h: p.h, r: p.r, op: kmsg.ACLOperationRead}
	for _, i := range p.readable {
		row := &p.rows[i]
		if topic := img.TopicByID(row.Topic); row.code == 0 && topic != nil && !permissions.may(topic.Name) {
			row.code = kerr.TopicAuthorizationFailed.Code
		}
	}
}

// onDisconnect drops the fetch because its connection has closed.
func (p *parkedShareFetch) onDisconnect() { p.abortWait(p.end) }

func (p *parkedShareFetch) end() {
	p.memory.StopWaiting()
	for _, i := range p.readable {
		if row := &p.rows[i]; row.wait != nil {
			row.sharePart.EndWait(row.wait)
			row.wait = nil
		}
	}
}
