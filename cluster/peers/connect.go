package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// connected is a connection whose hello was accepted.
type connected struct {
	raw       net.Conn // the TCP connection; closing it never waits, unlike TLS
	nc        net.Conn
	node      int32
	instance  uint64
	directory [16]byte
	address   string // the address that was dialed; "" for an incoming connection
}

// refusedError holds the response of a node that rejected a hello.
type refusedError struct {
	answer answer
}

func (e *refusedError) Error() string { return e.answer.Text }

// secureServer and secureClient do the TLS handshake if TLS is used. The caller sets the deadline.
func (p *Peers) secureServer(ctx context.Context, raw net.Conn) (net.Conn, error) {
	creds := p.creds.Load()
	if creds == nil {
		return raw, nil
	}
	nc := tls.Server(raw, creds.server)
	return nc, nc.HandshakeContext(ctx)
}

func (p *Peers) secureClient(ctx context.Context, raw net.Conn) (net.Conn, error) {
	creds := p.creds.Load()
	if creds == nil {
		return raw, nil
	}
	nc := tls.Client(raw, creds.client)
	return nc, nc.HandshakeContext(ctx)
}

// connect opens a connection for a service. Its errors wrap errNotSent. If the port is closed, connectionRefused is
// true for the error; if the hello was rejected, it wraps a *refusedError.
func (p *Peers) connect(ctx context.Context, address string, service service, to int32) (*connected, error) {
	if p.ctx.Err() != nil {
		return nil, errClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	made, err := p.tryConnect(ctx, address, service, to)
	switch refused := (*refusedError)(nil); {
	case err == nil:
		return made, nil
	case p.ctx.Err() != nil:
		return nil, errClosed
	case errors.As(err, &refused) && refused.answer.Status == oneself:
		return nil, errSelf
	default:
		return nil, fmt.Errorf("%w to %s: %w", errNotSent, address, err)
	}
}

func (p *Peers) tryConnect(ctx context.Context, address string, service service, to int32) (_ *connected, err error) {
	dialing, cancel := context.WithTimeout(ctx, dialTime)
	raw, err := p.cfg.Dial(dialing, "tcp", address)
	cancel()
	if err != nil {
		if to >= 0 && connectionRefused(err) {
			p.refusedAt(to, address)
		}
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = raw.Close()
		}
	}()
	_ = raw.SetDeadline(time.Now().Add(handshakeTime))
	interrupt := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer interrupt()
	nc, err := p.secureClient(ctx, raw)
	if err != nil {
		return nil, explain(err)
	}
	h := hello{Service: service, From: p.cfg.NodeID(), To: to, Instance: p.instance, Directory: p.cfg.Directory,
		ClusterID: p.cfg.ClusterID()}
	if _, err := nc.Write(h.append()); err != nil {
		return nil, explain(err)
	}
	a, err := readAnswer(nc)
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, explain(err)
	}
	if a.Status != accepted {
		if to >= 0 {
			p.goneFrom(to, address, a.Instance)
		}
		return nil, &refusedError{answer: a}
	}
	if to >= 0 && a.Node != to {
		return nil, fmt.Errorf("reached node %d instead of node %d", a.Node, to)
	}
	if a.Node >= 0 && p.cfg.Replaced(a.Node, a.Directory) {
		if to >= 0 {
			return nil, errReplacedNode(to)
		}
		a.Node = -1
	}
	if !interrupt() {
		return nil, ctx.Err()
	}
	_ = raw.SetDeadline(time.Time{})
	if a.Node >= 0 {
		p.recordInstance(a.Node, a.Instance)
		p.reached(a.Node, a.Instance, address)
	}
	return &connected{raw: raw, nc: nc, node: a.Node, instance: a.Instance, directory: a.Directory, address: address}, nil
}

// explain adds the likely cause to a handshake error.
func explain(err error) error {
	k, ok := kindOf(err)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("the peer closed the connection without responding; check that both brokers have the same "+
			"cluster key: %w",
			err)
	case ok && k == kindNoTLS:
		return fmt.Errorf("the peer does not use TLS; check that it has the cluster key: %w", err)
	case ok && k == kindRefused:
		return fmt.Errorf("%w; check that it has not expired, and that the cluster key and --internal-ca match: %w",
			errRefused,
			err)
	case ok && k == kindCertificate:
		return fmt.Errorf("invalid peer certificate: %s (%w)", certificateProblem(err), err)
	default:
		return err
	}
}
