package peers

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// kafkaListener is the net.Listener for Kafka connections from other nodes.
type kafkaListener struct {
	conns chan net.Conn
	done  chan struct{}
	once  sync.Once
	taken atomic.Bool // set once Peers.Listener was called; until then, nothing calls Accept
	addr  atomic.Pointer[addrBox]
}

type addrBox struct{ net.Addr }

// portAddr is the listener's placeholder address until Serve is called.
type portAddr struct{}

func (portAddr) Network() string { return "tcp" }
func (portAddr) String() string  { return "internal port" }

func newKafkaListener() *kafkaListener {
	return &kafkaListener{conns: make(chan net.Conn, maxWaitingKafka), done: make(chan struct{})}
}

// open reports whether connections are accepted.
func (l *kafkaListener) open() bool {
	select {
	case <-l.done:
		return false
	default:
		return l.taken.Load()
	}
}

// deliver passes a connection to Accept, or closes it if it isn't accepted in time.
func (l *kafkaListener) deliver(ctx context.Context, nc net.Conn) {
	t := time.NewTimer(handshakeTimeout)
	defer t.Stop()
	select {
	case l.conns <- nc:
		select {
		// If the listener is closed, drain the channel again: Close may have drained it before this connection was added.
		case <-l.done:
			l.drain()
		default:
		}
		return
	case <-l.done:
	case <-ctx.Done():
	case <-t.C:
	}
	_ = nc.Close()
}

func (l *kafkaListener) drain() {
	for {
		select {
		case nc := <-l.conns:
			_ = nc.Close()
		default:
			return
		}
	}
}

// Accept returns the next connection, or net.ErrClosed after Close.
func (l *kafkaListener) Accept() (net.Conn, error) {
	select {
	case <-l.done:
		return nil, net.ErrClosed
	default:
	}
	select {
	case nc := <-l.conns:
		return nc, nil
	case <-l.done:
		return nil, net.ErrClosed
	}
}

// Close makes the node refuse further connections. Accepted ones stay open.
func (l *kafkaListener) Close() error {
	l.once.Do(func() { close(l.done) })
	l.drain()
	return nil
}

func (l *kafkaListener) Addr() net.Addr {
	if box := l.addr.Load(); box != nil {
		return box.Addr
	}
	return portAddr{}
}
