package gossip

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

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
	for what, ends := range map[string][2]net.Conn{"of who came": {theirs, ours}, "of whom was asked": {ours, theirs}} {
		go func() { _, _ = ends[0].Write(make([]byte, 2*maxStreamBytes)) }()
		if n, err := io.Copy(io.Discard, ends[1]); n != maxStreamBytes || err == nil {
			t.Errorf("%s: %d bytes, %v", what, n, err)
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
	if _, err := io.ReadFull(ours, make([]byte, 5)); err != nil {
		t.Errorf("one more isn't heard: %v", err)
	}
	if _, err := first.Read(make([]byte, 1)); err == nil || errors.Is(err, net.ErrClosed) {
		t.Errorf("the oldest isn't closed: %v", err)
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
		if excess := o.add(s); (excess != nil) != (n >= maxStreams-1) || excess == broker || excess == s {
			t.Fatalf("for number %d goes %v", n, excess)
		}
	}
	_ = broker.Close()
	if excess := o.add(from("10.0.0.3:1")); excess != nil {
		t.Error("one goes though another one had ended")
	}
}
