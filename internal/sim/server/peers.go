package server

import (
	"github.com/kbroker/kbroker/internal/sim/clients"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/internal/sim/process"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// peerTimeout is the timeout of inter-broker requests.
const peerTimeout = 3 * events.Second

// Peers sends a broker's requests to others, over one connection to each, as package interbroker does.
type Peers struct {
	w     *clients.World
	p     *process.Process
	dial  func(node int32) *clients.Conn
	conns map[int32]*clients.Conn
}

// NewPeers creates Peers without connections. dial returns nil if the other broker is down.
func NewPeers(w *clients.World, p *process.Process, dial func(node int32) *clients.Conn) *Peers {
	return &Peers{w: w, p: p, dial: dial, conns: map[int32]*clients.Conn{}}
}

// Request implements interbroker.Requester.
func (p *Peers) Request(node int32, r kmsg.Request, done func(kmsg.Response, error)) {
	if p.p.Dead {
		return
	}
	if p.conns[node] == nil {
		p.conns[node] = p.dial(node)
	}
	cn := p.conns[node]
	if cn == nil {
		p.p.Later(p.w.Delay(), "refused", func() { done(nil, clients.ErrDisconnected) })
		return
	}
	cn.Request(r, peerTimeout, func(resp kmsg.Response, err error) {
		if err != nil && p.conns[node] == cn {
			delete(p.conns, node)
		}
		done(resp, err)
	})
}
