package errno

import (
	"net"
	"os"
	"syscall"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestIs_recognizes_the_errors_of_this_system(t *testing.T) {
	want := func(what string, err error, code syscall.Errno) {
		t.Helper()
		if !Is(err, syscall.ENOMEM, code) || Is(err, syscall.ENOMEM) {
			t.Errorf("%s: %v, want %v", what, err, code)
		}
	}
	l := testkit.Listen(t)
	_, err := new(net.ListenConfig).Listen(t.Context(), "tcp", l.Addr().String())
	want("a port that is taken", err, syscall.EADDRINUSE)

	client := testkit.Dial(t, l.Addr().String())
	server := testkit.Must(l.Accept()).(*net.TCPConn)
	testkit.Check(t, server.SetLinger(0))
	testkit.Check(t, server.Close())
	_, err = client.Read(make([]byte, 1))
	want("a connection that was reset", err, syscall.ECONNRESET)

	r, w, err := os.Pipe()
	testkit.Check(t, err)
	defer w.Close()
	testkit.Check(t, r.Close())
	_, err = w.WriteString("x")
	want("a pipe without a reader", err, syscall.EPIPE)
}
