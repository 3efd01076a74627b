package netproxy

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience is how long a test waits for something that must happen. moment is how long it waits to see that something
// doesn't happen.
const (
	patience = 10 * time.Second
	moment   = 50 * time.Millisecond
)

// backend is a server that hands each accepted connection to the test.
type backend struct {
	t     *testing.T
	l     net.Listener
	conns chan net.Conn
}

func newBackend(t *testing.T, addr string) *backend {
	t.Helper()
	l, err := net.Listen("tcp", addr)
	testkit.Check(t, err)
	b := &backend{t: t, l: l, conns: make(chan net.Conn, 16)}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			b.conns <- c
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait()
		close(b.conns)
		for c := range b.conns {
			c.Close()
		}
	})
	return b
}

// next returns the next accepted connection. Some come from the front, which checks whether the backend listens: they
// end at once, and readers skip them.
func (b *backend) next() net.Conn {
	b.t.Helper()
	select {
	case c := <-b.conns:
		b.t.Cleanup(func() { c.Close() })
		return c
	case <-time.After(patience):
		b.t.Fatal("no connection comes to the backend")
		return nil
	}
}

func (b *backend) none() {
	b.t.Helper()
	select {
	case <-b.conns:
		b.t.Fatal("a connection came to the backend")
	case <-time.After(moment):
	}
}

func newFront(t *testing.T, backend string) (*Network, *Front) {
	t.Helper()
	n := New()
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	f, err := n.Front("127.0.0.1:0", "b", backend, "a")
	testkit.Check(t, err)
	return n, f
}

func send(t *testing.T, c net.Conn, text string) {
	t.Helper()
	if _, err := c.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
}

func receive(t *testing.T, c net.Conn, text string) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(patience))
	got := make([]byte, len(text))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != text {
		t.Fatalf("received %q, %v; want %q", got, err, text)
	}
}

// nothing fails the test if a byte or the connection's end arrives within a moment.
func nothing(t *testing.T, c net.Conn) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(moment))
	if n, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("%d bytes came, %v", n, err)
	}
}

func endsWith(t *testing.T, c net.Conn, want error) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(patience))
	if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, want) {
		t.Fatalf("%d bytes came, %v; want %v", n, err, want)
	}
}

// pairUp opens a connection through the front and checks that it works in both directions.
func pairUp(t *testing.T, f *Front, b *backend) (near, far net.Conn) {
	t.Helper()
	near = testkit.Dial(t, f.Addr())
	far = b.next()
	send(t, near, "hello")
	receive(t, far, "hello")
	send(t, far, "welcome")
	receive(t, near, "welcome")
	return near, far
}

func TestLink_passes_both_ways(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	_, f := newFront(t, b.l.Addr().String())
	near, far := pairUp(t, f, b)
	large := bytes.Repeat([]byte("0123456789abcdef"), 1<<16) // more than is under way at once
	var sending sync.WaitGroup
	sending.Go(func() {
		_, _ = near.Write(large)
		_ = near.(*net.TCPConn).CloseWrite()
	})
	_ = far.SetReadDeadline(time.Now().Add(patience))
	got, err := io.ReadAll(far)
	sending.Wait()
	if err != nil || !bytes.Equal(got, large) {
		t.Fatalf("%d of %d bytes came, %v", len(got), len(large), err)
	}
	send(t, far, "answer") // the other half is open
	receive(t, near, "answer")
	far.Close()
	endsWith(t, near, io.EOF)
}

func TestLink_a_reset_is_led_on_as_one(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	_, f := newFront(t, b.l.Addr().String())
	near, far := pairUp(t, f, b)
	abort(far)
	endsWith(t, near, syscall.ECONNRESET)
	near, far = pairUp(t, f, b)
	abort(near)
	endsWith(t, far, syscall.ECONNRESET)
}

// A rule for one direction silences open connections in that direction only.
func TestLink_one_way_is_silent_and_delivers_when_it_is_healed(t *testing.T) {
	for _, c := range []struct {
		name     string
		from, to string
	}{{"there", "a", "b"}, {"back", "b", "a"}} {
		t.Run(c.name, func(t *testing.T) {
			b := newBackend(t, "127.0.0.1:0")
			n, f := newFront(t, b.l.Addr().String())
			quiet, heard := pairUp(t, f, b)
			if c.from == "b" {
				quiet, heard = heard, quiet
			}
			n.Set(c.from, c.to, Rule{Mode: Silent})
			send(t, quiet, "held")
			send(t, heard, "through")
			receive(t, quiet, "through")
			nothing(t, heard)
			n.Heal()
			receive(t, heard, "held")
		})
	}
}

func TestLink_an_end_is_held_back_too(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	n, f := newFront(t, b.l.Addr().String())
	near, far := pairUp(t, f, b)
	n.SetBoth("a", "b", Rule{Mode: Silent})
	abort(far)
	nothing(t, near)
	n.Heal()
	endsWith(t, near, syscall.ECONNRESET)
}

func TestLink_a_call_over_a_silent_link_is_put_through_when_it_is_healed_if_somebody_still_waits(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	n, f := newFront(t, b.l.Addr().String())
	n.Set("a", "b", Rule{Mode: Silent})
	gone, waiting := testkit.Dial(t, f.Addr()), testkit.Dial(t, f.Addr())
	send(t, waiting, "hello")
	abort(gone)
	testkit.Await(t, patience, "the front notices the end", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		for s := range n.streams {
			select {
			case <-s.ended:
				return true
			default:
			}
		}
		return false
	})
	b.none()
	n.Heal()
	far := b.next()
	receive(t, far, "hello")
	b.none()
}

func TestLink_reset_ends_connections_and_those_that_come(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	n, f := newFront(t, b.l.Addr().String())
	near, far := pairUp(t, f, b)
	n.Set("b", "a", Rule{Mode: Reset}) // one direction is enough
	endsWith(t, near, syscall.ECONNRESET)
	endsWith(t, far, syscall.ECONNRESET)
	c, err := net.DialTimeout("tcp", f.Addr(), patience)
	if err == nil {
		endsWith(t, c, syscall.ECONNRESET)
		c.Close()
	}
	b.none()
	n.Heal()
	pairUp(t, f, b)
}

// Only lower bounds are checked, because a busy machine adds delays of its own.
func TestLink_delays_and_slows(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	n, f := newFront(t, b.l.Addr().String())
	near, far := pairUp(t, f, b)
	n.Set("a", "b", Rule{Delay: 80 * time.Millisecond})
	began := time.Now()
	send(t, near, "late")
	receive(t, far, "late")
	if took := time.Since(began); took < 80*time.Millisecond {
		t.Errorf("took %s with a delay of 80 ms", took)
	}
	n.Set("a", "b", Rule{BytesPerSecond: 1 << 20})
	began = time.Now()
	send(t, near, string(make([]byte, 128<<10)))
	receive(t, far, string(make([]byte, 128<<10)))
	if took := time.Since(began); took < 100*time.Millisecond {
		t.Errorf("128 KiB took %s at 1 MiB/s", took)
	}
	n.Set("a", "b", Rule{Delay: time.Hour})
	send(t, near, "soon")
	n.Heal() // a rule that is taken back holds nothing any more
	receive(t, far, "soon")
}

func TestThrottle_shares_a_link_between_connections(t *testing.T) {
	n := New()
	defer n.Close()
	n.Set("b", "a", Rule{BytesPerSecond: 1 << 20})

	began := time.Now()
	var reading sync.WaitGroup
	for range 2 {
		near, far := net.Pipe()
		reading.Go(func() {
			far.Write(make([]byte, 128<<10))
			far.Close()
		})
		reading.Go(func() {
			if got, err := io.Copy(io.Discard, n.Throttle(near, "b", "a")); got != 128<<10 || err != nil {
				t.Errorf("read %d bytes, %v; want 128 KiB", got, err)
			}
		})
	}
	reading.Wait()

	if took := time.Since(began); took < 240*time.Millisecond {
		t.Errorf("twice 128 KiB took %s at 1 MiB/s", took)
	}
}

// Callers with addresses of their own are at places of their own, so one can be cut off without the other.
func TestNetwork_knows_callers_by_their_addresses(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("loopback has one address here")
	}
	b := newBackend(t, "127.0.0.1:0")
	n, f := newFront(t, b.l.Addr().String())
	n.Place(netip.MustParseAddr("127.0.0.2"), "c")
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}, Timeout: patience}
	own, err := d.Dial("tcp", f.Addr())
	testkit.Check(t, err)
	defer own.Close()
	ownFar := b.next()
	near, far := pairUp(t, f, b)
	n.Set("c", "b", Rule{Mode: Silent})
	send(t, own, "held")
	send(t, near, "through")
	receive(t, far, "through")
	nothing(t, ownFar)
}

// While the backend is dead, the front refuses connections as the system would. It accepts them again when the backend
// is back.
func TestFront_listens_only_while_its_backend_does(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	addr := b.l.Addr().String()
	_, f := newFront(t, addr)
	pairUp(t, f, b)
	b.l.Close()
	refused := func() bool {
		c, err := net.DialTimeout("tcp", f.Addr(), patience)
		if err == nil {
			c.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	}
	testkit.Await(t, patience, "the front refuses connections", refused)
	back := newBackend(t, addr)
	var near net.Conn
	testkit.Await(t, patience, "the front accepts connections", func() (ok bool) {
		var err error
		near, err = net.DialTimeout("tcp", f.Addr(), patience)
		return err == nil
	})
	defer near.Close()
	send(t, near, "hello")
	for { // the front's own looks came first
		far := back.next()
		_ = far.SetReadDeadline(time.Now().Add(patience))
		got := make([]byte, 5)
		if _, err := io.ReadFull(far, got); err == nil {
			break
		}
	}
}

func TestFront_down_refuses_at_once_and_comes_back(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	_, f := newFront(t, b.l.Addr().String())
	near, far := pairUp(t, f, b)
	f.Down()
	c, err := net.DialTimeout("tcp", f.Addr(), patience)
	if err == nil { // it had looked meanwhile
		c.Close()
	} else if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Error(err)
	}
	send(t, near, "still")
	receive(t, far, "still")
	testkit.Await(t, patience, "the front accepts connections", func() bool {
		c, err := net.DialTimeout("tcp", f.Addr(), patience)
		if err == nil {
			c.Close()
		}
		return err == nil
	})
}

func TestFront_leads_packets_on_or_loses_them(t *testing.T) {
	b := newBackend(t, "127.0.0.1:0")
	n, f := newFront(t, b.l.Addr().String())
	far, err := net.ListenPacket("udp", b.l.Addr().String())
	if err != nil {
		t.Skip("the port is taken for packets:", err)
	}
	defer far.Close()
	testkit.Check(t, f.Packets())
	near, err := net.Dial("udp", f.Addr())
	testkit.Check(t, err)
	defer near.Close()
	buf := make([]byte, 100)
	read := func(d time.Duration) string {
		_ = far.SetReadDeadline(time.Now().Add(d))
		size, _, err := far.ReadFrom(buf)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal(err)
		}
		return string(buf[:size])
	}
	send(t, near, "one")
	if got := read(patience); got != "one" {
		t.Fatalf("got %q", got)
	}
	n.Set("a", "b", Rule{Mode: Silent})
	send(t, near, "two")
	testkit.Await(t, patience, "the front drops the packet", func() bool { return f.dropped.Load() == 1 })
	if got := read(moment); got != "" {
		t.Fatalf("got %q over a silent link", got)
	}
	n.Set("a", "b", Rule{Delay: 20 * time.Millisecond})
	send(t, near, "three")
	if got := read(patience); got != "three" {
		t.Fatalf("got %q: a packet that was lost stays lost", got)
	}
}
