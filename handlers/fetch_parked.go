package handlers

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
)

// parkedFetch is a fetch that is waiting for data. It watches its partitions, and reads them again only when min_bytes
// have arrived, a partition changes in some other way, or max_wait expires. It responds exactly once.
type parkedFetch struct {
	*fetchCall

	missing atomic.Int64 // bytes that must still arrive before the next read
	woken   atomic.Bool  // a poll is scheduled and hasn't started to read yet

	parking
	packed *packedFetch // if the fetch has many partitions, this holds its entries in compact form between polls
}

// park parks the fetch.
func (f *fetchCall) park() {
	p := &parkedFetch{fetchCall: f}
	p.mu.Lock()
	p.woken.Store(true) // the poll below covers every change until then
	p.watch()
	p.memory.StartWaiting(p)
	p.startWait(f.h, f.maxWait, p.expire)
	isLatest := p.ctx.setParked(p)
	p.mu.Unlock()

	// Call OnDisconnect without holding the mutex, because it runs the callback immediately if the connection is already
	// closed.
	f.r.OnDisconnect(p.onDisconnect)
	if !isLatest {
		p.superseded()
		return
	}

	// Read again, because records that arrived between the first read and p.watch have woken nothing.
	p.poll(false)
}

// watch starts watching the partitions in p.rows.
func (p *parkedFetch) watch() {
	for i := range p.rows {
		if part := p.rows[i].part; part != nil {
			part.Watch(p)
		}
	}
}

// Wake is called when a partition has changed (replica.Watcher). more is the number of bytes that became readable, or 0
// if that is unknown or something else has changed.
func (p *parkedFetch) Wake(more int64, mayServe bool) {
	if more > 0 && p.missing.Add(-more) > 0 {
		return // still short of min_bytes
	}
	if !p.woken.CompareAndSwap(false, true) {
		return // a poll is already scheduled
	}

	if !mayServe || !p.pollIfQuick() {
		p.h.Host.Go(func() { p.poll(false) })
	}
}

// maxQuickPollPartitions is the most partitions that a fetch reads within the request of the producer that wakes it.
const maxQuickPollPartitions = 64

// pollIfQuick polls on this goroutine, unless that would wait for another poll or read many partitions.
func (p *parkedFetch) pollIfQuick() (polled bool) {
	if !p.mu.TryLock() {
		return false
	}
	defer p.mu.Unlock()
	if p.isPacked() && p.packed.found > maxQuickPollPartitions {
		return false
	}
	p.pollLocked(false)
	return true
}

// OnTurn is called when there is memory for the fetch's records (wire.TurnWaiter).
func (p *parkedFetch) OnTurn() { p.Wake(0, false) }

// expire ends the wait and responds with the available data (rule FETCH-08 in kafka-rules.md).
func (p *parkedFetch) expire() { p.poll(true) }

// poll reads the partitions again, and responds if they have enough data. If expired is true, the wait is over, so it
// responds in any case.
func (p *parkedFetch) poll(expired bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pollLocked(expired)
}

// pollLocked is like poll, for callers that hold p.mu.
func (p *parkedFetch) pollLocked(expired bool) {
	if p.waitEnded {
		return
	}
	p.unpack()

	for {
		p.woken.Store(false) // from here on, a partition change schedules another poll
		p.release()
		// Bytes that arrive during the read may be counted twice. That can cause an extra poll, but never a missed one.
		p.missing.Store(p.minBytes)
		p.finalRead = expired
		anyGone := p.addActivated()
		p.read()

		if expired || anyGone || p.satisfied() {
			p.endWait()
			p.detach()
			p.reauthorize()
			p.respond()
			return
		}

		// There is too little data. The fetch holds no records while it waits, only their size.
		p.dropIdle()
		var found int64
		for i := range p.rows {
			found += p.rows[i].read.Records.Bytes
		}
		p.release()

		// Together with the bytes that arrived during the read, there may be enough. Wake couldn't know that, so read again,
		// unless another poll is already scheduled.
		mayBeEnough := p.missing.Add(-found) <= 0
		if mayBeEnough && p.woken.CompareAndSwap(false, true) {
			continue
		}
		p.pack()
		return
	}
}

// onDisconnect drops the fetch because its connection has closed (CONN-19).
func (p *parkedFetch) onDisconnect() { p.abortWait(p.discard) }

// superseded rejects the fetch because its session has received a later request (SESS-13).
func (p *parkedFetch) superseded() {
	if p.abortWait(p.discard) {
		p.respondError(kerr.InvalidFetchSessionEpoch.Code, nil)
	}
}

// discard cleans up a fetch whose records won't be sent.
func (p *parkedFetch) discard() {
	p.detach()
	p.release()
}

// detach unregisters the fetch from everything that can wake it.
func (p *parkedFetch) detach() {
	p.unwatch()
	p.memory.StopWaiting()
	p.ctx.clearParked(p)
}
