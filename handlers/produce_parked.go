package handlers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// parkedProduce is a produce request with acks=-1 whose appends aren't all committed yet. It responds exactly once:
// after the last commit, when its timeout expires (the records stay in the log; rule PROD-25 in kafka-rules.md), or
// when the broker stops. If its connection closes, it is dropped.
type parkedProduce struct {
	produceCall

	parking
	// uncommitted counts the appends that aren't committed yet.
	uncommitted int
	withdraw    []func()
}

// minCommitWait is the minimum time to wait for commits, regardless of the request's timeout. Kafka checks the timeout
// only after the local append and flush, so the time spent on the local disk never makes a request with a short timeout
// fail. In kbroker, the wait for the commit can include the flush, so this minimum keeps such requests from timing out.
const minCommitWait = time.Second

// park parks the request until all its appends are committed. A commit may be reported while park is still registering
// with the remaining partitions.
func (p *parkedProduce) park(timeout time.Duration) {
	p.mu.Lock()
	p.startWait(p.h, max(timeout, minCommitWait), p.timedOut)
	p.mu.Unlock()
	p.r.OnDisconnect(p.onDisconnect)
	for i, a := range p.pending {
		already, withdraw := a.p.AwaitCommitted(a.offset, a.epoch, func(err error) { p.committed(i, err) })
		if already {
			p.committed(i, nil)
			continue
		}
		p.mu.Lock()
		responded := p.waitEnded
		p.withdraw = append(p.withdraw, withdraw)
		p.mu.Unlock()
		if responded {
			withdraw()
		}
	}
}

func (p *parkedProduce) committed(i int, err error) {
	p.mu.Lock()
	if p.waitEnded || p.pending[i].p == nil {
		p.mu.Unlock()
		return
	}
	a := p.pending[i]
	p.pending[i].p = nil // mark the append as complete
	if err != nil {
		p.fail(&p.topics[a.topic].rows[a.row], err)
	}
	p.uncommitted--
	last := p.uncommitted == 0 && p.endWait()
	p.mu.Unlock()
	if last {
		p.respond()
	}
}

func (p *parkedProduce) timedOut() {
	if p.complete(kerr.RequestTimedOut) {
		p.respond()
	}
}

// onDisconnect drops the request because its connection has closed. The appended records stay.
func (p *parkedProduce) onDisconnect() { p.complete(nil) }

// complete ends the wait. If err isn't nil, it becomes the error of every append that isn't committed yet. An append
// that is committed, but whose commit notification hasn't arrived yet, still succeeds. complete reports whether this
// call ended the wait.
func (p *parkedProduce) complete(err error) bool {
	var withdraw []func()
	// Once the wait has ended, no commit callback modifies the response entries.
	if !p.abortWait(func() { withdraw, p.withdraw = p.withdraw, nil }) {
		return false
	}
	for _, w := range withdraw {
		w()
	}
	if err == nil {
		return true
	}
	for _, a := range p.pending {
		if a.p == nil {
			continue
		}
		already, withdraw := a.p.AwaitCommitted(a.offset, a.epoch, func(error) {})
		if !already {
			withdraw()
			p.fail(&p.topics[a.topic].rows[a.row], err)
		}
	}
	return true
}
