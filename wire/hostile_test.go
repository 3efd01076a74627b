package wire

import (
	"encoding/binary"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func produceOf(bytes int) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.Topics = append(req.Topics,
		kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: make([]byte, bytes)}}})
	return req
}

func heap() uint64 {
	for range 3 { // a sync.Pool keeps an earlier test's buffers for two collections, which would hide growth
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapInuse
}

func TestHostile_declared_sizes_cost_nothing_and_block_no_other_connection(t *testing.T) {
	limits := DefaultLimits()
	limits.FrameMemory = 8 << 20
	s := start(t, limits, nil)
	before := heap()
	for range 500 {
		c := s.dial()
		c.write(binary.BigEndian.AppendUint32(nil, 100<<20))
		c.write([]byte{0, 0, 0, 7})
	}
	awaitCount(t, "accepted connections", func() uint64 { return s.Stats().ConnectionsTotal }, 500)

	c := s.dial()
	c.want(c.send(2, apiVersions()))
	c.want(c.send(7, produceOf(5<<20)))
	if used := int64(heap()) - int64(before); used > 16<<20 {
		t.Errorf("heap for 500 connections that declared 50 GB: got %d bytes, want at most 16 MiB", used)
	}
	s.awaitFreeBudget()
}

// Connections whose frames hold memory and never get complete are closed once others wait for that memory.
func TestHostile_CONN_22_stalled_frames_release_their_memory_to_waiters(t *testing.T) {
	limits := DefaultLimits()
	limits.FrameMemory = 4 << 20
	stall := func(s *running) {
		for range 40 {
			c := s.dial()
			c.write(binary.BigEndian.AppendUint32(nil, 50<<20))
			go func() { _, _ = c.nc.Write(make([]byte, 200<<10)) }()
		}
		eventually(t, "a frame waits for memory", func() bool { return s.Stats().FramesWaiting > 0 })
		if st := s.Stats(); st.FrameMemoryInUse > st.FrameMemory+50<<20 {
			t.Errorf("frame memory in use: got %d bytes, want at most the budget of %d and one frame of 50 MiB",
				st.FrameMemoryInUse, st.FrameMemory)
		}
	}

	timeless := startTimeless(t, limits)
	stall(timeless)
	small := timeless.dial()
	small.want(small.send(2, apiVersions())) // needs no memory of the budget; no connection has been closed

	s := start(t, limits, nil)
	stall(s)
	eventually(t, "a large request gets a response", func() bool {
		// The server may close this connection, too, if the test gets no processor time in the middle of sending: try
		// again.
		large := s.dial()
		defer large.nc.Close()
		req := produceOf(2 << 20)
		req.SetVersion(7)
		if _, err := large.nc.Write(large.frame(req)); err != nil {
			return false
		}
		id, _, err := large.read()
		return err == nil && id == 1
	})
}

// The same with a fake clock. Many frames that will all stall are waiting for memory, more than fit into the budget at
// a time. The last waiter must not wait stalledAfter for each group of them. How many groups there are depends on the
// order in which they get memory, so the test requires that one ends after each minStallTime.
func TestHostile_CONN_22_waiters_progress_although_all_earlier_frames_stall(t *testing.T) {
	for _, c := range []struct {
		name        string
		conns, sent int // bytes that each connection sends of its frame
		memory      int64
	}{
		{"a few sets", 40, 200 << 10, 4 << 20},
		{"many sets, which fill the memory before any of them has the next part", 100, 200 << 10, 2 << 20},
		{"frames that fill their buffer to its last byte", 50, 16<<10 - 4, 2 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limits := DefaultLimits()
				limits.FrameMemory = c.memory
				s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) { respondEmpty(r) }})
				for range c.conns {
					stalled := s.dial()
					go func() {
						_, _ = stalled.nc.Write(append(binary.BigEndian.AppendUint32(nil, 50<<20), make([]byte, c.sent)...))
					}()
				}
				synctest.Wait()
				if s.Stats().FramesWaiting == 0 {
					t.Fatal("frames that wait for memory: got 0, want at least 1")
				}

				began := time.Now()
				small, large := s.dial(), s.dial()
				small.want(small.send(2, apiVersions()))
				expect.Equal(t, "response time of a request that needs no frame memory", time.Since(began), 0)

				go large.send(7, produceOf(2<<20))
				for synctest.Wait(); s.Stats().FramesWaiting > 0; {
					open := s.Stats().Connections
					time.Sleep(minStallTime + limits.sweepInterval())
					synctest.Wait()
					if s.Stats().Connections == open {
						t.Fatalf("open connections after %v: got %d as before, want a stalled one closed", time.Since(began), open)
					}
				}
				large.want(1)
			})
		})
	}
}

func TestBudget_CONN_22_the_stall_limit_shrinks_as_the_wait_grows(t *testing.T) {
	for waited, want := range map[time.Duration]time.Duration{
		0: 2 * time.Second, 700 * time.Millisecond: 1300 * time.Millisecond, time.Second: time.Second, time.Hour: time.Second,
	} {
		expect.Equal(t, fmt.Sprintf("stall limit after a wait of %v", waited), stallLimitFor(waited), want)
	}
}

func TestBudget_CONN_22_frames_over_the_budget_wait_and_are_not_dropped(t *testing.T) {
	limits := DefaultLimits()
	limits.FrameMemory = 1 << 20
	s := startTimeless(t, limits)
	const conns, each = 12, 5
	done := make(chan struct{}, conns)
	var clients []*client
	for range conns {
		c := s.dial()
		clients = append(clients, c)
		go func() {
			defer func() { done <- struct{}{} }()
			for range each {
				c.want(c.send(7, produceOf(900_000)))
			}
		}()
	}
	for range conns {
		<-done
	}
	if !directIO { // the buffers would be returned after an idle time, but the clock stands still
		for _, c := range clients {
			_ = c.nc.Close()
		}
	}
	s.awaitFreeBudget()
}

func TestBudget_grants_memory_in_order_and_lets_one_holder_overdraw(t *testing.T) {
	b := newBudget(100)
	var first, second, third, fourth reservation
	expect.RequireEqual(t, "tryReserve of 60 of 100 bytes", b.tryReserve(&first, 60), true)
	expect.RequireEqual(t, "tryReserve of 60 more", b.tryReserve(&second, 60), false)
	expect.RequireEqual(t, "the second holder waits", b.reserveOrWait(&second, 60, 1) != nil, false)
	expect.RequireEqual(t, "the second holder has the overdraft", second.hasOverdraft, true)

	// Only one holder may overdraw, and a request that would fit doesn't overtake a waiter.
	thirdWaiter := b.reserveOrWait(&third, 60, 5)
	expect.RequireEqual(t, "the third holder waits", thirdWaiter != nil, true)
	expect.Equal(t, "tryReserve of 1 byte behind a waiter", b.tryReserve(&fourth, 1), false)
	fourthWaiter := b.reserveOrWait(&fourth, 10, 9)
	expect.RequireEqual(t, "the fourth holder waits", fourthWaiter != nil, true)
	expect.RequireEqual(t, "the holder of the overdraft waits for more", b.reserveOrWait(&second, 1000, 9) != nil, false)
	nanos, hasWaiters := b.longestWait(12)
	expect.Equal(t, "longestWait reports waiters", hasWaiters, true)
	expect.Equal(t, "longest wait", nanos, 7)

	b.release(&first)
	_, hasWaiters = b.longestWait(12)
	expect.RequireEqual(t, "longestWait reports waiters after the release", hasWaiters, false)
	expect.Equal(t, "the third holder's request is granted", <-thirdWaiter.ready, true)
	expect.Equal(t, "bytes of the third holder", third.n, 60)
	expect.Equal(t, "the fourth holder's request is granted", <-fourthWaiter.ready, true)
	expect.Equal(t, "bytes of the fourth holder", fourth.n, 10)

	canceled := b.reserveOrWait(&first, 90, 10)
	canceled.cancel()
	expect.Equal(t, "a canceled request is granted", <-canceled.ready, false)
	expect.Equal(t, "bytes of its holder", first.n, 0)

	b.releasePart(&second, 60)
	b.release(&second)
	b.release(&third)
	b.release(&fourth)
	used, _, waiting := b.state()
	expect.Equal(t, "bytes in use after all releases", used, 0)
	expect.Equal(t, "waiters after all releases", waiting, 0)
}

func TestBudget_CONN_22_started_frames_have_priority(t *testing.T) {
	b := newBudget(100)
	shares := make([]reservation, 4)
	for i, want := range []bool{true, true, true, false} {
		expect.RequireEqual(t, fmt.Sprintf("tryReserve of 30 of 100 bytes by holder %d", i), b.tryReserve(&shares[i], 30),
			want)
	}
	expect.RequireEqual(t, "holder 1 waits", b.reserveOrWait(&shares[1], 25, 2) != nil, false)
	expect.RequireEqual(t, "holder 1 has the overdraft", shares[1].hasOverdraft, true)

	starting := b.reserveOrWait(&shares[3], 50, 3)
	growing := b.reserveOrWait(&shares[2], 60, 4)
	expect.RequireEqual(t, "the holder without memory waits", starting != nil, true)
	expect.RequireEqual(t, "the holder with memory waits", growing != nil, true)
	nanos, _ := b.longestWait(10)
	expect.Equal(t, "longest wait", nanos, 7)

	b.releasePart(&shares[0], 20)
	expect.Equal(t, "grants to the later waiter, which holds memory", len(growing.ready), 1)
	expect.Equal(t, "grants to the earlier waiter, which holds none", len(starting.ready), 0)

	b.release(&shares[2])
	expect.Equal(t, "grants to the last waiter once memory is free", len(starting.ready), 1)
}

func TestTimeout_a_slow_frame_closes_its_connection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := DefaultLimits()
		limits.FrameTimeout = 100 * time.Millisecond
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) { respondEmpty(r) }})
		slow, fine := s.dial(), s.dial()
		req := metadata()
		req.SetVersion(1)
		b := slow.frame(req)
		stop := make(chan struct{})
		go func() { // a byte now and then isn't enough
			defer close(stop)
			for i := range b[:len(b)-1] {
				if _, err := slow.nc.Write(b[i : i+1]); err != nil {
					return
				}
				time.Sleep(20 * time.Millisecond)
			}
		}()
		slow.wantClosed()
		<-stop
		fine.want(fine.send(2, apiVersions())) // it had sent nothing until now
	})
}

func TestTimeout_CONN_14_idle_connections_are_closed_but_not_parked_ones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := DefaultLimits()
		limits.IdleTimeout = 100 * time.Millisecond
		park := newParking(3)
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: park.handle})
		parked, idle := s.dial(), s.dial()
		id := parked.send(1, metadata())
		idle.want(idle.send(2, apiVersions()))
		r := park.next(t)

		idle.wantClosed()
		time.Sleep(10 * limits.IdleTimeout)
		respondEmpty(r)
		parked.want(id)
		parked.wantClosed()

		time.Sleep(10 * limits.IdleTimeout) // without connections, nothing checks their timeouts
		late := s.dial()
		late.want(late.send(1, apiVersions()))
		late.wantClosed()
	})
}

func TestTimeout_peers_that_do_not_read_are_closed_without_blocking_others(t *testing.T) {
	limits := DefaultLimits()
	limits.WriteTimeout = time.Hour
	large := make([]byte, 32<<20)
	park := newParking(3)
	s := start(t, limits, park.handle)
	notReading := s.dial()
	notReading.send(1, metadata())
	r := park.next(t)
	var gone calls
	r.Conn.OnClose(gone.call)
	released := calls{}

	// This would take an hour if it waited for the peer.
	r.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: large}}, Release: released.call})
	expect.Equal(t, "calls of OnClose before the write timeout", gone.count(), 0)

	limits.WriteTimeout, limits.IdleTimeout = 200*time.Millisecond, 200*time.Millisecond
	s.SetLimits(limits)
	awaitCount(t, "calls of OnClose after the write timeout", gone.count, 1)
	awaitCount(t, "releases of the response", released.count, 1)
}

func TestQueue_parked_requests_of_a_connection_have_a_bound(t *testing.T) {
	limits := DefaultLimits()
	limits.MaxParked = 10
	park := newParking(3)
	var arrived atomic.Int32
	s := start(t, limits, func(r *Request) { arrived.Add(1); park.handle(r) })
	c := s.dial()
	for range 100 {
		c.send(1, metadata())
	}
	for responded := range 100 {
		r := park.next(t)
		if n := int(arrived.Load()) - responded; n > 10 {
			t.Fatalf("parked requests after %d responses: got %d, want at most 10", responded, n)
		}
		respondEmpty(r)
		c.want(int32(responded + 1))
	}
}

// The reader waits for space in the queue, and then also for the peer. It must still be notified when there is space.
func TestQueue_requests_held_back_behind_a_slow_peer_continue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := DefaultLimits()
		limits.MaxParked = 2
		park := newParking(3)
		c := startPipe(t, Config{APIs: table(), Limits: limits, Handle: park.handle})
		var frames []byte
		for range 5 {
			req := metadata()
			req.SetVersion(1)
			frames = append(frames, c.frame(req)...)
		}
		c.write(frames)

		respondNext := func() {
			respondEmpty(park.next(t))
			synctest.Wait()
		}
		respondNext() // this response is being written until the peer reads it
		respondNext() // this one waits for the first
		c.want(1)
		c.want(2)
		synctest.Wait()
		for id := int32(3); id <= 5; id++ {
			respondNext()
			c.want(id)
		}
	})
}

func TestQueue_a_disconnect_is_noticed_while_its_requests_are_held_back(t *testing.T) {
	if !directIO {
		t.Skip("on this system, only a read shows that the peer has disconnected")
	}
	limits := DefaultLimits()
	limits.MaxParked = 2
	park := newParking(3)
	s := start(t, limits, park.handle)
	c := s.dial()
	for range 10 {
		c.send(1, metadata())
	}
	var gone calls
	park.next(t).OnDisconnect(gone.call)
	_ = c.nc.Close()
	awaitCount(t, "calls of OnDisconnect", gone.count, 1)
	s.awaitConnections(0)
}

func TestQueue_ready_responses_behind_a_parked_request_are_bounded(t *testing.T) {
	limits := DefaultLimits()
	limits.MaxQueuedBytes = 100_000
	text := string(make([]byte, 10_000))
	park := newParking(3)
	var arrived atomic.Int32
	s := start(t, limits, func(r *Request) {
		arrived.Add(1)
		if r.Key == 3 {
			park.handle(r)
			return
		}
		resp := kmsg.NewPtrFindCoordinatorResponse()
		resp.Host = text
		r.Reply(resp)
	})

	c := s.dial()
	first := c.send(1, metadata())
	r := park.next(t)
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for range 200 {
			c.send(1, kmsg.NewPtrFindCoordinatorRequest())
		}
	}()
	eventually(t, "the queue is full", func() bool { return arrived.Load() >= 10 })
	<-sent
	if n := arrived.Load(); n > 13 {
		t.Errorf("requests handled while the queue is full: got %d, want at most 13", n)
	}

	respondEmpty(r)
	for id := first; id <= first+200; id++ {
		c.want(id)
	}
}

func TestIdle_connections_continue_in_a_new_reader_goroutine(t *testing.T) {
	s := start(t, DefaultLimits(), nil)
	c, partial := s.dial(), s.dial()
	c.want(c.send(2, apiVersions()))
	b := partial.frame(versioned(produceOf(200_000), 7))
	partial.write(b[:50_000])
	awaitCount(t, "idle connections", func() int {
		s.mu.Lock()
		defer s.mu.Unlock()
		n := 0
		for c := range s.conns {
			if c.idle.Load() {
				n++
			}
		}
		return n
	}, 2)

	c.want(c.send(2, apiVersions()))
	partial.write(b[50_000:])
	partial.want(partial.next)
}

func TestIdle_connections_hold_no_buffer(t *testing.T) {
	s := start(t, DefaultLimits(), nil)
	clients := make([]*client, 300)
	before := heap()
	for i := range clients {
		clients[i] = s.dial()
		clients[i].want(clients[i].send(3, apiVersions()))
	}
	if each := (int64(heap()) - int64(before)) / int64(len(clients)); each > 8<<10 {
		t.Errorf("heap for each idle connection: got %d bytes, want at most 8 KiB", each)
	}
}

func TestBudget_CONN_22_parked_requests_count_towards_the_budget(t *testing.T) {
	limits := DefaultLimits()
	limits.FrameMemory = 1 << 20
	limits.MaxQueuedBytes = 64 << 20
	park := newParking(11)
	var arrived atomic.Int32
	s := start(t, limits, func(r *Request) {
		if r.Key == 11 {
			arrived.Add(1)
		}
		park.handle(r)
	})

	join := kmsg.NewPtrJoinGroupRequest()
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: make([]byte, 10_000)}}
	c, other := s.dial(), s.dial()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for range 1000 {
			c.send(5, join)
		}
	}()
	eventually(t, "a frame waits for memory", func() bool { return s.Stats().FramesWaiting > 0 })
	if n := arrived.Load(); n > 150 {
		t.Errorf("parked requests of 10 KB in a budget of 1 MiB: got %d, want at most 150", n)
	}
	other.want(other.send(2, apiVersions()))

	for range 1000 {
		respondEmpty(park.next(t))
	}
	for id := int32(1); id <= 1000; id++ {
		c.want(id)
	}
	<-sent
	s.awaitFreeBudget()
}

func TestFlush_ready_responses_do_not_wait_for_slow_handlers(t *testing.T) {
	entered, goOn := make(chan struct{}, 1), make(chan struct{})
	c := start(t, DefaultLimits(), func(r *Request) {
		switch {
		case r.Key == 45 || r.CorrelationID == 3:
			entered <- struct{}{}
			<-goOn
		case r.CorrelationID == 2:
			time.Sleep(2 * flushAfter)
		}
		respondEmpty(r)
	}).dial()

	m := metadata()
	m.SetVersion(1)
	c.write(append(append(c.frame(m), c.frame(m)...), c.frame(m)...))
	<-entered
	c.want(1)
	c.want(2)
	goOn <- struct{}{}
	c.want(3)

	reassign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	c.write(append(c.frame(m), c.frame(reassign)...))
	<-entered
	c.want(4) // sent before the next handler, which may block, is called
	goOn <- struct{}{}
	c.want(5)
}
