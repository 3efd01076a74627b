package kbrokertest_test

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// apiVersions returns an ApiVersions request, version 0, of the given length without its size field. The client id
// fills it up.
func apiVersions(length int) []byte {
	const header = 10
	b := binary.BigEndian.AppendUint32(nil, uint32(length))
	b = append(b, 0, 18, 0, 0, 0, 0, 0, 1)
	b = binary.BigEndian.AppendUint16(b, uint16(length-header))
	return append(b, make([]byte, length-header)...)
}

// dial connects from a given address in 127.0.0.0/8.
func dial(t *testing.T, addr, from string) net.Conn {
	t.Helper()
	testkit.NeedLoopback(t, from)
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.DialContext(t.Context(), "tcp", addr)
	testkit.Check(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// answered reports whether a connection responds to a request within a timeout. If it does not, closed reports whether
// it was closed.
func answered(t *testing.T, c net.Conn, request []byte, within time.Duration) (answered, closed bool) {
	t.Helper()
	testkit.Check(t, c.SetDeadline(time.Now().Add(within)))
	if _, err := c.Write(request); err != nil {
		return false, true
	}
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		var timeout net.Error
		return false, !errors.As(err, &timeout) || !timeout.Timeout()
	}
	if _, err := io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(size[:]))); err != nil {
		t.Fatal(err)
	}
	return true, false
}

func TestCFGB_04_socket_request_max_bytes_closes_the_connection_of_a_larger_request(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("socket.request.max.bytes", "2000"))
	c := dial(t, k.b.Addr(), "127.0.0.1")
	if ok, _ := answered(t, c, apiVersions(2000), patience); !ok {
		t.Error("a request of the maximum size got no response, want one")
	}
	if _, closed := answered(t, c, apiVersions(2001), patience); !closed {
		t.Error("the connection stays open after a larger request, want it closed")
	}
}

func TestCFGB_18_connections_max_idle_ms_closes_an_idle_connection(t *testing.T) {
	k := newSettingsBroker(t, kbrokertest.Set("connections.max.idle.ms", "20"))
	c := dial(t, k.b.Addr(), "127.0.0.1")
	testkit.Check(t, c.SetDeadline(time.Now().Add(patience)))
	if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("reading from an idle connection: got error %v, want EOF", err)
	}
}

// Connections above the limit of their address are closed. Connections above the total limit wait.
func TestCFGB_18_connection_limits_apply_immediately(t *testing.T) {
	// A rate limit allows an initial burst of the size of its windows.
	k := newSettingsBroker(t, kbrokertest.Set("quota.window.num", "1"))
	k.metadata(t, "t") // connects the client
	const ask, soon = 100, 100 * time.Millisecond
	for i, c := range []struct{ key, value string }{
		{"max.connections.per.ip", "1"},
		{"max.connections.per.ip.overrides", "127.0.0.3:1"},
	} {
		from := "127.0.0." + string(rune('2'+i))
		first := dial(t, k.b.Addr(), from)
		if ok, _ := answered(t, first, apiVersions(ask), patience); !ok {
			t.Fatalf("%s: the first connection got no response, want one", c.key)
		}
		k.set(t, clusterDefault, c.key, c.value)
		if _, closed := answered(t, dial(t, k.b.Addr(), from), apiVersions(ask), patience); !closed {
			t.Errorf("%s: the second connection isn't closed", c.key)
		}
		if ok, _ := answered(t, first, apiVersions(ask), patience); !ok {
			t.Errorf("%s: the first connection got no response under the limit, want one", c.key)
		}
		k.unset(t, clusterDefault, c.key)
		if ok, _ := answered(t, dial(t, k.b.Addr(), from), apiVersions(ask), patience); !ok {
			t.Errorf("%s: a second connection got no response after the limit's removal, want one", c.key)
		}
	}
	k.set(t, thisBroker, "max.connections", "1")
	late := dial(t, k.b.Addr(), "127.0.0.1")
	if ok, closed := answered(t, late, apiVersions(ask), soon); ok || closed {
		t.Errorf("a connection beyond max.connections: got responded=%t, closed=%t, want it to wait", ok, closed)
	}
	k.unset(t, thisBroker, "max.connections")
	if ok, _ := answered(t, late, nil, patience); !ok {
		t.Error("the waiting connection got no response after the limit's removal, want one")
	}
	k.set(t, clusterDefault, "max.connection.creation.rate", "20")
	begin := time.Now()
	for range 40 {
		if ok, _ := answered(t, dial(t, k.b.Addr(), "127.0.0.1"), apiVersions(ask), patience); !ok {
			t.Fatal("a connection under max.connection.creation.rate got no response, want one")
		}
	}
	if took := time.Since(begin); took < 400*time.Millisecond {
		t.Errorf("40 connections at 20 per second took %v, want at least 400ms", took)
	}
}
