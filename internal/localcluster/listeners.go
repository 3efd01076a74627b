package localcluster

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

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
	// accepted counts the connections of all starts, unless private is set.
	accepted atomic.Uint64

	mu             sync.Mutex
	boundAddresses map[listenerKey]string // each listener's host, with the port that it got at the first start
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
	host, _, _ := net.SplitHostPort(address)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	d.boundAddresses[key] = net.JoinHostPort(host, port)
	if d.gate != nil {
		l = gatedListener{l, d.gate}
	}
	return l, nil
}

func (d *clientListeners) open(address string) (net.Listener, error) {
	if d.private {
		return d.network.Listen(address)
	}
	ports, err := listenTCP(address)
	if err != nil {
		return nil, err
	}
	inside, err := d.network.Listen(ports[0].Addr().String())
	if err != nil {
		closeAll(ports)
		return nil, err
	}
	return mergeListeners(append(ports, inside), &d.accepted), nil
}

// listenTCP listens on an IP address, or on all addresses of a host name, such as 127.0.0.1 and ::1 for localhost.
func listenTCP(address string) ([]net.Listener, error) {
	host, _, _ := net.SplitHostPort(address)
	if _, err := netip.ParseAddr(host); err != nil && host != "" {
		return listen.All(context.Background(), address)
	}
	l, err := listen.TCP(context.Background(), address)
	if err != nil {
		return nil, err
	}
	return []net.Listener{l}, nil
}

func closeAll(listeners []net.Listener) {
	for _, l := range listeners {
		_ = l.Close()
	}
}

// mergedListeners merges the connections of several listeners. Its Addr method returns the address of the first.
type mergedListeners struct {
	net.Listener
	others  []net.Listener
	count   *atomic.Uint64
	results chan accepted
	closed  chan struct{}
	once    sync.Once
}

// accepted holds the result of one Accept call.
type accepted struct {
	nc  net.Conn
	err error
}

// mergeListeners merges listeners, and adds each connection to count.
func mergeListeners(all []net.Listener, count *atomic.Uint64) *mergedListeners {
	l := &mergedListeners{Listener: all[0], others: all[1:], count: count, results: make(chan accepted),
		closed: make(chan struct{})}
	for _, from := range all {
		go l.accept(from)
	}
	return l
}

func (l *mergedListeners) accept(from net.Listener) {
	for {
		nc, err := from.Accept()
		if err == nil {
			l.count.Add(1)
		}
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

func (l *mergedListeners) Accept() (net.Conn, error) {
	select {
	case a := <-l.results:
		return a.nc, a.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *mergedListeners) Close() error {
	l.once.Do(func() { close(l.closed) })
	err := l.Listener.Close()
	closeAll(l.others)
	return err
}
