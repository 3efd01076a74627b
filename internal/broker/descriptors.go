package broker

import (
	"errors"
	"net"
	"syscall"
)

// scarceFileShare says when connections need descriptors that segment files have: when only 1/scarceFileShare are free.
const scarceFileShare = 8

// shareDescriptors makes segment files give way to clients' connections.
func (b *state) shareDescriptors() {
	for i := range b.reserved { // none at a reset, after which the listeners go on
		b.reserved[i].shared = func() {
			if s := b.current.Load(); s.manager != nil {
				s.manager.GiveWay()
			}
		}
	}
}

// sharingListener calls giveWay when a new connection leaves few descriptors free.
type sharingListener struct {
	net.Listener
	scarce  int // the number of a descriptor from which on few are free: a new one has the lowest free number
	giveWay func()
}

// sharing returns l, which calls giveWay if descriptors run out. giveWay may be nil.
func sharing(l net.Listener, giveWay func()) net.Listener {
	files, known := maxOpenFiles()
	if !known || giveWay == nil {
		return l
	}
	return sharingListener{Listener: l, scarce: files - files/scarceFileShare, giveWay: giveWay}
}

func (l sharingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if errors.Is(err, syscall.EMFILE) || err == nil && descriptorOf(c) >= l.scarce {
		l.giveWay()
	}
	return c, err
}

// descriptorOf returns the number of a connection's descriptor, or -1 if it has none.
func descriptorOf(c net.Conn) int {
	s, ok := c.(syscall.Conn)
	if !ok {
		return -1
	}
	number := -1
	if raw, err := s.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { number = int(fd) }) // it fails only if the connection is closed
	}
	return number
}
