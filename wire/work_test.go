package wire

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wideMetadata is a request for this many topics.
func wideMetadata(topics int) *kmsg.MetadataRequest {
	req := metadata()
	req.Topics = make([]kmsg.MetadataRequestTopic, topics)
	for i := range req.Topics {
		req.Topics[i].Topic = kmsg.StringPtr("a-topic")
	}
	return req
}

// rowsOf returns the tests' table with this BytesPerElement in every API.
func rowsOf(bytes int) []API {
	apis := table()
	for i := range apis {
		apis[i].BytesPerElement = bytes
	}
	return apis
}

func TestWork_CONN_22_few_large_requests_are_worked_on_at_a_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var working atomic.Int32
		goOn := make(chan struct{})
		s := startPiped(t, Config{APIs: rowsOf(1 << 10), Limits: DefaultLimits(), Handle: func(r *Request) {
			if m, ok := r.Body.(*kmsg.MetadataRequest); ok && len(m.Topics) > 1 {
				working.Add(1)
				<-goOn
			}
			respondEmpty(r)
		}})

		const large = 10 // requests of 6 MB each
		clients := make([]*client, large)
		for i := range clients {
			clients[i] = s.dial()
			clients[i].send(1, wideMetadata(6<<10))
			synctest.Wait()
		}
		// They fit into 16 MB, except for one that overdraws.
		expect.Equal(t, "large requests in the handler", working.Load(), 3)

		small := s.dial()
		small.want(small.send(1, wideMetadata(1)))
		close(goOn)
		for _, c := range clients {
			c.want(1)
		}
		expect.Equal(t, "work memory in use after all responses", s.work.used, 0)
		expect.Equal(t, "overdraft after all responses", s.work.overdraft, 0)
	})
}

func TestWork_CONN_22_a_request_that_needs_too_much_memory_is_rejected(t *testing.T) {
	c := startConfig(t, Config{APIs: rowsOf(1 << 10), Limits: DefaultLimits(), Handle: respondEmpty}).dial()
	c.want(c.send(1, wideMetadata(60_000)))
	c.send(1, wideMetadata(70_000))
	c.wantClosed()
}

func TestWork_CONN_22_a_request_may_name_everything_that_the_cluster_has(t *testing.T) {
	c := startConfig(t, Config{APIs: rowsOf(1 << 10), Limits: DefaultLimits(), Handle: respondEmpty,
		ClusterElements: func() int { return 70_000 }}).dial()
	c.want(c.send(1, wideMetadata(70_000)))
	c.send(1, wideMetadata(70_001))
	c.wantClosed()
}

// listingServer returns a server on which a Metadata request without topics lists what l says. Their handlers count
// themselves in working, and wait for resume.
func listingServer(t *testing.T, l Listing, working *atomic.Int32, resume chan struct{}) *piped {
	apis := rowsOf(1 << 10)
	for i := range apis {
		apis[i].MayList = apis[i].Key == 3
	}
	listsAll := func(r kmsg.Request) bool { return r.Key() == 3 && len(r.(*kmsg.MetadataRequest).Topics) == 0 }
	return startPiped(t, Config{APIs: apis, Limits: DefaultLimits(),
		Listing: func(r kmsg.Request) Listing {
			if listsAll(r) {
				return l
			}
			return Listing{}
		},
		Handle: func(r *Request) {
			if listsAll(r.Body) {
				working.Add(1)
				<-resume
			}
			respondEmpty(r)
		}})
}

func TestWork_CONN_22_a_listing_waits_for_the_memory_of_what_it_lists(t *testing.T) {
	const clients = 10
	for name, c := range map[string]struct {
		listing     Listing
		wantWorking int32
	}{
		"small listings don't wait":         {Listing{Elements: 100}, clients},
		"two fit, and one overdraws":        {Listing{Elements: 6 << 10}, 3},
		"the same for those that may block": {Listing{Elements: 6 << 10, MayBlock: true}, 3},
		"a huge listing isn't rejected":     {Listing{Elements: 1 << 20}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var working atomic.Int32
				resume := make(chan struct{})
				s := listingServer(t, c.listing, &working, resume)
				var waiting []*client
				for range clients {
					waiting = append(waiting, s.dial())
					waiting[len(waiting)-1].send(1, wideMetadata(0))
				}
				synctest.Wait()
				expect.Equal(t, "listings in the handler", working.Load(), c.wantWorking)

				other := s.dial() // a large request that lists nothing doesn't wait behind them
				other.want(other.send(1, wideMetadata(6<<10)))
				close(resume)
				for _, c := range waiting {
					c.want(1)
				}
				for _, b := range []*budget{&s.listingWork, &s.blockingWork} {
					used, _, _ := b.state()
					expect.Equal(t, "work memory in use after all responses", used, 0)
				}
			})
		})
	}
}

// Unread responses hold memory until the write timeout, but none that frames need.
func TestWork_CONN_22_unread_responses_make_no_frame_wait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := DefaultLimits()
		limits.FrameMemory = 1 << 20
		limits.IdleTimeout = limits.WriteTimeout
		text := strings.Repeat("x", 30_000)
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) {
			switch r.Key {
			case 3:
				r.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: make([]byte, 200<<10)}}, AllocatedBytes: 200 << 10})
			case 10:
				resp := kmsg.NewPtrFindCoordinatorResponse()
				for range 10 {
					c := kmsg.NewFindCoordinatorResponseCoordinator()
					c.Key = text
					resp.Coordinators = append(resp.Coordinators, c)
				}
				r.Reply(resp)
			default:
				respondEmpty(r)
			}
		}})

		for range 2 {
			s.dial().send(1, metadata())
			s.dial().send(4, kmsg.NewPtrFindCoordinatorRequest())
		}
		synctest.Wait()
		if used := s.Stats().ResponseMemoryInUse; used < 2*(200<<10+300_000) {
			t.Errorf("memory of four unread responses: got %d bytes, want at least %d", used, 2*(200<<10+300_000))
		}

		time.Sleep(limits.WriteTimeout / 2)
		expect.Equal(t, "open connections before the write timeout", s.Stats().Connections, 4)

		began := time.Now()
		for range 2 {
			c := s.dial()
			go c.send(7, produceOf(900<<10))
			c.want(1)
		}
		expect.Equal(t, "time for two large requests", time.Since(began), 0)

		s.dial().send(1, metadata()) // one more response that the client doesn't read
		for s.Stats().ResponseMemoryInUse > 0 && time.Since(began) < time.Hour {
			time.Sleep(time.Second)
		}
		if took := time.Since(began); took > 2*limits.WriteTimeout {
			t.Errorf("time until all response memory is released: got %v, want at most %v", took, 2*limits.WriteTimeout)
		}
	})
}

// Requests that wait for their turn stay in their read buffers, so these mustn't be much larger than the frames.
func TestWork_CONN_22_frames_fill_half_of_their_buffers(t *testing.T) {
	for size := bufferClasses[0]; size <= busyBufferBytes; size++ {
		if b := bufferClasses[classFor(size)]; b > 2*size {
			t.Fatalf("buffer for a frame of %d bytes: got %d bytes, want at most %d", size, b, 2*size)
		}
	}
}
