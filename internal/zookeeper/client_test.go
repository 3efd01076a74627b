package zookeeper

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/kbroker/kbroker/cluster/meeting"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// The tests with a real ZooKeeper are in compat-tests/posted.

// firstView returns the result of a client's first attempt at a server that handles each connection with serve.
func firstView(t *testing.T, serve func(net.Conn)) meeting.View {
	t.Helper()
	server := testkit.Listen(t)
	go func() {
		for conn, err := server.Accept(); err == nil; conn, err = server.Accept() {
			serve(conn)
			_ = conn.Close()
		}
	}()

	c := New([]string{server.Addr().String()}, "")
	c.Publish(meeting.Registration{Name: "a"})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { c.Run(ctx) })
	return <-c.Views()
}

func TestRun_gives_up_on_a_server_of_another_protocol(t *testing.T) {
	view := firstView(t, func(conn net.Conn) {
		_, _ = io.WriteString(conn, "HTTP/1.1 400 Bad Request\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
	})
	expect.ErrorIs(t, "the attempt", view.Err, errNotZooKeeper)
	expect.Equal(t, "whether waiting is pointless", view.Absent, true)
}

// rejectWith opens a session, responds to the first request with an error code, and waits for the client to leave.
func rejectWith(code int32) func(net.Conn) {
	return func(conn net.Conn) {
		var request struct{ Length, ID int32 } // a connect request has the protocol version in place of the ID
		read := func() {
			_ = binary.Read(conn, binary.BigEndian, &request)
			_, _ = io.CopyN(io.Discard, conn, int64(request.Length)-4)
		}

		read()
		// The length, the protocol version, the timeout, the two halves of the session ID, and an empty password.
		_ = binary.Write(conn, binary.BigEndian, []int32{20, 0, 6000, 0, 1, 0})
		read()
		// The length, the request's ID, the two halves of the transaction ID, and the error.
		_ = binary.Write(conn, binary.BigEndian, []int32{16, request.ID, 0, 0, code})
		_, _ = io.Copy(io.Discard, conn)
	}
}

func TestRun_gives_up_on_a_server_that_rejects_it(t *testing.T) {
	for code, want := range map[int32]string{-124: "requires SASL", -125: "quota", -102: "not authenticated",
		-115: "authentication failed"} {
		view := firstView(t, rejectWith(code))
		expect.ErrorContains(t, "the attempt", view.Err, want)
		expect.Equal(t, "whether waiting is pointless after "+want, view.Absent, true)
	}
}

func TestRun_waits_for_a_server_that_is_overloaded(t *testing.T) {
	const throttled = -127
	view := firstView(t, rejectWith(throttled))
	expect.ErrorContains(t, "the attempt", view.Err, "-127")
	expect.Equal(t, "whether waiting is pointless", view.Absent, false)
}

// A published port does this while its container starts, and so does a server during an election.
func TestRun_waits_for_a_server_that_closes_connections(t *testing.T) {
	view := firstView(t, func(net.Conn) {})
	expect.ErrorContains(t, "the attempt", view.Err, "127.0.0.1:")
	expect.Equal(t, "whether waiting is pointless", view.Absent, false)
}

func TestRun_reports_a_server_that_never_responds(t *testing.T) {
	testkit.Slow(t)
	view := firstView(t, func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	expect.ErrorContains(t, "the attempt", view.Err, "127.0.0.1:")
	expect.Equal(t, "whether waiting is pointless", view.Absent, false)
}

func TestIsAbsent(t *testing.T) {
	refused := func(address string) error {
		return &net.OpError{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)), Err: errors.New("refused")}
	}
	expect.Equal(t, "an unknown name", isAbsent(&net.OpError{Err: &net.DNSError{IsNotFound: true}}), true)
	expect.Equal(t, "a closed port on loopback", isAbsent(refused("127.0.0.1:2181")), true)
	expect.Equal(t, "a closed port of another host", isAbsent(refused("192.0.2.1:2181")), false)
}
