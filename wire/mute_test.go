package wire

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// throttling is a server that throttles its clients for d after each response.
func throttling(d time.Duration) Config {
	return charging(func(*Request, int64) time.Duration { return d }, respondEmpty)
}

func charging(q Quota, handle func(*Request)) Config {
	return Config{APIs: table(), Limits: DefaultLimits(), Handle: func(r *Request) { r.Charge(q, func() { handle(r) }) }}
}

func TestMute_QUOTA_03_responds_immediately_and_delays_the_next_request(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = 20 * time.Second
		c := startPipe(t, throttling(pause))
		first, second := c.frame(versioned(metadata(), 5)), c.frame(versioned(metadata(), 5))
		began := time.Now()
		go c.write(append(append(first, second...), second[:7]...))
		for n := range int32(2) {
			resp := kmsg.NewPtrMetadataResponse()
			resp.Version = 5
			testkit.Check(t, resp.ReadFrom(c.want(n+1)))
			expect.Equal(t, fmt.Sprintf("throttle time of response %d", n+1), resp.ThrottleMillis, int32(pause.Milliseconds()))
			expect.Equal(t, fmt.Sprintf("time until response %d", n+1), time.Since(began), time.Duration(n)*pause)
		}
	})
}

func versioned(req kmsg.Request, version int16) kmsg.Request {
	req.SetVersion(version)
	return req
}

func TestMute_QUOTA_03_applies_to_encoded_responses_and_to_requests_without_a_response(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pauses := map[int64]time.Duration{NoResponse: 2 * time.Second, 12: 3 * time.Second} // by the response's size
		quota := func(_ *Request, bytes int64) time.Duration { return pauses[bytes] }
		c := startPipe(t, charging(quota, func(r *Request) {
			if r.Key == 0 {
				r.NoReply()
				return
			}
			r.Throttle(time.Second) // the longest throttle time applies
			if r.CorrelationID == 3 {
				r.Throttle(5 * time.Second)
			}
			b := make([]byte, 12)
			r.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: b}}, ThrottleMillis: b[4:8]})
		}))

		began := time.Now()
		go c.write(slices.Concat(c.frame(versioned(produceOf(10), 7)), c.frame(versioned(metadata(), 1)),
			c.frame(versioned(metadata(), 1))))
		for _, want := range []struct {
			correlation int32
			millis      uint32
			at          time.Duration
		}{{2, 3000, 2 * time.Second}, {3, 5000, 5 * time.Second}} {
			got := binary.BigEndian.Uint32(c.want(want.correlation)[4:])
			expect.Equal(t, fmt.Sprintf("throttle time of response %d", want.correlation), got, want.millis)
			expect.Equal(t, fmt.Sprintf("time until response %d", want.correlation), time.Since(began), want.at)
		}
	})
}

// A client may honor a throttle time that is longer than the idle timeout.
func TestMute_QUOTA_03_a_throttled_client_is_not_idle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pause = time.Hour
		c := startPipe(t, throttling(pause))
		c.write(c.frame(versioned(metadata(), 1)))
		c.want(1)
		time.Sleep(pause + DefaultLimits().IdleTimeout - time.Second)
		c.write(c.frame(versioned(metadata(), 1)))
		c.want(2)
		time.Sleep(2*pause + DefaultLimits().IdleTimeout)
		c.wantClosed()
	})
}

func TestMute_QUOTA_03_notices_that_the_peer_is_gone(t *testing.T) {
	if !directIO {
		t.Skip("on this system, only a read shows that the peer has disconnected")
	}
	s := startConfig(t, throttling(time.Hour))
	for range 3 {
		c := s.dial()
		c.write(append(c.frame(versioned(metadata(), 1)), c.frame(versioned(metadata(), 1))...))
		c.want(1)
		_ = c.nc.Close()
	}
	s.awaitConnections(0)
}

func TestMute_QUOTA_03_does_not_delay_a_shutdown(t *testing.T) {
	s := startConfig(t, throttling(time.Hour))
	c := s.dial()
	c.write(append(c.frame(versioned(metadata(), 1)), c.frame(versioned(metadata(), 1))...))
	c.want(1)
	s.Drain(context.Background())
	expect.ErrorIs(t, "Shutdown", s.Shutdown(context.Background()), nil)
	c.wantClosed()
}

// What a muted connection has sent already may hold memory that others need.
func TestMute_CONN_22_releases_memory_that_others_wait_for(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := throttling(time.Hour)
		cfg.Limits.FrameMemory = 2 << 20
		s := startPiped(t, cfg)
		for range 2 {
			c := s.dial()
			large := append(c.frame(versioned(produceOf(600<<10), 7)), c.frame(versioned(produceOf(600<<10), 7))...)
			go func() { _, _ = c.nc.Write(large) }()
			c.want(1)
			synctest.Wait()
			go func() { _, _, _ = c.read() }()
		}
		slow := s.dial() // overdraws the budget, so that no other connection can
		slow.write(append(binary.BigEndian.AppendUint32(nil, 50<<20), make([]byte, 70<<10)...))
		slow.trickle(make([]byte, 180<<10), 1000, 100*time.Millisecond)
		if st := s.Stats(); st.FrameMemoryInUse < st.FrameMemory {
			t.Fatalf("frame memory in use: got %d bytes, want the whole budget of %d", st.FrameMemoryInUse, st.FrameMemory)
		}

		began := time.Now()
		c := s.dial()
		go c.send(7, produceOf(600<<10))
		c.want(1)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("response time of a request that needs the memory: got %v, want at most 5s", took)
		}
	})
}

func TestMute_QUOTA_08_the_time_of_handlers_is_measured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var took [3]time.Duration
		var parked *Request
		quota := func(r *Request, _ int64) time.Duration { took[r.CorrelationID] = r.HandlerTime(); return 0 }
		c := startPipe(t, charging(quota, func(r *Request) {
			time.Sleep(time.Second)
			if r.CorrelationID == 1 {
				respondEmpty(r)
			} else {
				parked = r
			}
			time.Sleep(time.Second)
		}))

		c.write(append(c.frame(versioned(metadata(), 1)), c.frame(versioned(metadata(), 1))...))
		c.want(1)
		time.Sleep(time.Minute)
		synctest.Wait()
		respondEmpty(parked)
		c.want(2)
		synctest.Wait()
		expect.Equal(t, "handler time of a request that got its response in the handler", took[1], time.Second)
		expect.Equal(t, "handler time of a parked request", took[2], 2*time.Second)
	})
}
