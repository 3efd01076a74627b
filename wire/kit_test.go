package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// hung is the timeout of a test. Tests end much earlier; none may fail because a machine is slow.
const hung = time.Minute

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// table lists the APIs that the tests' servers serve.
func table() []API {
	return []API{
		{Key: 0, Name: "Produce", MinVersion: 3, MaxVersion: 13, ReusesFrame: true, UnsafeStrings: true, ReusesBody: true},
		{Key: 1, Name: "Fetch", MinVersion: 4, MaxVersion: 18, ReusesFrame: true},
		{Key: 3, Name: "Metadata", MinVersion: 0, MaxVersion: 13},
		{Key: 10, Name: "FindCoordinator", MinVersion: 0, MaxVersion: 6},
		{Key: 11, Name: "JoinGroup", MinVersion: 0, MaxVersion: 9},
		{Key: 18, Name: "ApiVersions", MinVersion: 0, MaxVersion: 4},
		{Key: 45, Name: "AlterPartitionAssignments", MinVersion: 0, MaxVersion: 0, MayBlock: true},
	}
}

// running is a server under test.
type running struct {
	*Server
	t    testing.TB
	addr string
	done chan error
	stop context.CancelFunc
}

// start runs a server on a loopback port. If handle is nil, every request immediately gets an empty response.
func start(t testing.TB, limits Limits, handle func(*Request)) *running {
	t.Helper()
	if handle == nil {
		handle = func(r *Request) { respondEmpty(r) }
	}
	return startConfig(t, Config{APIs: table(), Handle: handle, Limits: limits})
}

func startConfig(t testing.TB, cfg Config) *running {
	t.Helper()
	return startServer(t, New(cfg))
}

// startTimeless runs a server whose clock is frozen, so that nothing times out.
func startTimeless(t testing.TB, limits Limits) *running {
	t.Helper()
	s := New(Config{APIs: table(), Handle: func(r *Request) { respondEmpty(r) }, Limits: limits})
	now := time.Now()
	s.clock = func() time.Time { return now }
	return startServer(t, s)
}

func startServer(t testing.TB, server *Server) *running {
	t.Helper()
	return serveOn(t, server, testkit.Listen(t))
}

// serveOn runs a server on a listener.
func serveOn(t testing.TB, server *Server, l net.Listener) *running {
	t.Helper()
	return serve(t, server, Listener{Name: "PLAINTEXT", Net: l})
}

// serve runs a server until the test ends.
func serve(t testing.TB, server *Server, l Listener) *running {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	s := &running{Server: server, t: t, addr: l.Net.Addr().String(), done: make(chan error, 1), stop: stop}
	go func() { s.done <- s.Serve(ctx, []Listener{l}) }()
	t.Cleanup(func() {
		stop()
		select {
		case err := <-s.done:
			if err != nil {
				t.Errorf("Serve: %v", err)
			}
		case <-time.After(hung):
			t.Errorf("Serve hasn't returned %v after its context was canceled", hung)
		}
	})
	return s
}

func respondEmpty(r *Request) {
	if r.Body == nil {
		r.Reply(kmsg.NewPtrApiVersionsResponse())
		return
	}
	r.Reply(r.Body.ResponseKind())
}

// client speaks to a server byte by byte.
type client struct {
	t    testing.TB
	nc   net.Conn
	next int32
	id   *string
}

func (s *running) dial() *client {
	s.t.Helper()
	return newClient(s.t, testkit.Dial(s.t, s.addr))
}

func newClient(t testing.TB, nc net.Conn) *client {
	id := "test"
	return &client{t: t, nc: nc, id: &id}
}

// frame encodes a request with its size prefix.
func (c *client) frame(req kmsg.Request, headerTags ...byte) []byte {
	c.next++
	b := make([]byte, 4)
	b = binary.BigEndian.AppendUint16(b, uint16(req.Key()))
	b = binary.BigEndian.AppendUint16(b, uint16(req.GetVersion()))
	b = binary.BigEndian.AppendUint32(b, uint32(c.next))
	if c.id == nil {
		b = append(b, 0xff, 0xff)
	} else {
		b = binary.BigEndian.AppendUint16(b, uint16(len(*c.id)))
		b = append(b, *c.id...)
	}
	if req.IsFlexible() {
		if headerTags == nil {
			headerTags = []byte{0}
		}
		b = append(b, headerTags...)
	}
	b = req.AppendTo(b)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	return b
}

func (c *client) write(b []byte) {
	c.t.Helper()
	if _, err := c.nc.Write(b); err != nil {
		c.t.Fatalf("sending %d bytes: %v", len(b), err)
	}
}

// send sends a request and returns its correlation ID.
func (c *client) send(version int16, req kmsg.Request) int32 {
	c.t.Helper()
	req.SetVersion(version)
	c.write(c.frame(req))
	return c.next
}

// read reads a response's frame.
func (c *client) read() (correlation int32, rest []byte, err error) {
	_ = c.nc.SetReadDeadline(time.Now().Add(hung))
	var size [4]byte
	if _, err := io.ReadFull(c.nc, size[:]); err != nil {
		return 0, nil, err
	}
	b := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(c.nc, b); err != nil {
		return 0, nil, err
	}
	return int32(binary.BigEndian.Uint32(b)), b[4:], nil
}

// want reads a response, and checks that it belongs to the request with this correlation ID.
func (c *client) want(correlation int32) []byte {
	c.t.Helper()
	got, rest, err := c.read()
	if err != nil {
		c.t.Fatalf("reading the response to request %d: %v", correlation, err)
	}
	if got != correlation {
		c.t.Fatalf("correlation ID of the next response: got %d, want %d", got, correlation)
	}
	return rest
}

// wantClosed checks that the connection ends without another byte.
func (c *client) wantClosed() {
	c.t.Helper()
	_ = c.nc.SetReadDeadline(time.Now().Add(hung))
	var b [1]byte
	n, err := c.nc.Read(b[:])
	if n > 0 || err == nil || isTimeout(err) {
		c.t.Fatalf("next read: got %d bytes and the error %v, want a closed connection", n, err)
	}
}

func isTimeout(err error) bool {
	var netErr net.Error
	return errors.As(err, &netErr) && netErr.Timeout()
}

// firstDifference returns the index of the first byte in which two buffers differ. It describes buffers that are too
// large for a diff.
func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return min(len(a), len(b))
}

// failIfHandled returns a handler for a test in which no request may reach the handler.
func failIfHandled(t testing.TB) func(*Request) {
	return func(r *Request) {
		t.Errorf("%s v%d reached the handler, want the connection closed before that", kmsg.NameForKey(r.Key), r.Version)
		respondEmpty(r)
	}
}

func apiVersions() kmsg.Request { return kmsg.NewPtrApiVersionsRequest() }

func metadata() *kmsg.MetadataRequest { return kmsg.NewPtrMetadataRequest() }

// parking is a handler that parks the requests of an API, and responds to the others immediately.
type parking struct {
	key    int16
	parked chan *Request
}

func newParking(key int16) *parking { return &parking{key: key, parked: make(chan *Request, 5000)} }

func (p *parking) handle(r *Request) {
	if r.Key == p.key {
		p.parked <- r
		return
	}
	respondEmpty(r)
}

func (p *parking) next(t testing.TB) *Request {
	t.Helper()
	select {
	case r := <-p.parked:
		return r
	case <-time.After(hung):
		t.Fatalf("no %s request has reached the handler within %v", kmsg.NameForKey(p.key), hung)
		return nil
	}
}

// eventually waits until a condition is true that another goroutine brings about.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	testkit.Await(t, hung, what, ok)
}

// awaitCount waits until other goroutines have brought a count to want.
func awaitCount[N comparable](t testing.TB, what string, count func() N, want N) {
	t.Helper()
	testkit.Eventually(t, hung, func() error {
		if got := count(); got != want {
			return fmt.Errorf("%s: got %v, want %v", what, got, want)
		}
		return nil
	})
}

// awaitConnections waits until the server has this many open connections.
func (s *running) awaitConnections(want int) {
	s.t.Helper()
	awaitCount(s.t, "open connections", func() int { return s.Stats().Connections }, want)
}

// awaitFreeBudget waits until all frame memory is released.
func (s *running) awaitFreeBudget() {
	s.t.Helper()
	awaitCount(s.t, "bytes of frame memory in use", func() int64 { return s.Stats().FrameMemoryInUse }, 0)
}

// calls counts the calls of a callback.
type calls struct {
	mu sync.Mutex
	n  int
}

func (c *calls) call() { c.mu.Lock(); c.n++; c.mu.Unlock() }

func (c *calls) count() int { c.mu.Lock(); defer c.mu.Unlock(); return c.n }
