package wire

import (
	"encoding/binary"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// trickle sends b with a pause after every each bytes. It starts immediately, and ends when b is sent or the connection
// ends.
func (c *client) trickle(b []byte, each int, pause time.Duration) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		for len(b) > 0 {
			n := min(each, len(b))
			if _, err := c.nc.Write(b[:n]); err != nil {
				return
			}
			b = b[n:]
			time.Sleep(pause)
		}
	}()
	c.t.Cleanup(func() {
		_ = c.nc.Close()
		<-done
	})
}

func TestTimeout_CONN_22_a_frame_over_a_slow_link_may_take_as_long_as_it_needs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startPiped(t, Config{APIs: table(), Limits: DefaultLimits(), Handle: func(r *Request) { respondEmpty(r) }})
		slow := s.dial()
		req := produceOf(800 << 10)
		req.SetVersion(7)
		b := slow.frame(req)
		slow.trickle(b, 10<<10, 10*time.Second) // takes more than thirteen minutes
		_ = slow.nc.SetReadDeadline(time.Now().Add(time.Hour))
		var response [8]byte
		_, err := io.ReadFull(slow.nc, response[:])
		expect.RequireNoError(t, "reading the response", err)
	})
}

// Handlers may wait for minutes, such as for a controller. The timeouts of a frame are for its bytes alone.
func TestTimeout_CONN_22_a_slow_handler_does_not_make_frames_slow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startPiped(t, Config{APIs: table(), Limits: DefaultLimits(), Handle: func(r *Request) {
			time.Sleep(2 * time.Minute)
			respondEmpty(r)
		}})
		c := s.dial()
		first, second := c.frame(metadata()), c.frame(metadata())
		c.write(first[:10]) // arrives in two parts
		time.Sleep(time.Second)
		go func() {
			c.write(append(first[10:], second[:10]...))
			time.Sleep(2*time.Minute + 10*time.Second) // the rest comes ten seconds after the first response
			c.write(second[10:])
		}()

		_ = c.nc.SetReadDeadline(time.Now().Add(time.Hour))
		for n := range 2 {
			var size [4]byte
			_, err := io.ReadFull(c.nc, size[:])
			expect.RequireNoError(t, fmt.Sprintf("reading the size of response %d", n+1), err)
			_, err = io.CopyN(io.Discard, c.nc, int64(binary.BigEndian.Uint32(size[:])))
			expect.RequireNoError(t, fmt.Sprintf("reading response %d", n+1), err)
		}
	})
}

// Frames that make progress but never end may keep their memory only until another one needs it.
func TestHostile_CONN_22_trickling_frames_release_their_memory_to_waiters(t *testing.T) {
	testkit.SlowInRace(t)
	synctest.Test(t, func(t *testing.T) {
		limits := DefaultLimits()
		limits.FrameMemory = 2 << 20
		s := startPiped(t, Config{APIs: table(), Limits: limits, Handle: func(r *Request) { respondEmpty(r) }})
		for range 8 {
			c := s.dial()
			c.write(append(binary.BigEndian.AppendUint32(nil, 50<<20), make([]byte, 70<<10)...))
			c.trickle(make([]byte, 180<<10), 100, 500*time.Millisecond)
		}
		time.Sleep(5 * time.Minute)
		st := s.Stats()
		expect.RequireEqual(t, "open connections while no frame needs their memory", st.Connections, 8)
		if st.FrameMemoryInUse < st.FrameMemory {
			t.Fatalf("frame memory in use: got %d bytes, want the whole budget of %d", st.FrameMemoryInUse, st.FrameMemory)
		}

		began := time.Now()
		for id := int32(1); id <= 2; id++ { // the first one overdraws the budget
			c := s.dial()
			go c.send(7, produceOf(2<<20))
			c.want(1)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("response time of two requests that need the memory: got %v, want at most 3s", took)
		}
	})
}

func TestTimeout_a_response_over_a_slow_link_does_not_time_out(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		c := startPipe(t, Config{APIs: table(), Limits: DefaultLimits(), Handle: func(r *Request) {
			r.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: make([]byte, size)}}})
		}})
		c.send(1, metadata())
		b := make([]byte, 16<<10)
		for read := 0; read < size; {
			n, err := c.nc.Read(b)
			if err != nil {
				t.Fatalf("reading the response after %d of %d bytes: %v", read, size, err)
			}
			read += n
			time.Sleep(5 * time.Second)
		}
	})
}
