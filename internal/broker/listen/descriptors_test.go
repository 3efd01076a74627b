package listen

import (
	"net"
	"syscall"
	"testing"
)

// numbered is a connection with a given file descriptor number.
type numbered struct {
	net.Conn
	number uintptr
}

func (c numbered) SyscallConn() (syscall.RawConn, error) { return rawNumber{number: c.number}, nil }

type rawNumber struct {
	syscall.RawConn
	number uintptr
}

func (r rawNumber) Control(f func(uintptr)) error { f(r.number); return nil }

type fakeListener struct {
	net.Listener
	conn net.Conn
	err  error
}

func (l fakeListener) Accept() (net.Conn, error) { return l.conn, l.err }

func TestDescriptors_segment_files_give_way_to_connections(t *testing.T) {
	for _, c := range []struct {
		name   string
		accept fakeListener
		gives  int
	}{
		{"many free", fakeListener{conn: numbered{number: 99}}, 0},
		{"few free", fakeListener{conn: numbered{number: 100}}, 1},
		{"none free", fakeListener{err: &net.OpError{Op: "accept", Err: syscall.EMFILE}}, 1},
		{"closed", fakeListener{err: net.ErrClosed}, 0},
		{"no descriptor", fakeListener{conn: struct{ net.Conn }{}}, 0},
	} {
		gives := 0
		l := descriptorFreeingListener{Listener: c.accept, scarce: 100, releaseFiles: func() { gives++ }}
		if conn, err := l.Accept(); conn != c.accept.conn || err != c.accept.err { //nolint:errorlint // the same value
			t.Errorf("%s: Accept returned %v, %v, want the listener's own %v, %v", c.name, conn, err, c.accept.conn,
				c.accept.err)
		}
		if gives != c.gives {
			t.Errorf("%s: segment files gave way %d times", c.name, gives)
		}
	}
}
