package wire

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/base/tlsconn"
)

const (
	// defaultHandshakeTimeout is the default timeout of a TLS handshake.
	defaultHandshakeTimeout = 10 * time.Second
	// alertLinger is how long a connection stays half open after a failed handshake. Closing the connection immediately,
	// with unread input, would make the kernel discard the TLS alert that tells the client why the handshake failed.
	alertLinger = time.Second
	// maxDiscardAfterAlert is the maximum number of input bytes that are read and discarded while the connection stays
	// half open (alertLinger).
	maxDiscardAfterAlert = 64 << 10
	// closeNotifyTimeout limits how long Close waits to send the TLS close_notify alert to a peer that isn't reading.
	closeNotifyTimeout = 100 * time.Millisecond
	// tlsRecordBytes is the maximum payload of a TLS record.
	tlsRecordBytes = tlsconn.RecordBytes
	// tlsOverheadBytes is room for the headers and authentication tags of the full records in the largest pooled buffer.
	tlsOverheadBytes = 2 << 10
)

// TLS configures the encryption of a listener.
type TLS struct {
	// Config returns the configuration for the next connection.
	Config func() *tls.Config
	// Principal maps a client certificate to a principal. If it is nil, clients are anonymous until they authenticate
	// with SASL.
	Principal func(*x509.Certificate) (auth.Principal, error)
	// HandshakeTime is the timeout of the TLS handshake. If it is 0, the timeout is 10 seconds.
	HandshakeTime time.Duration
}

// Encrypted returns a listener whose connections are encrypted. Each connection's reader performs the handshake, so
// slow clients don't delay others.
func Encrypted(l net.Listener, t *TLS) net.Listener { return &encryptedListener{l, t} }

type encryptedListener struct {
	net.Listener
	tls *TLS
}

// Accept returns the next connection, before its handshake.
func (l *encryptedListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &secureConn{Conn: nc, tls: l.tls}, nil
}

// secureConn is a TLS connection. Deadlines are those of the underlying connection.
type secureConn struct {
	net.Conn // the underlying connection
	tls      *TLS
	// session is nil until the handshake is complete. Only the reader sets it.
	session atomic.Pointer[tlsconn.Conn]
	conn    *Conn
	// serverName is the client's SNI. It is set before session.
	serverName string
}

// ServerName returns the host name that the client has sent in its TLS handshake (SNI), or "". encrypted reports
// whether the connection came through a listener of Encrypted.
func (c *Conn) ServerName() (name string, encrypted bool) {
	s, encrypted := c.nc.(*secureConn)
	if !encrypted || s.session.Load() == nil {
		return "", encrypted
	}
	return s.serverName, true
}

var (
	errHandshakeTimeout = errors.New("the TLS handshake timed out")
	errNotTLS           = errors.New("the listener requires TLS, but the client sent plaintext")
)

// Read reads decrypted bytes. The first call performs the handshake.
func (s *secureConn) Read(p []byte) (int, error) {
	session := s.session.Load()
	if session == nil {
		var err error
		if session, err = s.handshake(); err != nil {
			return 0, &loginError{error: err, name: clients.TLSHandshakeFailed}
		}
	}
	return session.Read(p)
}

// filled reports whether more input is likely waiting.
func (s *secureConn) filled() bool {
	session := s.session.Load()
	return session != nil && session.Filled()
}

// handshake establishes the TLS session and sets the connection's principal.
func (s *secureConn) handshake() (*tlsconn.Conn, error) {
	limit := s.tls.HandshakeTime
	if limit <= 0 {
		limit = defaultHandshakeTimeout
	}
	session := tlsconn.Server(promptCloser{s.Conn}, s.tls.Config())
	if err := s.SetDeadline(time.Now().Add(limit)); err != nil {
		return nil, err
	}
	err := session.HandshakeContext(context.Background())
	if err == nil {
		err = s.SetDeadline(time.Time{})
	}
	if s.conn.isDead() { // SetDeadline may have overwritten the deadline set by kill
		return nil, errConnectionClosed
	}
	if err != nil {
		if header := (tls.RecordHeaderError{}); errors.As(err, &header) {
			return nil, errNotTLS
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil, errHandshakeTimeout
		}
		s.awaitAlert(err)
		return nil, fmt.Errorf("TLS handshake failed: %w", err)
	}
	identity := *s.conn.Session()
	identity.TLS = true
	state := session.ConnectionState()
	s.serverName = state.ServerName
	if certificates := state.PeerCertificates; len(certificates) > 0 {
		identity.Certificate = true
		if s.tls.Principal != nil {
			if identity.Principal, err = s.tls.Principal(certificates[0]); err != nil {
				return nil, err
			}
		}
	}
	s.conn.session.Store(&identity)
	s.session.Store(session)
	return session, nil
}

// awaitAlert half-closes the connection and waits briefly, so that the client can read the TLS alert for its failed
// handshake.
func (s *secureConn) awaitAlert(err error) {
	half, ok := s.Conn.(interface{ CloseWrite() error })
	if !ok || errors.Is(err, io.EOF) || half.CloseWrite() != nil || s.SetReadDeadline(time.Now().Add(alertLinger)) != nil {
		return
	}
	_, _ = io.CopyN(io.Discard, s.Conn, maxDiscardAfterAlert)
}

// Write encrypts p and writes it.
func (s *secureConn) Write(p []byte) (int, error) {
	session := s.session.Load()
	if session == nil {
		return 0, errNotTLS // unreachable: a response is only written after a request was read
	}
	return session.Write(p)
}

// Close sends close_notify, unless that would block, and closes the connection.
func (s *secureConn) Close() error {
	if session := s.session.Load(); session != nil {
		return session.Close()
	}
	return s.Conn.Close()
}

// NetConn returns the underlying connection.
func (s *secureConn) NetConn() net.Conn { return s.Conn }

// promptCloser is the connection below a TLS session.
type promptCloser struct{ net.Conn }

// SetWriteDeadline shortens the deadline that tls.Conn sets before it sends close_notify, because tls.Conn's timeout of
// five seconds would delay the server's shutdown.
func (c promptCloser) SetWriteDeadline(t time.Time) error {
	if soon := time.Now().Add(closeNotifyTimeout); t.After(soon) {
		t = soon
	}
	return c.Conn.SetWriteDeadline(t)
}
