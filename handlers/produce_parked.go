package handlers

import (
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// parkedProduce is a produce request whose appends aren't all committed yet. It uses no goroutine: whichever goroutine
// ends the wait sends the response. That happens exactly once, in one of these methods:
//
//   - settle, when the partition of the last pending append reports its commit, or that the commit can't happen;
//   - expire, when the timeout expires or the broker stops (the records stay in the log; rule PROD-25 in
//     kafka-rules.md);
//   - onDisconnect, which sends no response.
type parkedProduce struct {
	produceCall

	// parking.mu guards the fields below, and the response entries until the wait has ended.
	parking
	unsettled int      // the pending appends for which settle hasn't been called
	withdraw  []func() // each cancels the wait for one append
}

// minCommitWait is the minimum time to wait for commits, regardless of the request's timeout. Kafka checks the timeout
// only after the local append and flush, so the time spent on the local disk never makes a request with a short timeout
// fail. In kbroker, the wait for the commit can include the flush, so this minimum keeps such requests from timing out.
const minCommitWait = time.Second

// park parks the request until all its pending appends are settled.
func (call *produceCall) park(timeout time.Duration) {
	// Copy what is reused when the handler returns: the call, which is part of a pooled produceGroup, and the topic names,
	// which point into the request buffer.
	p := &parkedProduce{produceCall: *call, unsettled: len(call.pending)}
	for i := range p.topics {
		p.topics[i].name = strings.Clone(p.topics[i].name)
	}

	p.mu.Lock()
	p.startWait(p.h, max(timeout, minCommitWait), p.expire)
	p.mu.Unlock()

	// These calls may run their callbacks before they return, so p.mu must not be held.
	p.r.OnDisconnect(p.onDisconnect)
	for i := range p.pending {
		p.awaitCommit(&p.pending[i])
	}
}

// awaitCommit arranges for settle to be called with the outcome of an append.
func (p *parkedProduce) awaitCommit(a *pendingAppend) {
	committed, withdraw := a.part.AwaitCommitted(a.lastOffset, a.leaderEpoch, func(err error) { p.settle(a, err) })
	if committed {
		p.settle(a, nil)
		return
	}

	// The wait may have ended in the meantime, too early for cancelWaits to find this append's function.
	p.mu.Lock()
	ended := p.waitEnded
	p.withdraw = append(p.withdraw, withdraw)
	p.mu.Unlock()
	if ended {
		withdraw()
	}
}

// settle records the outcome of an append, and sends the response if no other append is left to wait for. err is nil if
// the append is committed. Otherwise it tells why not, for example because this broker is no longer the leader.
func (p *parkedProduce) settle(a *pendingAppend, err error) {
	p.mu.Lock()
	if p.waitEnded || a.settled {
		p.mu.Unlock()
		return
	}

	a.settled = true
	if err != nil {
		p.fail(a.row, err)
	}
	p.unsettled--
	wasLast := p.unsettled == 0
	if wasLast {
		p.endWait()
	}
	p.mu.Unlock()

	if wasLast {
		p.respond()
	}
}

// expire sends the response, with REQUEST_TIMED_OUT for each append that isn't committed.
func (p *parkedProduce) expire() {
	if !p.cancelWaits() {
		return
	}

	// The wait has ended, so settle doesn't modify the entries, and they need no lock.
	for _, a := range p.pending {
		if a.settled {
			continue
		}
		// Check once more: an append succeeds if it is committed, even if its notification hasn't arrived.
		committed, withdraw := a.part.AwaitCommitted(a.lastOffset, a.leaderEpoch, func(error) {})
		if !committed {
			withdraw()
			p.fail(a.row, kerr.RequestTimedOut)
		}
	}
	p.respond()
}

// onDisconnect drops the request because its connection has closed. The appended records stay.
func (p *parkedProduce) onDisconnect() { p.cancelWaits() }

// cancelWaits ends the wait before all appends are settled, and unregisters the request from their partitions. It
// returns false if the wait had already ended.
func (p *parkedProduce) cancelWaits() bool {
	p.mu.Lock()
	if !p.endWait() {
		p.mu.Unlock()
		return false
	}
	withdrawals := p.withdraw
	p.withdraw = nil
	p.mu.Unlock()

	for _, withdraw := range withdrawals {
		withdraw()
	}
	return true
}
