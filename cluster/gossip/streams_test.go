package gossip

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// listening returns a transport from which only the test takes streams.
func listening(t *testing.T) *transport {
	t.Helper()
	testkit.NeedUDP(t)
	s, err := Listen(t.Context(), "127.0.0.1:0")
	testkit.Check(t, err)
	tr := newTransport(t.Context(), s, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(s.Port())))
	tr.start()
	t.Cleanup(func() { _ = tr.Shutdown() })
	return tr
}

// opened opens a stream and returns both ends.
func opened(t *testing.T, tr *transport) (theirs, ours net.Conn) {
	t.Helper()
	theirs, err := tr.DialTimeout(tr.advertise.String(), time.Minute)
	testkit.Check(t, err)
	t.Cleanup(func() { _ = theirs.Close() })
	ours = <-tr.StreamCh()
	t.Cleanup(func() { _ = ours.Close() })
	return theirs, ours
}

func TestStreams_no_more_is_read_than_the_longest_list_of_members_has(t *testing.T) {
	theirs, ours := opened(t, listening(t))
	for what, ends := range map[string][2]net.Conn{"accepted": {theirs, ours}, "dialed": {ours, theirs}} {
		go func() { _, _ = ends[0].Write(make([]byte, 2*maxStreamBytes)) }()
		n, err := io.Copy(io.Discard, ends[1])
		expect.Equal(t, "bytes read from the "+what+" stream", n, maxStreamBytes)
		if err == nil {
			t.Errorf("read beyond the limit of the %s stream: got no error, want one", what)
		}
	}
}

func TestStreams_one_host_cannot_lock_out_others(t *testing.T) {
	tr := listening(t)
	first, _ := opened(t, tr)
	for range maxStreams - 1 {
		opened(t, tr)
	}
	theirs, ours := opened(t, tr)
	if _, err := theirs.Write([]byte("hello")); err != nil {
		t.Fatal(err)
	}
	_, err := io.ReadFull(ours, make([]byte, 5))
	expect.ErrorIs(t, "read from a stream beyond the limit", err, nil)
	if _, err := first.Read(make([]byte, 1)); err == nil || errors.Is(err, net.ErrClosed) {
		t.Errorf("read from the oldest stream: got %v, want it closed by the other end", err)
	}
}

// connFrom is a connection with a chosen remote address.
type connFrom struct {
	net.Conn
	from string
}

func (c connFrom) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.from))
}
func (connFrom) Close() error { return nil }

func TestStreams_a_host_that_opens_too_many_loses_its_own_older_ones(t *testing.T) {
	var o openStreams
	from := func(address string) *stream { return newStream(connFrom{from: address}, &o) }
	broker := from("10.0.0.1:1")
	o.add(broker)
	for n := range 3 * maxStreams {
		s := from("10.0.0.2:1")
		excess := o.add(s)
		expect.RequireEqual(t, fmt.Sprintf("whether stream %d evicts another", n), excess != nil, n >= maxStreams-1)
		if excess == broker {
			t.Fatalf("stream %d evicts that of another host, want an older one of its own", n)
		}
		if excess == s {
			t.Fatalf("stream %d evicts itself, want an older one of its host", n)
		}
	}

	_ = broker.Close()
	if excess := o.add(from("10.0.0.3:1")); excess != nil {
		t.Errorf("stream that is evicted after another was closed: got one from %v, want none", excess.RemoteAddr())
	}
}
