package wire

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// Small requests behind one that waits take many times their size. Beyond queueMemory, connections continue with short
// queues, and all of their requests eventually get a response.
func TestQueue_CONN_22_long_queues_of_all_connections_have_a_bound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const conns, requests = 20, 600
		limits := DefaultLimits()
		limits.FrameMemory = 1 << 20
		park := newParking(3)
		var handled atomic.Int64
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) {
			handled.Add(1)
			park.handle(r)
		}})
		clients := make([]*client, conns)
		for i := range clients {
			c := s.dial()
			clients[i] = c
			frames := c.frame(metadata())
			for range requests - 1 {
				frames = append(frames, c.frame(apiVersions())...)
			}
			go func() { _, _ = c.nc.Write(frames) }()
		}
		synctest.Wait()
		most := limits.normalized().queueMemory()/queuedRequestBytes + conns*(shortQueueBytes/queuedRequestBytes+1)
		if n := handled.Load(); n > most || n < most/2 {
			t.Errorf("queued requests: got %d, want %d to %d", n, most/2, most)
		}

		few := s.dial()
		for range 5 {
			few.send(1, metadata())
		}
		synctest.Wait()
		expect.Equal(t, "parked requests, including five of a new client", len(park.parked), conns+5)

		for range conns + 5 {
			respondEmpty(<-park.parked)
		}
		for _, c := range clients {
			for id := range int32(requests) {
				c.want(id + 1)
			}
		}
		for id := range int32(5) {
			few.want(id + 1)
		}
	})
}

func TestQueue_CONN_22_connections_that_have_ended_take_no_memory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		park := newParking(3)
		s := startPiped(t, Config{APIs: table(), Limits: DefaultLimits(), Handle: park.handle})
		c := s.dial()
		for range 50 {
			c.send(1, kmsg.NewPtrMetadataRequest())
		}
		synctest.Wait()
		queues := &s.budget.queues
		queues.set(nil, 0)
		if queues.total < 40*queuedRequestBytes {
			t.Errorf("memory of 50 queued requests: got %d bytes, want at least %d", queues.total, 40*queuedRequestBytes)
		}

		_ = c.nc.Close()
		synctest.Wait()
		s.sweepOnce()
		expect.Equal(t, "queue memory after the connection has closed", queues.total, 0)
		expect.Equal(t, "connections with long queues", len(queues.byConn), 0)
	})
}

// One small request can have a large response. Once the server has seen one, it doesn't let every connection queue such
// a response.
func TestQueue_CONN_22_large_responses_to_small_requests_have_the_same_bound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const conns, responseBytes = 100, 100 << 10
		limits := DefaultLimits()
		limits.FrameMemory = 1 << 20
		park := newParking(3)
		var responded atomic.Int64
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) {
			if r.Key == 3 {
				park.handle(r)
				return
			}
			resp := r.Body.ResponseKind().(*kmsg.FindCoordinatorResponse)
			resp.UnknownTags.Set(100, make([]byte, responseBytes))
			responded.Add(1)
			r.Reply(resp)
		}})

		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version = 3
		clients := make([]*client, conns)
		for i := range clients {
			c := s.dial()
			clients[i] = c
			frames := append(c.frame(metadata()), c.frame(find)...)
			go func() { _, _ = c.nc.Write(frames) }()
			synctest.Wait()
		}
		most := limits.normalized().queueMemory() / responseBytes
		if n := responded.Load(); n > most+1 || n < most/2 {
			t.Errorf("queued large responses: got %d, want %d to %d", n, most/2, most+1)
		}

		for range conns {
			respondEmpty(<-park.parked)
		}
		for _, c := range clients {
			c.want(1)
			c.want(2)
		}
	})
}
