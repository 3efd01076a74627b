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
	woken   atomic.Bool  // a poll is running or scheduled

	parking
	packed *packedFetch // if the fetch has many partitions, this holds its entries in compact form between polls
}

// park parks the fetch. It reads the partitions again after registering as their watcher, so that records that arrive
// between the first read and the registration are not missed.
func (f *fetchCall) park() {
	p := &parkedFetch{fetchCall: f}
	p.mu.Lock()
	p.woken.Store(true)
	p.watch()
	p.startWait(f.h, f.maxWait, p.expire)
	current := p.ctx.setParked(p)
	p.mu.Unlock()
	// Call OnDisconnect without holding the mutex, because it runs the callback immediately if the connection is already
	// closed.
	f.r.OnDisconnect(p.onDisconnect)
	if !current {
		p.superseded()
		return
	}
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

// Wake is called when a partition has changed (replica.Watcher).
func (p *parkedFetch) Wake(more int64, mayServe bool) {
	if more > 0 && p.missing.Add(-more) > 0 || !p.woken.CompareAndSwap(false, true) {
		return
	}
	if mayServe && p.mu.TryLock() {
		defer p.mu.Unlock()
		p.pollLocked(false)
		return
	}
	p.h.Host.Go(func() { p.poll(false) })
}

// expire ends the wait and responds with the available data (rule FETCH-08 in kafka-rules.md).
func (p *parkedFetch) expire() { p.poll(true) }

// poll reads the partitions again, and responds if they have enough data. If last is true, the wait is over, so it
// responds in any case.
func (p *parkedFetch) poll(last bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pollLocked(last)
}

// pollLocked is like poll, for callers that hold p.mu.
func (p *parkedFetch) pollLocked(last bool) {
	if p.waitEnded {
		return
	}
	p.unpack()
	for {
		p.woken.Store(false) // from here on, a partition change schedules another poll
		p.release()
		// Bytes that arrive during the read may be counted twice. That can cause an extra poll, but never a missed one.
		p.missing.Store(p.minBytes)
		p.finalRead = last
		anyGone := p.addActivated()
		p.read()
		if last || anyGone || p.satisfied() {
			p.endWait()
			p.end()
			p.reauthorize()
			p.respond()
			return
		}
		p.dropIdle()
		found := int64(0)
		for i := range p.rows {
			found += p.rows[i].read.Records.Bytes
		}
		p.release()
		if p.missing.Add(-found) > 0 || p.woken.Load() || !p.woken.CompareAndSwap(false, true) {
			p.pack()
			return
		}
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

// discard cleans up a fetch whose records won't be sent. It stops watching the partitions, detaches the fetch from its
// session, and releases the records.
func (p *parkedFetch) discard() {
	p.end()
	p.release()
}

func (p *parkedFetch) end() {
	p.unwatch()
	p.ctx.clearParked(p)
}
