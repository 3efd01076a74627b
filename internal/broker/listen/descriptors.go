package listen

import (
	"errors"
	"net"
	"syscall"
)

// scarceFileShare is the threshold for closing segment files to free descriptors for connections: that happens when
// only 1/scarceFileShare of the file descriptors are free.
const scarceFileShare = 8

// OnFewDescriptors sets a function that closes segment files. The listeners call it when few file descriptors are left.
func (reserved Reserved) OnFewDescriptors(releaseFiles func()) {
	for i := range reserved {
		reserved[i].releaseFiles = releaseFiles
	}
}

// descriptorFreeingListener calls releaseFiles when a new connection leaves few descriptors free.
type descriptorFreeingListener struct {
	net.Listener
	// scarce is the lowest descriptor number that triggers releaseFiles. The OS always assigns the lowest free number, so
	// a connection with a number this high means that few descriptors are free.
	scarce       int
	releaseFiles func()
}

// withDescriptorRelease wraps l in a listener that calls releaseFiles when file descriptors run low. releaseFiles may
// be nil.
func withDescriptorRelease(l net.Listener, releaseFiles func()) net.Listener {
	files, known := MaxOpenFiles()
	if !known || releaseFiles == nil {
		return l
	}
	return descriptorFreeingListener{Listener: l, scarce: files - files/scarceFileShare, releaseFiles: releaseFiles}
}

func (l descriptorFreeingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	noneLeft := errors.Is(err, syscall.EMFILE)
	fewLeft := err == nil && descriptorOf(c) >= l.scarce
	if noneLeft || fewLeft {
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
