package wire

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// throttledProducer has a server that throttles for an hour after the first request, and a client that has sent
// these requests: 1, 2, 5 and 6 with acks=0, 3 for metadata, and 4 and 7 with acks=1.
type throttledProducer struct {
	*running
	client  *client
	conn    *Conn
	handled chan int32
}

// newThrottledProducer returns a producer that has disconnected.
func newThrottledProducer(t *testing.T) *throttledProducer {
	p := newConnectedThrottledProducer(t)
	p.disconnect(t)
	eventually(t, "the end of the client's input", p.conn.peerDisconnected)
	return p
}

func newConnectedThrottledProducer(t *testing.T) *throttledProducer {
	if !directIO {
		t.Skip("on this system, only a read shows that the peer has disconnected")
	}
	p := &throttledProducer{handled: make(chan int32, 10)}
	p.running = start(t, DefaultLimits(), func(r *Request) {
		if r.CorrelationID == 1 {
			p.conn = r.Conn
			r.Throttle(time.Hour)
		}
		r.NoReply()
		p.handled <- r.CorrelationID
	})

	acknowledged := produceOf(10)
	acknowledged.Acks = 1
	c := p.dial()
	c.send(7, produceOf(10))
	<-p.handled
	c.send(7, produceOf(20_000))
	c.send(1, metadata())
	c.send(7, acknowledged)
	c.send(9, produceOf(10))
	c.send(3, produceOf(10))
	c.send(9, acknowledged)
	p.client = c
	return p
}

func (p *throttledProducer) disconnect(t *testing.T) {
	expect.RequireNoError(t, "closing the connection", p.client.nc.Close())
}

func (p *throttledProducer) awaitLingering(t *testing.T) {
	eventually(t, "a lingering connection", p.conn.lingers)
}

// laterRequests waits until the connection is closed, and returns the requests that were handled after the first.
func (p *throttledProducer) laterRequests() (handled []int32) {
	p.awaitConnections(0)
	for len(p.handled) > 0 {
		handled = append(handled, <-p.handled)
	}
	return handled
}

func TestLinger_handles_only_the_requests_with_acks_0_after_the_throttle_time(t *testing.T) {
	p := newThrottledProducer(t)
	p.awaitLingering(t)
	p.conn.unmute()
	expect.Equal(t, "handled requests", p.laterRequests(), []int32{2, 5, 6})
}

func TestLinger_keeps_the_quota_and_ends_after_the_idle_timeout(t *testing.T) {
	p := newThrottledProducer(t)
	p.awaitLingering(t)
	p.conn.lingersSince.Add(-int64(DefaultLimits().IdleTimeout))
	expect.Equal(t, "handled requests", p.laterRequests(), nil)
}

func TestDiscardLingering_covers_a_disconnection_that_arrives_later_in_the_throttle_time(t *testing.T) {
	p := newConnectedThrottledProducer(t)
	p.DiscardLingering()
	p.disconnect(t)
	expect.Equal(t, "handled requests", p.laterRequests(), nil)
}

func TestDiscardLingering_does_not_cover_a_later_throttle_time(t *testing.T) {
	p := newConnectedThrottledProducer(t)
	p.DiscardLingering()
	p.conn.noLingeringBefore.Add(-int64(time.Hour + time.Millisecond)) // as if that throttle time had ended
	p.disconnect(t)
	p.awaitLingering(t)
	p.conn.unmute()
	expect.Equal(t, "handled requests", p.laterRequests(), []int32{2, 5, 6})
}

func TestDiscardLingering_spares_the_clients_that_are_connected(t *testing.T) {
	p := newThrottledProducer(t)
	p.DiscardLingering()
	expect.Equal(t, "handled requests", p.laterRequests(), nil)

	p.dial().send(7, produceOf(10))
	<-p.handled
	p.DiscardLingering()
	expect.Equal(t, "a connected, throttled client is closed", p.conn.isDead(), false)
}
