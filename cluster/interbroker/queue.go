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
var errNoPeers = errors.New("cannot send an inter-broker request: this broker is standalone")

// NoPeers is the Requester of a broker that is the only one in its cluster.
type NoPeers struct{}

// Request fails with errNoPeers (implements Requester).
func (NoPeers) Request(_ int32, _ kmsg.Request, done func(kmsg.Response, error)) {
	done(nil, errNoPeers)
}

// ErrQueueFull means that too many queries are already waiting for a broker.
var ErrQueueFull = errors.New("too many requests are waiting to be sent to the destination broker")

// Lane identifies an ordered sequence of requests to a broker. A lane has at most one request in flight. Different
// lanes are independent.
type Lane struct {
	Node int32
	// Name distinguishes the lanes to the same broker; it may be empty. There must be at most Config.MaxRequests lanes per
	// broker.
	Name string
}

// Queue batches queries to other brokers. A query is one item of a request, such as a transaction marker. Queries for
// the same lane that arrive while a request is in flight are combined into the next request. A Queue is safe for
// concurrent use once its exported fields are set.
type Queue[T any] struct {
	Peers Requester
	// MaxWaiting is the maximum number of waiting queries per lane. Above it, Enqueue rejects queries.
	MaxWaiting int
	// Request builds a request from the first n queries, and returns the request and n. It is called with at least one
	// query, and must return n >= 1.
	Request func(queries []T) (r kmsg.Request, n int)
	// OnResponse is called with the queries of a request, and with either the response or an error. No lock is held.
	OnResponse func(queries []T, resp kmsg.Response, err error)

	mu sync.Mutex
	// waiting holds the waiting queries of each lane that has a request in flight.
	waiting map[Lane]*[]T
}

// Enqueue adds one or more queries. It never blocks. OnResponse may be called before it returns.
func (q *Queue[T]) Enqueue(to Lane, queries ...T) {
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
		q.OnResponse(slices.Clone(queries), nil, brokerError(to.Node, ErrQueueFull))
		return
	}
	*waiting = append(*waiting, queries...)
	q.mu.Unlock()
	if !busy {
		q.send(to, waiting)
	}
}

// send sends the lane's next request, or removes the lane if no queries are waiting.
func (q *Queue[T]) send(to Lane, waiting *[]T) {
	q.mu.Lock()
	queries := *waiting
	if len(queries) == 0 {
		delete(q.waiting, to)
		q.mu.Unlock()
		return
	}
	q.mu.Unlock()
	// The queries can be read without the lock, because other goroutines only append to the slice.
	r, n := q.Request(queries)
	q.mu.Lock()
	*waiting = (*waiting)[n:]
	q.mu.Unlock()
	q.Peers.Request(to.Node, r, func(resp kmsg.Response, err error) {
		batch := queries[:n:n]
		if err != nil {
			q.mu.Lock()
			batch = append(batch, *waiting...)
			*waiting = nil
			q.mu.Unlock()
		}
		q.send(to, waiting)
		q.OnResponse(batch, resp, err)
	})
}
