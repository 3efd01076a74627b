package wire

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Each case responds to more peers that don't read than the memory allows.
func TestResponseMemory_closes_the_connections_that_have_waited_longest(t *testing.T) {
	const size, fit, peers = 1 << 20, 4, 10
	records := make([]byte, size)
	allocated := func() Body { return Body{Chunks: []vfs.Chunk{{Bytes: records}}, AllocatedBytes: size} }
	stored := func() Body { return Body{Chunks: []vfs.Chunk{{Bytes: records}}} }

	for name, c := range map[string]struct {
		body         func() Body
		behindParked bool
		wantOpen     int
	}{
		"allocated for each response": {body: allocated, wantOpen: fit},
		"behind a parked request":     {body: allocated, behindParked: true, wantOpen: fit},
		"records in a log":            {body: stored, wantOpen: peers},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limits := DefaultLimits()
				limits.ResponseMemory = fit*size + size/2
				park := newParking(3)
				s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: park.handle})

				closed := make([]calls, peers)
				clients := make([]*client, peers)
				for i := range clients {
					clients[i] = s.dial()
					if c.behindParked {
						clients[i].send(1, metadata())
						park.next(t)
					}
					clients[i].send(1, metadata())
					r := park.next(t)
					r.Conn.OnClose(closed[i].call)
					r.ReplyBody(c.body())
					synctest.Wait()
					if used := s.Stats().ResponseMemoryInUse; used > limits.ResponseMemory {
						t.Errorf("memory of %d responses: got %d bytes, want at most %d", i+1, used, limits.ResponseMemory)
					}
				}

				for i := range clients {
					expect.Equal(t, fmt.Sprintf("connection %d is open", i), closed[i].count() == 0, i >= peers-c.wantOpen)
					_ = clients[i].nc.Close()
				}
				synctest.Wait()
				expect.Equal(t, "response memory after all connections have closed", s.Stats().ResponseMemoryInUse, 0)
			})
		})
	}
}

func TestResponseMemory_a_repetitive_body_is_not_copied(t *testing.T) {
	const chunks = 10_000
	shared := vfs.Chunk{Bytes: make([]byte, copyBytes)}
	var output responseBatch
	output.add(Body{Chunks: slices.Repeat([]vfs.Chunk{shared}, chunks), Repetitive: true})
	expect.Equal(t, "copied bytes", len(output.buf), 0)
	expect.Equal(t, "chunks", len(output.chunks), chunks)
}

func TestResponseMemory_when_it_is_full_no_other_client_waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limits := DefaultLimits()
		limits.ResponseMemory, limits.FrameMemory = 1<<20, 1<<20
		park := newParking(3)
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: park.handle})
		s.dial().send(1, metadata())
		slow := park.next(t)

		var closed calls
		slow.Conn.OnClose(closed.call)
		slow.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: make([]byte, 2<<20)}}, AllocatedBytes: 2 << 20})
		synctest.Wait()
		expect.Equal(t, "closures of the only connection that exceeds the limit", closed.count(), 0)
		expect.Equal(t, "memory for frames that the response takes", s.Stats().FrameMemoryInUse, 0)

		quick := s.dial()
		sent := quick.send(1, metadata())
		r := park.next(t)
		respondEmpty(r)
		quick.want(sent)
	})
}
