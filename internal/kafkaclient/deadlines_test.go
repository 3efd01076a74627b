package kafkaclient

import (
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestRenewingConn_limits_stalls_and_not_transfers(t *testing.T) {
	const size, timeout = 100, 10 * time.Second
	for _, direction := range []struct {
		name        string
		setDeadline func(net.Conn, time.Time) error
		own, peers  func(net.Conn, []byte) (int, error)
	}{
		{"read", net.Conn.SetReadDeadline, func(c net.Conn, b []byte) (int, error) { return io.ReadFull(c, b) },
			net.Conn.Write},
		{"write", net.Conn.SetWriteDeadline, net.Conn.Write, net.Conn.Read},
	} {
		for _, test := range []struct {
			name      string
			moved     int // one byte per second
			interrupt func(net.Conn, time.Time) error
			want      error
			within    time.Duration
		}{
			{"slow", size, nil, nil, size * time.Second},
			{"dead after a while", 35, nil, os.ErrDeadlineExceeded, 35*time.Second + 2*timeout},
			{"dead", 0, nil, os.ErrDeadlineExceeded, timeout},
			{"canceled", size, direction.setDeadline, os.ErrDeadlineExceeded, 26 * time.Second},
			{"closing", size, net.Conn.SetDeadline, os.ErrDeadlineExceeded, 26 * time.Second},
		} {
			t.Run(direction.name+"/"+test.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					near, far := net.Pipe()
					conn, peerDone := newRenewingConn(near), make(chan struct{})
					go func() {
						defer close(peerDone)
						for range test.moved {
							time.Sleep(time.Second)
							_, _ = direction.peers(far, make([]byte, 1)) // it fails once the test has ended
						}
					}()
					if test.interrupt != nil {
						time.AfterFunc(25500*time.Millisecond, func() { _ = test.interrupt(conn, time.Now()) })
					}

					start := time.Now()
					expect.RequireNoError(t, "setting the deadline", direction.setDeadline(conn, start.Add(timeout)))
					n, err := direction.own(conn, make([]byte, size))
					expect.ErrorIs(t, "the transfer", err, test.want)
					if test.interrupt == nil {
						expect.Equal(t, "bytes", n, test.moved)
					}
					if took := time.Since(start); took > test.within {
						t.Errorf("it took %v, want at most %v", took, test.within)
					}
					_ = conn.Close()
					<-peerDone
				})
			})
		}
	}
}

func TestRenewingConn_awaits_a_response_while_later_requests_are_written(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		conn := newRenewingConn(near)
		go func() {
			for range 60 {
				time.Sleep(time.Second)
				_, _ = far.Read(make([]byte, 1))
			}
			_, _ = far.Write([]byte{1})
		}()
		go func() {
			for range 60 {
				_, _ = conn.Write([]byte{0}) // if it fails, so does the read
			}
		}()
		expect.RequireNoError(t, "setting the deadline", conn.SetReadDeadline(time.Now().Add(10*time.Second)))
		_, err := conn.Read(make([]byte, 1))
		expect.ErrorIs(t, "the read", err, nil)
	})
}

func TestRenewingConn_gives_up_on_a_frozen_peer_although_writes_succeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 20 * time.Second
		near, far := net.Pipe()
		conn := newRenewingConn(near)
		defer conn.Close()
		go func() { _, _ = io.Copy(io.Discard, far) }() // the socket's buffer
		for line := range 4 {
			defer time.AfterFunc(time.Duration(line+1)*15*time.Second, func() { _, _ = conn.Write([]byte{0}) }).Stop()
		}

		start := time.Now()
		expect.RequireNoError(t, "setting the deadline", conn.SetReadDeadline(start.Add(timeout)))
		_, err := conn.Read(make([]byte, 1))

		expect.ErrorIs(t, "the read", err, os.ErrDeadlineExceeded)
		expect.Equal(t, "the wait", time.Since(start), timeout)
	})
}
