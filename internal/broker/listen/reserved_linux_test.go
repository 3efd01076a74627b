package listen

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// While a broker waits for its cluster, no other program can take its port, although it rejects clients until it is
// ready.
func TestReserve_no_other_program_gets_the_port(t *testing.T) {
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
	address := testkit.FreeAddr(t)
	reserved := testkit.Must(reserve(t.Context(), []listenerSpec{{"PLAINTEXT", []string{address}, "listen"}}))
	testkit.Check(t, reserved.Keep())
	if l, err := net.Listen("tcp", address); err == nil {
		l.Close()
		t.Error("another program can listen on the address")
	}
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
