package broker

import (
	"errors"
	"net"
	"syscall"
)

// Segment files must release descriptors for connections when only 1/scarceFileShare of them are free.
const scarceFileShare = 8

// shareDescriptors makes segment files release descriptors for client connections.
func (b *state) shareDescriptors() {
	for i := range b.reserved { // empty after a reset, since the listeners stay open
		b.reserved[i].shared = func() {
			if s := b.current.Load(); s.manager != nil {
				s.manager.ReleaseDescriptors()
			}
		}
	}
}

// sharingListener calls releaseFiles when a new connection leaves few descriptors free.
type sharingListener struct {
	net.Listener
	scarce       int // descriptor number at which few are free; a new one always gets the lowest free number
	releaseFiles func()
}

// sharing returns l, which calls releaseFiles if descriptors run out. releaseFiles may be nil.
func sharing(l net.Listener, releaseFiles func()) net.Listener {
	files, known := maxOpenFiles()
	if !known || releaseFiles == nil {
		return l
	}
	return sharingListener{Listener: l, scarce: files - files/scarceFileShare, releaseFiles: releaseFiles}
}

func (l sharingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if errors.Is(err, syscall.EMFILE) || err == nil && descriptorOf(c) >= l.scarce {
		l.releaseFiles()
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
