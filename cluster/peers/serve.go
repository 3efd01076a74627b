package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/base/errno"
	"github.com/kbroker/kbroker/internal/base/wake"
)

// handshake is an inbound connection whose hello isn't complete yet.
type handshake struct{ raw net.Conn }

// errServed is returned by Serve when it is called again.
var errServed = errors.New("Serve has already been called")

// Serve accepts connections from other nodes. When ctx is done, it closes everything, as Close does, and returns nil.
// If the listener fails, it returns that error. It closes the listener first, so that new connections are refused
// immediately.
func (p *Peers) Serve(ctx context.Context, l net.Listener) error {
	p.mu.Lock()
	if p.served || p.closed {
		p.mu.Unlock()
		_ = l.Close()
		return errServed
	}
	p.served = true
	p.mu.Unlock()
	p.kafka.addr.Store(&addrBox{l.Addr()})
	closing := context.AfterFunc(ctx, func() { _ = l.Close() })
	closed := context.AfterFunc(p.ctx, func() { _ = l.Close() })
	err := p.accept(l)
	closing()
	closed()
	_ = l.Close()
	over := ctx.Err() != nil || p.ctx.Err() != nil
	p.Close()
	if over {
		return nil
	}
	return fmt.Errorf("internal port: %w", err)
}

// accept accepts connections until the listener fails. If descriptors or memory run out, it backs off and continues.
func (p *Peers) accept(l net.Listener) error {
	pause := time.Duration(0)
	for {
		raw, err := l.Accept()
		if err != nil {
			if !temporary(err) {
				return err
			}
			if pause == 0 {
				p.log.Warn("cannot accept connections from other brokers", "error", err)
			}
			pause = min(max(2*pause, 5*time.Millisecond), time.Second)
			if !wake.Sleep(p.ctx, pause) {
				return err
			}
			continue
		}
		pause = 0
		h := &handshake{raw: raw}
		p.mu.Lock()
		if len(p.handshakes) >= maxHandshakes {
			oldest := p.handshakes[0]
			p.handshakes = slices.Delete(p.handshakes, 0, 1)
			p.mu.Unlock()
			_ = oldest.raw.Close()
			p.rejections.record(kindTooMany, oldest.raw.RemoteAddr(), nil)
			p.mu.Lock()
		}
		ok := p.backgroundLocked(func() { p.handleIncoming(h) })
		if ok {
			p.handshakes = append(p.handshakes, h)
		}
		p.mu.Unlock()
		if !ok {
			_ = raw.Close()
		}
	}
}

func temporary(err error) bool {
	return errno.Is(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.ECONNABORTED,
		syscall.EPROTO)
}

// handleIncoming does the handshake of an incoming connection, then serves or closes it.
func (p *Peers) handleIncoming(h *handshake) {
	serve := p.acceptHandshake(h)
	p.mu.Lock()
	if i := slices.Index(p.handshakes, h); i >= 0 {
		p.handshakes = slices.Delete(p.handshakes, i, i+1)
	}
	p.mu.Unlock()
	if serve == nil {
		_ = h.raw.Close()
		return
	}
	// Don't use Peers.background here, because Close must not wait for the handler.
	go serve()
}

// acceptHandshake does the handshake of an incoming connection. It returns the function that serves the connection, or
// nil if the connection was rejected or was only a probe.
func (p *Peers) acceptHandshake(h *handshake) (serve func()) {
	raw := h.raw
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	nc, err := p.secureServer(p.ctx, raw)
	if err != nil {
		p.logFailedHandshake(raw, err)
		return nil
	}
	hi, err := readHello(nc)
	if errors.Is(err, errVersion) {
		p.logFailedHandshake(raw, err)
		p.respond(nc, wrongVersion, fmt.Sprintf("this node uses version %d of the inter-broker protocol", version))
		return nil
	}
	if err != nil {
		p.logFailedHandshake(raw, err)
		return nil
	}
	st, k, text := p.checkHello(hi)
	if st == accepted && hi.From >= 0 && p.cfg.Replaced(hi.From, hi.Directory) {
		hi.From = -1
	}
	if st == accepted && hi.From >= 0 && !p.recordInstance(hi.From, hi.Instance) {
		st, k, text = tooMany, kindTooMany, "too many nodes"
	}
	if st != accepted {
		if k >= 0 {
			p.rejections.record(k, raw.RemoteAddr(), fmt.Errorf("node %d: %s", hi.From, text))
		}
		p.respond(nc, st, text)
		return nil
	}
	established := &establishedConn{raw: raw, nc: nc, node: hi.From, instance: hi.Instance, directory: hi.Directory}
	switch hi.Service {
	case raft, control:
		c := p.newConn(established, hi.Service, false)
		serve := func() { p.readRaft(c) }
		if hi.Service == control {
			serve = func() { p.readRequests(c) }
		}
		if err := p.register(c, nil); err != nil {
			p.respond(nc, tooMany, err.Error())
			return nil
		}
		if !p.respond(nc, accepted, "") {
			c.close(errors.New("cannot send the handshake response"), true)
			return nil
		}
		_ = raw.SetDeadline(time.Time{})
		p.background(c.writeLoop)
		p.kickLink(hi.From)
		return serve
	case kafka:
		if !p.respond(nc, accepted, "") {
			return nil
		}
		_ = raw.SetDeadline(time.Time{})
		return func() { p.kafka.deliver(p.ctx, nc) }
	default: // a probe only identifies the process, so it needs nothing after the hello response
		p.respond(nc, accepted, "")
		return nil
	}
}

// checkHello decides whether to accept a hello. The returned rejectionKind is -1 for a rejection that isn't logged.
func (p *Peers) checkHello(h hello) (status, rejectionKind, string) {
	own, cluster := p.cfg.NodeID(), p.cfg.ClusterID()
	switch {
	case h.Instance == p.instance:
		return sameProcess, -1, "the node connected to itself"
	case h.ClusterID != "" && cluster != "" && h.ClusterID != cluster:
		return wrongCluster, kindCluster, fmt.Sprintf("this node belongs to cluster %q, not %q", cluster,
			h.ClusterID)
	case h.To >= 0 && h.To != own && own < 0:
		return notReady, -1, "this node has no ID yet"
	case h.To >= 0 && h.To != own:
		return wrongNode, kindNode, fmt.Sprintf("this is node %d, not node %d", own, h.To)
	case h.From >= 0 && h.From == own:
		return duplicateNodeID, kindSameNode, fmt.Sprintf("this node also has ID %d", own)
	case (h.Service == raft || h.Service == kafka) && p.cfg.Replaced(h.From, h.Directory):
		return duplicateNodeID, kindSameNode, errReplacedNode(h.From).Error()
	case h.Service == kafka && !p.kafka.open():
		return notReady, -1, "this node does not accept Kafka connections yet"
	case (h.Service == raft || h.Service == control) && p.handler.Load() == nil:
		return notReady, -1, "this node is starting"
	case p.ctx.Err() != nil:
		return notReady, -1, "this node is stopping"
	default:
		return accepted, -1, ""
	}
}

// respond sends the response to a hello and reports whether it succeeded.
func (p *Peers) respond(nc net.Conn, st status, text string) bool {
	_, err := nc.Write(helloResponse{Status: st, Node: p.cfg.NodeID(), Instance: p.instance, Directory: p.cfg.Directory,
		Text: text}.append())
	return err == nil
}

// logFailedHandshake logs a connection that failed before its hello.
func (p *Peers) logFailedHandshake(raw net.Conn, err error) {
	if k, ok := kindOf(err); ok && p.ctx.Err() == nil {
		p.rejections.record(k, raw.RemoteAddr(), err)
	} else {
		p.log.Debug("connection closed during the handshake", "remote", raw.RemoteAddr(), "error", err)
	}
}
