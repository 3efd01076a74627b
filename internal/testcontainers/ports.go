package testcontainers

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/broker/listen"
)

// acceptBackoff is the wait after a failed accept, which usually means that file descriptors have run out.
const acceptBackoff = 50 * time.Millisecond

// publisher has a running container's published ports. They are known before the broker starts, because its start
// script names them, so each forwards its connections to a listener of the broker, as Docker's proxy does.
type publisher struct {
	// ctx ends when the container stops.
	ctx context.Context
	// bound has the listeners on localhost, by the container's port.
	bound map[string][]net.Listener
	// target returns the broker's address for a port of the container, or "". It waits until the broker runs.
	target func(ctx context.Context, port string) string

	mu sync.Mutex
	// resumed is closed at the end of a pause. It is nil unless the container is paused.
	resumed chan struct{}
}

// publish opens the host's ports, given by the container's port. They are closed by close.
func publish(ctx context.Context, ports map[string]string, target func(context.Context, string) string,
) (*publisher, error) {
	p := &publisher{ctx: ctx, target: target, bound: map[string][]net.Listener{}}
	for port, hostPort := range ports {
		listeners, err := listen.All(ctx, net.JoinHostPort("localhost", cmp.Or(hostPort, "0")))
		if err != nil {
			p.close()
			return nil, listen.Error("port "+port, "localhost:"+hostPort, err, "publish another port")
		}
		p.bound[port] = listeners
		for _, l := range listeners {
			go p.accept(l, port)
		}
	}
	return p, nil
}

func (p *publisher) close() {
	for _, listeners := range p.bound {
		for _, l := range listeners {
			l.Close()
		}
	}
}

// hostPorts returns the host's ports, by the container's port.
func (p *publisher) hostPorts() map[string]string {
	ports := map[string]string{}
	for port, listeners := range p.bound {
		ports[port] = strconv.Itoa(listeners[0].Addr().(*net.TCPAddr).Port)
	}
	return ports
}

func (p *publisher) accept(l net.Listener, port string) {
	for {
		client, err := l.Accept()
		switch {
		case err == nil:
			go p.relay(client, port)
		case errors.Is(err, net.ErrClosed) || !wake.Sleep(p.ctx, acceptBackoff):
			return
		}
	}
}

// relay connects a client to the broker. If nothing listens on the container's port, it closes the connection.
func (p *publisher) relay(client net.Conn, port string) {
	defer client.Close()
	target := p.target(p.ctx, port)
	if target == "" {
		return
	}
	server, err := new(net.Dialer).DialContext(p.ctx, "tcp", target)
	if err != nil {
		return
	}
	defer server.Close()
	defer context.AfterFunc(p.ctx, func() { client.Close() })()

	// An error ends the connection, as it would without the relay.
	go func() {
		_, _ = io.Copy(pausable{server, p}, client)
		_ = server.(*net.TCPConn).CloseWrite()
	}()
	_, _ = io.Copy(pausable{client, p}, server)
}

// pause holds back all data until resume is called.
func (p *publisher) pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resumed = make(chan struct{})
}

func (p *publisher) resume() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resumed != nil {
		close(p.resumed)
		p.resumed = nil
	}
}

// pausable is a writer that blocks while a container is paused.
type pausable struct {
	w io.Writer
	p *publisher
}

func (w pausable) Write(data []byte) (int, error) {
	w.p.mu.Lock()
	resumed := w.p.resumed
	w.p.mu.Unlock()
	if resumed != nil {
		select {
		case <-resumed:
		case <-w.p.ctx.Done():
			return 0, net.ErrClosed
		}
	}
	return w.w.Write(data)
}
