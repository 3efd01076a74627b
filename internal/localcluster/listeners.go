package localcluster

import (
	"context"
	"net"
	"sync"

	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/testutil/memnet"
)

// clientListeners opens a broker's listeners for clients, at the same addresses on each start. In-process clients can
// connect to each listener through the in-memory network (the network field). Unless private is set, a TCP port with
// the same address is opened for all other clients.
type clientListeners struct {
	network *memnet.Network
	private bool
	gate    *gate // if nil, connections reach the broker directly

	mu             sync.Mutex
	boundAddresses map[listenerKey]string // the address that each listener got at the first start
}

// listenerKey is a listener's name and configured address.
type listenerKey struct{ listener, address string }

// listen opens a listener for a broker that is starting.
func (d *clientListeners) listen(name, address string) (net.Listener, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	key := listenerKey{name, address}
	if before, again := d.boundAddresses[key]; again {
		address = before
	}
	l, err := d.open(address)
	if err != nil {
		return nil, err
	}
	if d.boundAddresses == nil {
		d.boundAddresses = map[listenerKey]string{}
	}
	d.boundAddresses[key] = l.Addr().String()
	if d.gate != nil {
		l = gatedListener{l, d.gate}
	}
	return l, nil
}

func (d *clientListeners) open(address string) (net.Listener, error) {
	if d.private {
		return d.network.Listen(address)
	}
	port, err := listen.TCP(context.Background(), address)
	if err != nil {
		return nil, err
	}
	inside, err := d.network.Listen(port.Addr().String())
	if err != nil {
		_ = port.Close()
		return nil, err
	}
	return newTwoListeners(port, inside), nil
}

// twoListeners merges the connections of two listeners. Its Addr method returns the address of the first listener.
type twoListeners struct {
	net.Listener
	other   net.Listener
	results chan accepted
	closed  chan struct{}
	once    sync.Once
}

// accepted holds the result of one Accept call.
type accepted struct {
	nc  net.Conn
	err error
}

func newTwoListeners(a, b net.Listener) *twoListeners {
	l := &twoListeners{Listener: a, other: b, results: make(chan accepted), closed: make(chan struct{})}
	go l.accept(a)
	go l.accept(b)
	return l
}

func (l *twoListeners) accept(from net.Listener) {
	for {
		nc, err := from.Accept()
		select {
		case l.results <- accepted{nc, err}:
		case <-l.closed:
			if nc != nil {
				resetConn(nc)
			}
			return
		}
	}
}

func (l *twoListeners) Accept() (net.Conn, error) {
	select {
	case a := <-l.results:
		return a.nc, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *twoListeners) Close() error {
	l.once.Do(func() { close(l.closed) })
	err := l.Listener.Close()
	_ = l.other.Close()
	return err
}
