package wire

import (
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/base/held"
)

// Delivery tells the observer what has become of a response after the interceptors. It is safe for concurrent use, and
// retains nothing of the request once that has left its connection's queue.
type Delivery struct {
	queued atomic.Pointer[Request] // nil once state and at are set
	state  DeliveryState
	at     time.Time
}

// DeliveryState says whether the client gets a response.
type DeliveryState uint8

const (
	// Queued means that the response is sent as soon as it and the connection's earlier ones are ready.
	Queued DeliveryState = iota
	// Held means that an interceptor or a suspension holds back the response, or an earlier one.
	Held
	// Sent means that the response was passed to the connection's writer.
	Sent
	// Unsent means that the request has ended without a response.
	Unsent
)

// TrackDelivery returns the request's Delivery. Only Observer.Request may call it, after OnCompletion.
func (r *Request) TrackDelivery() *Delivery {
	d := new(Delivery)
	d.queued.Store(r)
	r.state.interception.delivery = d
	return d
}

// State returns the state and, for Sent and Unsent, when it was reached.
func (d *Delivery) State() (DeliveryState, time.Time) {
	r := d.queued.Load()
	if r == nil {
		return d.state, d.at
	}

	c := r.Conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if d.queued.Load() == nil {
		return d.state, d.at
	}
	if c.dead {
		return Unsent, c.srv.clock()
	}
	for earlier := c.head; earlier != nil && earlier != r.state.next; earlier = earlier.state.next {
		if earlier.isHeld() {
			return Held, time.Time{}
		}
	}
	return Queued, time.Time{}
}

// endDelivery is called when an intercepted request leaves the queue. Conn.mu must be held.
func (r *Request) endDelivery(state DeliveryState) {
	held.Check(&r.Conn.mu)
	if d := r.state.interception.delivery; d != nil && d.queued.Load() != nil {
		d.state, d.at = state, r.Conn.srv.clock()
		d.queued.Store(nil)
	}
}

// Effects is a set of things that faults and scenarios have done to a request, apart from an Injection.
type Effects uint8

const (
	// Delayed means that the response is sent late.
	Delayed Effects = 1 << iota
	// Throttled means that the response has a throttle time.
	Throttled
	// Withheld means that the response is never sent.
	Withheld
	// ConnectionClosed means that the connection was closed before the response.
	ConnectionClosed
	// Changed means that the request or the response has other contents than it would have.
	Changed
)
