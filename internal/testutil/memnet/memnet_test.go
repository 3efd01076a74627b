package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"
)

// connected returns the two ends of a connection, and the listener.
func connected(t *testing.T) (l *Listener, dialer, accepted net.Conn) {
	t.Helper()
	var n Network
	l, err := n.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if dialer, err = n.DialContext(t.Context(), "tcp", l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	if accepted, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	return l, dialer, accepted
}

func TestConn_conforms_to_net_Conn(t *testing.T) {
	nettest.TestConn(t, func() (c1, c2 net.Conn, stop func(), err error) {
		l, c1, c2 := connected(t)
		return c1, c2, func() { _, _, _ = l.Close(), c1.Close(), c2.Close() }, nil
	})
}

func TestConn_ends(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(net.Conn)
		read error // what the other side reads after the end
	}{
		"closed: what was written is read first": {func(c net.Conn) { _ = c.Close() }, io.EOF},
		"reset: what was written is dropped": {func(c net.Conn) {
			_ = c.(*conn).SetLinger(0)
			_ = c.Close()
		}, syscall.ECONNRESET},
	} {
		t.Run(name, func(t *testing.T) {
			_, a, b := connected(t)
			if _, err := a.Write([]byte("last")); err != nil {
				t.Fatal(err)
			}
			c.end(a)
			got, err := io.ReadAll(b)
			if whole := errors.Is(c.read, io.EOF); whole != (string(got) == "last") || !whole && !errors.Is(err, c.read) {
				t.Errorf("read %q, %v", got, err)
			}
			if _, err := b.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) && !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("written: %v", err)
			}
			if _, err := a.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
				t.Errorf("reading from the closed end: %v", err)
			}
		})
	}
}

// A writer waits while the other side doesn't read, and time moves meanwhile.
func TestConn_a_writer_waits_for_its_reader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := connected(t)
		_ = a.SetWriteDeadline(time.Now().Add(time.Hour))
		if n, err := a.Write(make([]byte, maxUnread+1)); n != maxUnread || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%d bytes written: %v", n, err)
		}
		_ = a.SetWriteDeadline(time.Time{})
		go func() { _, _ = a.Write(make([]byte, 3*maxUnread)) }()
		if _, err := io.ReadFull(b, make([]byte, 4*maxUnread)); err != nil {
			t.Error(err)
		}
	})
}

func TestNetwork_addresses(t *testing.T) {
	var n Network
	refused := func(address string) {
		t.Helper()
		if _, err := n.DialContext(t.Context(), "tcp", address); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dialing %s: %v", address, err)
		}
	}
	refused("127.0.0.1:1")
	l, err := n.Listen("127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Listen("127.0.0.1:1"); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("listening twice: %v", err)
	}
	if next, err := n.Listen("127.0.0.1:0"); err != nil || next.Addr().String() != "127.0.0.1:2" {
		t.Errorf("the next free address: %v, %v", next, err)
	}
	waiting, err := n.DialContext(t.Context(), "tcp", "127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	for range maxWaiting - 1 {
		if _, err := n.DialContext(t.Context(), "tcp", "127.0.0.1:1"); err != nil {
			t.Fatal(err)
		}
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := n.DialContext(ended, "tcp", "127.0.0.1:1"); !errors.Is(err, context.Canceled) {
		t.Errorf("dialing where too many wait: %v", err)
	}
	_ = l.Close()
	if _, err := waiting.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a connection that nobody accepted: %v", err)
	}
	if _, err := l.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("accepting after the end: %v", err)
	}
	refused("127.0.0.1:1")
}
