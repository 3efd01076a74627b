package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestOrder_CONN_08_responses_are_sent_in_request_order(t *testing.T) {
	park := newParking(3)
	c := start(t, Limits{}, park.handle).dial()
	var ids []int32
	for range 4 {
		ids = append(ids, c.send(1, metadata()))
		ids = append(ids, c.send(2, apiVersions()))
	}
	var parked []*Request
	for range 4 {
		parked = append(parked, park.next(t))
	}
	for _, i := range []int{3, 1, 2, 0} {
		respondEmpty(parked[i])
	}
	for _, id := range ids {
		c.want(id)
	}
}

func TestOrder_CONN_08_order_is_kept_if_any_goroutine_responds_in_any_order(t *testing.T) {
	const requests = 3000
	park := newParking(3)
	c := start(t, Limits{}, park.handle).dial()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range requests {
			c.send(9, metadata())
		}
	}()
	go func() {
		rng := rand.New(rand.NewPCG(1, 1))
		var held []*Request
		for n := 0; n < requests || len(held) > 0; {
			if n < requests && len(held) < 50 {
				held = append(held, <-park.parked)
				n++
				continue
			}
			i := rng.IntN(len(held))
			r := held[i]
			held = append(held[:i], held[i+1:]...)
			go respondEmpty(r)
		}
	}()
	for id := int32(1); id <= requests; id++ {
		c.want(id)
	}
	<-done
}

func TestOrder_CONN_09_requests_that_come_while_one_is_parked_are_handled(t *testing.T) {
	park := newParking(3)
	var handled atomic.Int32
	c := start(t, Limits{}, func(r *Request) { handled.Add(1); park.handle(r) }).dial()
	first := c.send(1, metadata())
	for range 100 {
		c.send(2, apiVersions())
	}
	awaitCount(t, "handled requests while the first is parked", handled.Load, 101)
	respondEmpty(park.next(t))
	for id := first; id <= c.next; id++ {
		c.want(id)
	}
}

func TestOrder_CONN_10_a_parked_request_holds_up_its_connection_only(t *testing.T) {
	park := newParking(3)
	s := start(t, Limits{}, park.handle)
	c, other := s.dial(), s.dial()
	id := c.send(1, metadata())
	r := park.next(t)
	other.want(other.send(2, apiVersions()))
	expect.Equal(t, "parked requests", s.Stats().Parked, 1)
	respondEmpty(r)
	c.want(id)
}

func TestReply_CONN_17_no_reply_sends_no_bytes(t *testing.T) {
	c := start(t, Limits{}, func(r *Request) {
		if p, ok := r.Body.(*kmsg.ProduceRequest); ok && p.Acks == 0 {
			r.NoReply()
			return
		}
		respondEmpty(r)
	}).dial()
	for range 3 {
		p := kmsg.NewPtrProduceRequest()
		p.Acks = 0
		c.send(7, p)
		c.want(c.send(9, metadata()))
	}
}

func TestReply_only_the_first_response_counts(t *testing.T) {
	c := start(t, Limits{}, func(r *Request) {
		respondEmpty(r)
		respondEmpty(r)
		r.Close(nil)
		r.NoReply()
	}).dial()
	c.want(c.send(1, metadata()))
	c.want(c.send(1, metadata()))
}

func TestClose_sends_earlier_responses_and_drops_later_requests(t *testing.T) {
	park := newParking(3)
	var later atomic.Int32
	s := start(t, Limits{}, func(r *Request) {
		switch {
		case r.Key == 10:
			r.Close(errors.New("enough"))
		case r.CorrelationID > 3:
			later.Add(1)
			respondEmpty(r)
		default:
			park.handle(r)
		}
	})

	c := s.dial()
	first := c.send(1, metadata())
	second := c.send(2, apiVersions())
	c.send(0, kmsg.NewPtrFindCoordinatorRequest())
	c.send(2, apiVersions())
	respondEmpty(park.next(t))

	c.want(first)
	c.want(second)
	c.wantClosed()
	expect.Equal(t, "requests handled after Close", later.Load(), 0)
	s.awaitConnections(0)
}

func TestClose_CONN_19_a_disconnect_cancels_parked_requests(t *testing.T) {
	for name, end := range map[string]func(*client){
		"close": func(c *client) { _ = c.nc.Close() },
		"reset": func(c *client) { _ = c.nc.(*net.TCPConn).SetLinger(0); _ = c.nc.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			park := newParking(3)
			s := start(t, Limits{}, park.handle)
			c := s.dial()
			c.send(1, metadata())
			r := park.next(t)
			var gone, closed, withdrawn calls
			r.OnDisconnect(gone.call)
			r.Conn.OnClose(closed.call)
			r.Conn.OnClose(withdrawn.call)()

			end(c)
			eventually(t, "OnDisconnect and OnClose are called", func() bool { return gone.count() > 0 && closed.count() > 0 })

			released := calls{}
			r.ReplyBody(Body{Release: released.call})
			respondEmpty(r)
			s.awaitConnections(0)
			var late calls
			r.Conn.OnClose(late.call)

			expect.Equal(t, "calls of OnDisconnect", gone.count(), 1)
			expect.Equal(t, "calls of OnClose", closed.count(), 1)
			expect.Equal(t, "calls of a canceled OnClose", withdrawn.count(), 0)
			expect.Equal(t, "releases of a response after the disconnect", released.count(), 1)
			expect.Equal(t, "calls of an OnClose that was registered after the disconnect", late.count(), 1)
		})
	}
}

// The kernel may report bytes and the subsequent close as one event. The server must still notice the close.
func TestClose_CONN_19_a_disconnect_right_after_the_request_is_noticed(t *testing.T) {
	park := newParking(3)
	s := start(t, Limits{}, park.handle)
	for i := range 20 {
		c := s.dial()
		for range i { // some connections count as busy, where it is noticed later
			c.want(c.send(2, apiVersions()))
		}
		c.send(1, metadata())
		_ = c.nc.Close()
	}
	awaitCount(t, "accepted connections", func() uint64 { return s.Stats().ConnectionsTotal }, 20)
	s.awaitConnections(0)
}

func TestReplyBody_sends_any_mix_of_memory_and_file_chunks_intact(t *testing.T) {
	content := make([]byte, 3<<20)
	rng := rand.New(rand.NewPCG(5, 6))
	for i := range content {
		content[i] = byte(rng.Uint32())
	}
	file, err := os.Create(t.TempDir() + "/f")
	testkit.Check(t, err)
	defer file.Close()
	if _, err := file.Write(content); err != nil {
		t.Fatal(err)
	}

	// Bodies as lists of the sizes of their chunks: positive ones are read from the file, negative ones from memory.
	cases := map[string][]int{
		"nothing": {}, "memory": {-100}, "large memory": {-1 << 20}, "file": {1 << 20}, "small file": {100},
		"head, file, tail": {-50, 1 << 20, -20}, "small files": {-50, 100, -20, 5000, -20, 16 << 10, -3},
		"files":   {-5, 100_000, 200_000, 1},
		"records": {-16 << 10, 16 << 10, -40_000, -5, 100_000, -16<<10 + 1, -64 << 10},
		"many":    {-3000, 10, -3000, 10, -3000, 100_000, -3000, 10, -3000, 10, -3000, 10, -3000},
	}
	for name, transport := range map[string]func(t *testing.T, handle func(*Request)) *client{
		"tcp": func(t *testing.T, handle func(*Request)) *client { return start(t, Limits{}, handle).dial() },
		"pipe": func(t *testing.T, handle func(*Request)) *client {
			return startPipe(t, Config{APIs: table(), Handle: handle})
		},
		"tls": func(t *testing.T, handle func(*Request)) *client { return startTLS(t, handle, nil).dialTLS() },
	} {
		for what, sizes := range cases {
			for _, later := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/from another goroutine %t", name, what, later), func(t *testing.T) {
					var want []byte
					var released calls
					body := Body{Release: released.call}
					at := 0
					for _, n := range sizes {
						if n < 0 {
							body.Chunks = append(body.Chunks, vfs.Chunk{Bytes: content[at : at-n]})
							want = append(want, content[at:at-n]...)
							at -= n
						} else {
							body.Chunks = append(body.Chunks, vfs.Chunk{File: vfs.OpenChunkFile{File: file}, Off: int64(at), N: int64(n)})
							want = append(want, content[at:at+n]...)
							at += n
						}
					}

					c := transport(t, func(r *Request) {
						switch {
						case r.Key != 3:
							respondEmpty(r)
						case later:
							go r.ReplyBody(body)
						default:
							r.ReplyBody(body)
						}
					})

					req, second := metadata(), apiVersions()
					req.SetVersion(1)
					second.SetVersion(2)
					b := append(c.frame(req), c.frame(second)...)
					c.write(b)
					if got := c.want(1); !bytes.Equal(got, want) {
						t.Errorf("response: got %d bytes, want %d; they differ at byte %d", len(got), len(want),
							firstDifference(got, want))
					}
					c.want(2)
					awaitCount(t, "releases of the body", released.count, 1)
				})
			}
		}
	}
}

// piped is a server whose connections are in-memory pipes, so that it can run in a synctest bubble.
type piped struct {
	*Server
	t *testing.T
	l *testkit.Pipes
}

func startPiped(t *testing.T, cfg Config) *piped {
	t.Helper()
	s := &piped{Server: New(cfg), t: t, l: testkit.NewPipes()}
	serve(t, s.Server, Listener{Name: "PIPE", Net: s.l})
	return s
}

func (s *piped) dial() *client { return newClient(s.t, s.l.Dial(s.t)) }

// startPipe runs a server and returns its only connection, an in-memory pipe.
func startPipe(t *testing.T, cfg Config) *client { return startPiped(t, cfg).dial() }

func TestShutdown_completes_requests_in_flight(t *testing.T) {
	park := newParking(3)
	var handled atomic.Int32
	s := start(t, Limits{}, func(r *Request) { park.handle(r); handled.Add(1) })
	idle, busy := s.dial(), s.dial()
	idle.want(idle.send(2, apiVersions()))
	first, second := busy.send(1, metadata()), busy.send(2, apiVersions())
	r := park.next(t)
	awaitCount(t, "handled requests", handled.Load, 3)

	result := make(chan error, 1)
	go func() { result <- s.Shutdown(context.Background()) }()
	idle.wantClosed()
	respondEmpty(r)
	busy.want(first)
	busy.want(second)
	busy.wantClosed()
	expect.ErrorIs(t, "Shutdown", <-result, nil)
	if nc, err := net.Dial("tcp", s.addr); err == nil {
		_ = nc.Close()
		t.Error("connecting after Shutdown: got no error, want the listener closed")
	}
}

func TestShutdown_returns_when_its_context_is_done(t *testing.T) {
	park := newParking(3)
	s := start(t, Limits{}, park.handle)
	c := s.dial()
	c.send(1, metadata())
	r := park.next(t)
	var gone calls
	r.OnDisconnect(gone.call)

	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	expect.ErrorIs(t, "Shutdown with a canceled context", s.Shutdown(ctx), context.Canceled)
	c.wantClosed()
	awaitCount(t, "calls of OnDisconnect", gone.count, 1)
}

// If a connection closes in an orderly way before its first response, clients take it for an authentication failure,
// and some fail their records because of it.
func TestShutdown_resets_connections_without_a_response_yet(t *testing.T) {
	for _, c := range []struct {
		name string
		use  func(c *client, park *parking)
		want error
	}{
		{"had a response", func(c *client, _ *parking) { c.want(c.send(1, kmsg.NewPtrFindCoordinatorRequest())) }, io.EOF},
		{"knows the versions", func(c *client, _ *parking) { c.want(c.send(2, apiVersions())) }, syscall.ECONNRESET},
		{"has sent nothing", func(*client, *parking) {}, syscall.ECONNRESET},
		{"waits for its first response", func(c *client, park *parking) { c.send(1, metadata()); park.next(c.t) },
			syscall.ECONNRESET},
	} {
		t.Run(c.name, func(t *testing.T) {
			park := newParking(3)
			s := start(t, Limits{}, park.handle)
			client := s.dial()
			eventually(t, "the connection is accepted", func() bool { return s.ConnectionsOf("PLAINTEXT") == 1 })
			c.use(client, park)

			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			_ = s.Shutdown(ctx)
			if runtime.GOOS == "windows" { // Wine sometimes returns EOF from a read that coincides with a reset
				eventually(t, "the connection is closed", func() bool { return s.ConnectionsOf("PLAINTEXT") == 0 })
				time.Sleep(100 * time.Millisecond)
			}

			_, _, err := client.read()
			if errno.Is(err, syscall.ECONNRESET) {
				err = syscall.ECONNRESET
			}
			expect.ErrorIs(t, "read after the shutdown", err, c.want)
		})
	}
}

func TestHandle_a_panic_closes_only_its_connection(t *testing.T) {
	s := start(t, Limits{}, func(r *Request) {
		if r.Key == 3 {
			panic("no")
		}
		respondEmpty(r)
	})
	c, other := s.dial(), s.dial()
	first := c.send(2, apiVersions())
	c.send(1, metadata())
	c.want(first)
	c.wantClosed()
	other.want(other.send(2, apiVersions()))
}

func TestObserve_sees_each_request_once(t *testing.T) {
	var mu sync.Mutex
	var seen []Observation
	s := startConfig(t, Config{APIs: table(),
		Observe: func(o Observation) { mu.Lock(); seen = append(seen, o); mu.Unlock() }, Handle: func(r *Request) {
			switch r.Key {
			case 0:
				r.NoReply()
			case 3:
				r.Reply(&kmsg.MetadataResponse{Topics: []kmsg.MetadataResponseTopic{{ErrorCode: 5}}})
			default:
				r.ReplyBody(Body{Chunks: []vfs.Chunk{{Bytes: make([]byte, 10)}}})
			}
		}})

	c := s.dial()
	c.send(7, kmsg.NewPtrProduceRequest())
	c.want(c.send(1, metadata()))
	n := len(c.want(c.send(2, apiVersions())))

	mu.Lock()
	defer mu.Unlock()
	expect.RequireEqual(t, "observations", len(seen), 3)
	expect.Equal(t, "API key of the Produce request", seen[0].Key, 0)
	expect.Equal(t, "bytes sent for a request without a response", seen[0].BytesOut, 0)
	expect.Equal(t, "result of the Metadata request", seen[1].Result, 5)
	expect.Equal(t, "version of the Metadata request", seen[1].Version, 1)
	expect.Equal(t, "bytes sent for the ApiVersions request", seen[2].BytesOut, int64(4+n))
	expect.Equal(t, "bytes received for the ApiVersions request", seen[2].BytesIn, 14)
	for _, o := range seen {
		if o.Duration < 0 || o.Duration > time.Minute {
			t.Errorf("duration of the %s request: got %v, want 0 to 1m", kmsg.NameForKey(o.Key), o.Duration)
		}
	}
}
