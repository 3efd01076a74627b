package security

import (
	"context"
	"net/netip"
	"sync"
)

// hashTurns lets one request at a time hash a password. Hosts take turns, so however many wrong passwords one host
// sends, it delays a login from another host by one turn. It is safe for concurrent use.
type hashTurns struct {
	// turn is held by the request that hashes. At most one request of each host waits for it.
	turn chan struct{}

	mu sync.Mutex
	// hosts has only the hosts that have a request in take or in its turn.
	hosts map[netip.Addr]*hostQueue
}

type hostQueue struct {
	// first is held by the host's request that has the turn or waits for it.
	first    chan struct{}
	requests int
}

func newHashTurns() *hashTurns {
	return &hashTurns{turn: make(chan struct{}, 1), hosts: map[netip.Addr]*hostQueue{}}
}

// take waits for a turn, which the caller must end. ok is false if ctx is done first.
func (t *hashTurns) take(ctx context.Context, host netip.Addr) (end func(), ok bool) {
	q := t.join(host)
	if !acquire(ctx, q.first) {
		t.leave(host, q)
		return nil, false
	}
	leave := func() {
		<-q.first
		t.leave(host, q)
	}

	if !acquire(ctx, t.turn) {
		leave()
		return nil, false
	}
	return func() {
		<-t.turn
		leave()
	}, true
}

func (t *hashTurns) join(host netip.Addr) *hostQueue {
	t.mu.Lock()
	defer t.mu.Unlock()
	q := t.hosts[host]
	if q == nil {
		q = &hostQueue{first: make(chan struct{}, 1)}
		t.hosts[host] = q
	}
	q.requests++
	return q
}

func (t *hashTurns) leave(host netip.Addr, q *hostQueue) {
	t.mu.Lock()
	defer t.mu.Unlock()
	q.requests--
	if q.requests == 0 {
		delete(t.hosts, host)
	}
}

// acquire takes a semaphore, unless ctx is done first.
func acquire(ctx context.Context, semaphore chan struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
