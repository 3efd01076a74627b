package interbroker

import (
	"errors"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requester sends requests to other brokers. It never blocks, and calls done exactly once, with no lock held. *Client
// implements it.
type Requester interface {
	Request(node int32, r kmsg.Request, done func(kmsg.Response, error))
}

// errNoPeers is the error for requests to other brokers when there are none.
var errNoPeers = errors.New("there are no other brokers")

// NoPeers is the Requester of a broker that is the only one in its cluster.
type NoPeers struct{}

// Request is part of Requester.
func (NoPeers) Request(_ int32, _ kmsg.Request, done func(kmsg.Response, error)) {
	done(nil, errNoPeers)
}

// ErrQueueFull means that too many queries are already waiting for a broker.
var ErrQueueFull = errors.New("the queue for the broker is full")

// Lane is a sequence of requests to a broker, one at a time. Lanes don't wait for each other.
type Lane struct {
	Node int32
	// Name distinguishes the lanes of a broker; it may be empty. A broker has at most Config.MaxRequests of them.
	Name string
}

// Queue collects queries to other brokers. Those for the same lane share a request if they arrive while an earlier one
// is in flight. A Queue is safe for concurrent use once its exported fields are set.
type Queue[T any] struct {
	Peers Requester
	// MaxWaiting is how many queries of a lane may wait for the next request before Ask rejects more.
	MaxWaiting int
	// Request makes a request of the first n questions. There is at least one, and n must be at least 1.
	Request func(questions []T) (r kmsg.Request, n int)
	// Answered is called with the queries of a request and their response, or with the reason why there is none. No lock
	// is held.
	Answered func(questions []T, resp kmsg.Response, err error)

	mu sync.Mutex
	// waiting has the lanes with a request in flight, and the queries that wait for the next one.
	waiting map[Lane]*[]T
}

// Ask adds questions, at least one. It never blocks. Answered may be called before Ask returns.
func (q *Queue[T]) Ask(to Lane, questions ...T) {
	q.mu.Lock()
	waiting, busy := q.waiting[to]
	switch {
	case !busy:
		if q.waiting == nil {
			q.waiting = map[Lane]*[]T{}
		}
		waiting = new([]T)
		q.waiting[to] = waiting
	case len(*waiting) >= q.MaxWaiting:
		q.mu.Unlock()
		q.Answered(slices.Clone(questions), nil, brokerError(to.Node, ErrQueueFull))
		return
	}
	*waiting = append(*waiting, questions...)
	q.mu.Unlock()
	if !busy {
		q.send(to, waiting)
	}
}

// send sends the lane's next request, or ends the lane if nothing waits.
func (q *Queue[T]) send(to Lane, waiting *[]T) {
	q.mu.Lock()
	questions := *waiting
	if len(questions) == 0 {
		delete(q.waiting, to)
		q.mu.Unlock()
		return
	}
	q.mu.Unlock()
	r, n := q.Request(questions) // others only append behind them
	q.mu.Lock()
	*waiting = (*waiting)[n:]
	q.mu.Unlock()
	q.Peers.Request(to.Node, r, func(resp kmsg.Response, err error) {
		batch := questions[:n:n]
		if err != nil {
			q.mu.Lock()
			batch = append(batch, *waiting...)
			*waiting = nil
			q.mu.Unlock()
		}
		q.send(to, waiting)
		q.Answered(batch, resp, err)
	})
}
