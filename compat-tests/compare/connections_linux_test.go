package compare

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// On loopback, the buffers of a connection would hold whole responses, and a broker would wait for no consumer.
	// These sizes are those of a congested network. sendBufferBytes is Kafka's default.
	segmentBytes, receiveBufferBytes, sendBufferBytes = 1400, 32 << 10, 100 << 10

	// bytesBeforePause is more than any response without records has.
	bytesBeforePause = 32 << 10
)

// smallBuffers opens the connections of consumers that aren't quick.
var smallBuffers = &net.Dialer{Control: func(_, _ string, raw syscall.RawConn) (err error) {
	controlErr := raw.Control(func(fd uintptr) {
		err = errors.Join(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, segmentBytes),
			unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVBUF, receiveBufferBytes))
	})
	return errors.Join(controlErr, err)
}}

// secure adds TLS to a connection, if the brokers use it.
func (b brokers) secure(c net.Conn) net.Conn {
	if b.tls == nil {
		return c
	}
	return tls.Client(c, b.tls)
}

// closedByBroker reports whether the error of a read or write means that the broker has closed the connection.
func closedByBroker(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET) ||
		errors.Is(err, syscall.EPIPE)
}

// countingConn counts the bytes that a broker sends, and whether it closes the connection.
type countingConn struct {
	net.Conn
	counts *counts
	closed atomic.Bool
}

func (c *countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.counts.sentBytes.Add(int64(n))
	c.countClosure(err)
	return n, err
}

func (c *countingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.countClosure(err)
	return n, err
}

func (c *countingConn) countClosure(err error) {
	if closedByBroker(err) && !c.closed.Swap(true) {
		c.counts.closed.Add(1)
	}
}

// pause stops the reads of some consumers. Their heartbeats continue, like those of an application that is busy with a
// record.
type pause struct {
	stopped chan struct{} // has room for one token from each consumer
	over    chan struct{}
}

func newPause(consumers int) *pause {
	return &pause{stopped: make(chan struct{}, consumers), over: make(chan struct{})}
}

// forConsumer returns a function for all connections of one consumer, which waits until the pause is over.
func (p *pause) forConsumer() func() {
	report := sync.OnceFunc(func() { p.stopped <- struct{}{} })
	return func() {
		report()
		<-p.over
	}
}

// awaitConsumers waits until all consumers have stopped, but no longer than limit.
func (p *pause) awaitConsumers(limit time.Duration) {
	timeout := time.After(limit)
	for range cap(p.stopped) {
		select {
		case <-p.stopped:
		case <-timeout:
			return
		}
	}
}

func (p *pause) end() { close(p.over) }

// pausingConn stops reading in its first response with records.
type pausingConn struct {
	net.Conn
	pause func()
	read  int
}

func (c *pausingConn) Read(p []byte) (int, error) {
	if c.read > bytesBeforePause {
		c.pause()
	}
	n, err := c.Conn.Read(p)
	c.read += n
	return n, err
}
