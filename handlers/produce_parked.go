package handlers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// parkedProduce is a produce with acks=-1 whose appends aren't all committed yet. It responds once: after the last
// commit, when its timeout expires (the records stay in the log, PROD-25), or when the broker stops. If its connection
// closes, it is dropped.
type parkedProduce struct {
	produceCall

	parking
	// open counts the appends that aren't committed yet.
	open     int
	withdraw []func()
}

// minCommitWait is the minimum time to wait for commits, regardless of the request's timeout. Kafka checks the timeout
// only after it has appended, and flushed if configured, so a timeout of 0 doesn't fail there because of the local
// disk.
const minCommitWait = time.Second

// park waits for every partition's commit, including commits that arrive while it is still registering with other
// partitions.
func (p *parkedProduce) park(timeout time.Duration) {
	p.mu.Lock()
	p.enter(p.h, max(timeout, minCommitWait), p.timedOut)
	p.mu.Unlock()
	p.r.OnDisconnect(p.gone)
	for i, a := range p.pending {
		already, withdraw := a.p.AwaitCommitted(a.offset, a.epoch, func(err error) { p.committed(i, err) })
		if already {
			p.committed(i, nil)
			continue
		}
		p.mu.Lock()
		responded := p.left
		p.withdraw = append(p.withdraw, withdraw)
		p.mu.Unlock()
		if responded {
			withdraw()
		}
	}
}

func (p *parkedProduce) committed(i int, err error) {
	p.mu.Lock()
	if p.left || p.pending[i].p == nil {
		p.mu.Unlock()
		return
	}
	a := p.pending[i]
	p.pending[i].p = nil // done
	if err != nil {
		p.fail(&p.topics[a.topic].rows[a.row], err)
	}
	p.open--
	last := p.open == 0 && p.leave()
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

// gone drops the request because its connection has closed. The appended records stay.
func (p *parkedProduce) gone() { p.complete(nil) }

// complete ends the wait. Entries that are still waiting get err, unless they are committed and only the notification
// is pending. It reports whether this call ended the wait.
func (p *parkedProduce) complete(err error) bool {
	var withdraw []func()
	if !p.drop(func() { withdraw, p.withdraw = p.withdraw, nil }) { // from here on, only this call uses the entries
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
