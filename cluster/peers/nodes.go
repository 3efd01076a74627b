package peers

import (
	"context"
	"errors"
	"time"

	"github.com/kbroker/kbroker/internal/base/wake"
)

// node is the known state of another node's process.
type node struct {
	instance   uint64
	exited     bool   // the exit of this instance was already reported
	reachedAt  string // address at which it last responded
	conns      map[*conn]struct{}
	probing    bool // a probe is running
	probeAgain bool // another connection closed during the probe, so probe again
}

// connectionsOf returns the number of open connections of a process instance.
func (n *node) connectionsOf(instance uint64) int {
	alive := 0
	for c := range n.conns {
		if c.instance == instance {
			alive++
		}
	}
	return alive
}

// nodeLocked returns a node's entry and creates it if necessary. It returns nil if there are too many nodes. p.mu is
// held.
func (p *Peers) nodeLocked(id int32) *node {
	if n := p.nodes[id]; n != nil {
		return n
	}
	if len(p.nodes) >= maxNodes {
		for other, n := range p.nodes {
			if len(n.conns) == 0 && !n.probing {
				delete(p.nodes, other)
				break
			}
		}
		if len(p.nodes) >= maxNodes {
			return nil
		}
	}
	n := &node{conns: map[*conn]struct{}{}}
	p.nodes[id] = n
	return n
}

// recordInstance records that a node's process is alive. It returns false if there are too many nodes.
//
// If the process is new, the node's previous process has presumably exited. recordInstance waits up to replacedWait for
// the old connections to close, and reports the exit before any message from the new process is accepted. If the old
// connections stay open, two processes have the same node ID. That is logged, and both stay connected.
func (p *Peers) recordInstance(id int32, instance uint64) bool {
	for waited := time.Duration(0); ; waited += time.Millisecond {
		p.mu.Lock()
		n := p.nodeLocked(id)
		if n == nil {
			p.mu.Unlock()
			return false
		}
		old := n.instance
		if old == 0 || old == instance {
			n.instance, n.exited = instance, false
			p.mu.Unlock()
			return true
		}
		if left := n.connectionsOf(old); left > 0 && waited < replacedWait {
			p.mu.Unlock()
			if !wake.Sleep(p.ctx, time.Millisecond) {
				return true
			}
			continue
		} else if left > 0 {
			p.mu.Unlock()
			p.rejections.record(kindSameNode, nil, errTwoProcesses(id))
			p.mu.Lock()
			n.instance, n.exited = instance, false
			p.mu.Unlock()
			return true
		}
		report := !n.exited
		n.instance, n.exited, n.reachedAt = instance, false, ""
		p.mu.Unlock()
		if report {
			p.reportLost(Exit{Node: id, Instance: old, Replaced: true}, "another process now has its node ID")
		}
		return true
	}
}

// recordAddress records the address at which a node responded.
func (p *Peers) recordAddress(id int32, instance uint64, address string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.nodes[id]; n != nil && n.instance == instance {
		n.reachedAt = address
	}
}

// onConnectionRefused records that a node's address refuses connections.
func (p *Peers) onConnectionRefused(id int32, address string) {
	p.maybeReportExit(id, address, 0, "connection refused")
}

// onOtherProcess records that another process responded at a node's address.
func (p *Peers) onOtherProcess(id int32, address string, instance uint64) {
	p.maybeReportExit(id, address, instance, "another process now listens on its address")
}

// maybeReportExit reports a node's exit because its address refuses connections or now belongs to another process. It
// does so only if the node last responded at that address and has no connections left.
func (p *Peers) maybeReportExit(id int32, address string, instance uint64, reason string) {
	p.mu.Lock()
	n := p.nodes[id]
	lost := !p.closed && n != nil && n.instance != 0 && n.instance != instance && !n.exited && n.reachedAt == address &&
		n.connectionsOf(n.instance) == 0
	exit := Exit{Node: id, Replaced: instance != 0}
	if lost {
		n.exited, exit.Instance = true, n.instance
	}
	p.mu.Unlock()
	if lost {
		p.reportLost(exit, reason)
	}
}

func (p *Peers) reportLost(exit Exit, reason string) {
	p.log.Info("another broker process has exited", "node", exit.Node, "reason", reason)
	if h := p.handler.Load(); h != nil && p.ctx.Err() == nil {
		(*h).Lost(exit)
	}
}

// onConnectionLost is called when a node's connection has closed and this side did not close it. It checks whether the
// process has exited.
func (p *Peers) onConnectionLost(id int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.nodes[id]
	if n == nil || n.exited || n.reachedAt == "" {
		return
	}
	if n.probing {
		n.probeAgain = true
		return
	}
	n.probing = p.backgroundLocked(func() { p.probe(id, n) })
}

// probe checks whether a node is still running at its last address. The result is handled by onConnectionRefused,
// onOtherProcess or recordInstance.
func (p *Peers) probe(id int32, n *node) {
	for {
		p.mu.Lock()
		n.probeAgain = false
		address, done := n.reachedAt, n.exited
		p.mu.Unlock()
		for _, wait := range probeDelays() {
			if done {
				break
			}
			if wait > 0 && !wake.Sleep(p.ctx, wait) {
				break
			}
			established, err := p.connect(p.ctx, address, probe, id)
			if err == nil {
				_ = established.raw.Close()
			}
			done = !inconclusive(err)
		}
		p.mu.Lock()
		if !n.probeAgain || n.exited || p.closed {
			n.probing = false
			p.mu.Unlock()
			return
		}
		p.mu.Unlock()
	}
}

// inconclusive reports whether a probe failed in a way that is typical of an exiting process: the port accepted the
// connection, and no response followed.
func inconclusive(err error) bool {
	var rejected *rejectedError
	switch {
	case err == nil, errors.As(err, &rejected), connectionRefused(err), errors.Is(err, errClosed), errors.Is(err, errSelf),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return false
	default:
		return connectionReset(err) || isEOF(err)
	}
}
