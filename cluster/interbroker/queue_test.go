package interbroker

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// heldRequests are the requests of a queue, which the test answers.
type heldRequests struct {
	mu   sync.Mutex
	held []func(err error)
}

func (h *heldRequests) Request(_ int32, _ kmsg.Request, done func(kmsg.Response, error)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held = append(h.held, func(err error) { done(nil, err) })
}

// answer answers the oldest request. It returns false if there is none.
func (h *heldRequests) answer(err error) bool {
	h.mu.Lock()
	if len(h.held) == 0 {
		h.mu.Unlock()
		return false
	}
	next := h.held[0]
	h.held = h.held[1:]
	h.mu.Unlock()
	next(err)
	return true
}

// queueKit is a queue of numbers, of which a request takes three.
type queueKit struct {
	Queue[int]
	heldRequests
	log []string
}

func newQueueKit() *queueKit {
	k := &queueKit{}
	k.Queue = Queue[int]{Peers: &k.heldRequests, MaxWaiting: 5, Request: func(questions []int) (kmsg.Request, int) {
		n := min(len(questions), 3)
		k.log = append(k.log, fmt.Sprint("ask ", questions[:n]))
		return nil, n
	}, OnResponse: func(questions []int, _ kmsg.Response, err error) {
		k.log = append(k.log, fmt.Sprint(errors.Unwrap(err), " ", questions))
	}}
	return k
}

func (k *queueKit) want(t *testing.T, want ...string) {
	t.Helper()
	expect.Equal(t, "requests and responses since the last check", k.log, want)
	k.log = nil
}

func TestQueue_waiting_queries_share_requests_in_order(t *testing.T) {
	k := newQueueKit()
	for i := range 5 {
		k.Enqueue(Lane{Node: 1}, i)
	}
	k.Enqueue(Lane{Node: 2}, 10, 11)
	k.Enqueue(Lane{Node: 1, Name: "other"}, 20)
	k.want(t, "ask [0]", "ask [10 11]", "ask [20]")
	k.answer(nil)
	k.want(t, "ask [1 2 3]", "<nil> [0]")
	k.answer(nil)
	k.answer(nil)
	k.want(t, "<nil> [10 11]", "<nil> [20]")
	k.answer(nil)
	k.want(t, "ask [4]", "<nil> [1 2 3]")
	k.answer(nil)
	k.want(t, "<nil> [4]")
	expect.Equal(t, "lanes after the last response", len(k.waiting), 0)
}

func TestQueue_is_bounded(t *testing.T) {
	k := newQueueKit()
	for i := range 7 {
		k.Enqueue(Lane{Node: 1}, i)
	}
	k.want(t, "ask [0]", ErrQueueFull.Error()+" [6]")
}

// Whoever waits for a broker that is gone learns it with the request that fails, not after one more timeout each.
func TestQueue_waiting_queries_fail_with_the_request_before_them(t *testing.T) {
	k := newQueueKit()
	for i := range 5 {
		k.Enqueue(Lane{Node: 1}, i)
	}
	k.Enqueue(Lane{Node: 2}, 10)
	k.answer(brokerError(1, errTimeout))
	k.want(t, "ask [0]", "ask [10]", errTimeout.Error()+" [0 1 2 3 4]")
	k.Enqueue(Lane{Node: 1}, 5)
	k.answer(nil)
	k.answer(nil)
	k.want(t, "ask [5]", "<nil> [10]", "<nil> [5]")
}

// Answers and new questions may come at the same time, from different goroutines.
func TestQueue_completes_each_query_once(t *testing.T) {
	const askers, each = 8, 2000
	var requests heldRequests
	var askerGroup sync.WaitGroup
	responses := make([]atomic.Int32, askers*each)
	q := Queue[int]{Peers: &requests, MaxWaiting: len(responses),
		Request: func(questions []int) (kmsg.Request, int) { return nil, min(len(questions), 7) },
		OnResponse: func(questions []int, _ kmsg.Response, _ error) {
			for _, x := range questions {
				responses[x].Add(1)
			}
		}}
	for a := range askers {
		askerGroup.Go(func() {
			for i := range each {
				q.Enqueue(Lane{Node: int32(i % 2)}, a*each+i)
				if i%3 == 0 {
					requests.answer([]error{nil, errTimeout}[i%2])
				}
			}
		})
	}
	askerGroup.Wait()
	for requests.answer(nil) {
	}
	for i := range responses {
		if n := responses[i].Load(); n != 1 {
			t.Fatalf("responses to query %d: got %d, want 1", i, n)
		}
	}
}

// BenchmarkQueue asks 100 questions, 99 of which share a request.
func BenchmarkQueue(b *testing.B) {
	var requests heldRequests
	responded := 0
	q := Queue[int]{Peers: &requests, MaxWaiting: 100,
		Request:    func(questions []int) (kmsg.Request, int) { return nil, len(questions) },
		OnResponse: func(questions []int, _ kmsg.Response, _ error) { responded += len(questions) }}
	b.ReportAllocs()
	for b.Loop() {
		for i := range 100 {
			q.Enqueue(Lane{Node: 1}, i)
		}
		for requests.answer(nil) {
		}
	}
	expect.Equal(b, "responses", responded, b.N*100)
}
