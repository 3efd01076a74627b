package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/kbroker/kbroker/internal/base/tlsconn"
)

// establishedConn is a connection whose hello (the first message; see the package documentation) was accepted.
type establishedConn struct {
	raw       net.Conn // the TCP connection; unlike the TLS connection, closing it never blocks
	nc        net.Conn
	node      int32
	instance  uint64
	directory [16]byte
	address   string // the address that was dialed; "" for an incoming connection
}

// rejectedError holds the response of a node that rejected a hello.
type rejectedError struct {
	response helloResponse
}

func (e *rejectedError) Error() string { return e.response.Text }

// secureServer and secureClient do the TLS handshake if TLS is used. The caller sets the deadline.
func (p *Peers) secureServer(ctx context.Context, raw net.Conn) (net.Conn, error) {
	creds := p.creds.Load()
	if creds == nil {
		return raw, nil
	}
	nc := tlsconn.Server(raw, creds.server)
	return nc, nc.HandshakeContext(ctx)
}

func (p *Peers) secureClient(ctx context.Context, raw net.Conn) (net.Conn, error) {
	creds := p.creds.Load()
	if creds == nil {
		return raw, nil
	}
	nc := tlsconn.Client(raw, creds.client)
	return nc, nc.HandshakeContext(ctx)
}

// connect opens a connection for a service. Its errors wrap errNotSent. If the port is closed, connectionRefused
// returns true for the error. If the hello was rejected, the error wraps a *rejectedError.
func (p *Peers) connect(ctx context.Context, address string, service service, to int32) (*establishedConn, error) {
	if p.ctx.Err() != nil {
		return nil, errClosed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	established, err := p.tryConnect(ctx, address, service, to)
	switch rejected := (*rejectedError)(nil); {
	case err == nil:
		return established, nil
	case p.ctx.Err() != nil:
		return nil, errClosed
	case errors.As(err, &rejected) && rejected.response.Status == sameProcess:
		return nil, errSelf
	default:
		return nil, fmt.Errorf("%w to %s: %w", errNotSent, address, err)
	}
}

func (p *Peers) tryConnect(ctx context.Context, address string, service service, to int32) (_ *establishedConn,
	err error) {
	dialing, cancel := context.WithTimeout(ctx, dialTimeout)
	raw, err := p.cfg.Dial(dialing, "tcp", address)
	cancel()
	if err != nil {
		if to >= 0 && connectionRefused(err) {
			p.onConnectionRefused(to, address)
		}
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = raw.Close()
		}
	}()
	_ = raw.SetDeadline(time.Now().Add(handshakeTimeout))
	interrupt := context.AfterFunc(ctx, func() { _ = raw.SetDeadline(time.Unix(1, 0)) })
	defer interrupt()
	a, nc, err := p.greet(ctx, raw, hello{Service: service, From: p.cfg.NodeID(), To: to, Instance: p.instance,
		Directory: p.cfg.Directory, ClusterID: p.cfg.ClusterID()})
	if err != nil {
		return nil, err
	}
	if a.Status != accepted {
		if to >= 0 {
			p.onOtherProcess(to, address, a.Instance)
		}
		return nil, &rejectedError{response: a}
	}
	if to >= 0 && a.Node != to {
		return nil, fmt.Errorf("the address belongs to node %d, not node %d", a.Node, to)
	}
	if a.Node >= 0 && p.cfg.Replaced(a.Node, a.Directory) {
		if to >= 0 {
			return nil, errReplacedNode(to)
		}
		a.Node = -1
	}
	if a.Node >= 0 && p.cfg.Unexpected(a.Node, a.Directory) {
		if to >= 0 {
			return nil, errUnexpectedProcess
		}
		a.Node = -1
	}
	if !interrupt() {
		return nil, ctx.Err()
	}
	_ = raw.SetDeadline(time.Time{})
	if a.Node >= 0 {
		p.recordInstance(a.Node, a.Instance)
		p.recordAddress(a.Node, a.Instance, address)
	}
	return &establishedConn{raw: raw, nc: nc, node: a.Node, instance: a.Instance, directory: a.Directory,
		address: address}, nil
}

// Identify returns the directory ID of the process at an address. Its hello is anonymous: it names no node and no
// cluster, so neither side takes the other for one of its nodes.
func (p *Peers) Identify(ctx context.Context, address string) (directory [16]byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	raw, err := p.cfg.Dial(ctx, "tcp", address)
	if err != nil {
		return directory, err
	}
	defer func() { _ = raw.Close() }()
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()

	response, _, err := p.greet(ctx, raw, hello{Service: probe, From: -1, To: -1, Instance: p.instance})
	return response.Directory, err
}

// greet secures a new connection, sends a hello and reads the response. The caller limits how long that may take.
func (p *Peers) greet(ctx context.Context, raw net.Conn, h hello) (response helloResponse, nc net.Conn, err error) {
	if nc, err = p.secureClient(ctx, raw); err != nil {
		return response, nil, explainHandshakeError(err)
	}
	if _, err := nc.Write(h.append()); err != nil {
		return response, nil, explainHandshakeError(err)
	}
	if response, err = readHelloResponse(nc); err != nil {
		return response, nil, cmp.Or(ctx.Err(), explainHandshakeError(err))
	}
	return response, nc, nil
}

// explainHandshakeError adds the likely cause to a handshake error.
func explainHandshakeError(err error) error {
	k, ok := kindOf(err)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("the peer closed the connection without responding; check that both brokers have the same "+
			"cluster key: %w",
			err)
	case ok && k == kindNoTLS:
		return fmt.Errorf("the peer does not use TLS; check that it has the cluster key: %w", err)
	case ok && k == kindOwnCertificate:
		return fmt.Errorf("%w; check that it has not expired, and that the cluster key and --internal-ca match: %w",
			errCertificateRejected,
			err)
	case ok && k == kindCertificate:
		return fmt.Errorf("invalid peer certificate: %s (%w)", certificateProblem(err), err)
	default:
		return err
	}
}
