package listen

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func requireSocketFilters(t *testing.T) {
	s := testkit.Must(bind(netip.MustParseAddr("127.0.0.1"), 0))
	defer s.close()
	if err := attachFilter(s.fd, 0); err != nil {
		t.Skipf("this user can't attach a filter to a TCP socket: %v", err)
	}
}

func reserveAddress(t *testing.T, address string) Reserved {
	return testkit.Must(reserve(t.Context(), []listenerSpec{{"PLAINTEXT", []string{address}, "listen"}}))
}

func noFilter(int, uint32) error { return syscall.EPERM }

// A script that waits for the port must not get a connection that the broker won't serve.
func TestReserve_no_connection_succeeds_before_the_port_is_open(t *testing.T) {
	const starts = 5000
	for name, keep := range map[string]func(Reserved) error{
		"as this user":     Reserved.Keep,
		"without a filter": func(r Reserved) error { return keepAddress(r[0].socket.fd, noFilter, detachFilter) },
	} {
		t.Run(name, func(t *testing.T) {
			address := testkit.FreeAddr(t)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			established := make(chan int, 1)
			go func() { established <- countEstablished(ctx, address) }()

			for range starts {
				reserved := reserveAddress(t, address)
				testkit.Check(t, keep(reserved))
				reserved.Release()
			}
			stop()
			expect.Equal(t, "connections that were established", <-established, 0)
		})
	}
}

// countEstablished connects in a tight loop until ctx ends, and counts the connections that succeed or are reset.
func countEstablished(ctx context.Context, address string) (n int) {
	dialer := net.Dialer{Timeout: time.Millisecond} // don't wait for the retransmission of a SYN that the filter drops
	for ctx.Err() == nil {
		c, err := dialer.Dial("tcp", address)
		if err == nil {
			c.Close()
		}
		if err == nil || errors.Is(err, syscall.ECONNRESET) {
			n++
		}
	}
	return n
}

// While a broker waits for its cluster, no other program can take its port, although it rejects clients until it is
// ready.
func TestReserve_no_other_program_gets_the_port(t *testing.T) {
	requireSocketFilters(t)
	free := testkit.FreeAddr(t)
	_, port, _ := net.SplitHostPort(free)
	for _, host := range []string{"127.0.0.1", "localhost", ""} {
		t.Run(host, func(t *testing.T) {
			reserved, err := reserve(t.Context(),
				[]listenerSpec{{"PLAINTEXT", []string{net.JoinHostPort(host, port)}, "listen"}})
			testkit.Check(t, err)
			testkit.Check(t, reserved.Keep())
			for _, other := range []string{"127.0.0.1:" + port, ":" + port} {
				if l, err := net.Listen("tcp", other); !errors.Is(err, syscall.EADDRINUSE) {
					t.Errorf("another program listens on %s: %v", other, err)
					if err == nil {
						l.Close()
					}
				}
			}
			if _, err := net.Dial("tcp", "127.0.0.1:"+port); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a client isn't refused: %v", err)
			}
			listeners, err := reserved.Open()
			testkit.Check(t, err)
			client, err := net.Dial("tcp", "127.0.0.1:"+port)
			testkit.Check(t, err)
			for _, l := range listeners { // the broker closes first, so that the connection lingers at its port
				if c, ok := l.Net.Addr().(*net.TCPAddr); ok && (c.IP.To4() != nil || host == "") {
					if served, err := l.Net.Accept(); err == nil {
						served.Close()
					}
				}
				l.Net.Close()
			}
			client.Close()
		})
	}
}

func TestReserve_a_kept_port_carries_requests_once_it_is_open(t *testing.T) {
	t.Run("without a filter", func(t *testing.T) {
		address := testkit.FreeAddr(t)
		reserved := reserveAddress(t, address)
		testkit.Check(t, keepAddress(reserved[0].socket.fd, noFilter, detachFilter))
		sendThrough(t, reserved, address)
	})
	t.Run("with a filter that can't be removed, as in qemu-user", func(t *testing.T) {
		requireSocketFilters(t)
		address := testkit.FreeAddr(t)
		reserved := reserveAddress(t, address)
		testkit.Check(t, keepAddress(reserved[0].socket.fd, attachFilter, func(int) error { return syscall.ENOPROTOOPT }))
		_, err := net.Listen("tcp", address)
		expect.ErrorIs(t, "another program's listen", err, syscall.EADDRINUSE)
		sendThrough(t, reserved, address)
	})
}

// sendThrough opens a reserved port, and sends a request through it.
func sendThrough(t *testing.T, reserved Reserved, address string) {
	listener := testkit.Must(reserved.Open())[0].Net
	defer listener.Close()
	client := testkit.Must(net.DialTimeout("tcp", address, time.Minute))
	defer client.Close()
	served := testkit.Must(listener.Accept())
	defer served.Close()
	testkit.Check(t, served.SetDeadline(time.Now().Add(time.Minute)))
	request := make([]byte, 10_000)
	testkit.Must(client.Write(request))
	testkit.Must(io.ReadFull(served, request))
}
