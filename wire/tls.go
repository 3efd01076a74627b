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
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/auth"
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
	tlsRecordBytes = 16 << 10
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
	s := &secureConn{Conn: nc, tls: l.tls, input: recordReader{Conn: nc}}
	s.records.Conn = &s.input
	return s, nil
}

// secureConn is a TLS connection. Deadlines are those of the underlying connection.
type secureConn struct {
	net.Conn // the underlying connection
	tls      *TLS
	input    recordReader
	records  recordCoalescer
	// session is nil until the handshake is complete. Only the reader sets it.
	session atomic.Pointer[tls.Conn]
	conn    *Conn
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
			return 0, err
		}
	}
	return s.input.readDecrypted(session, p)
}

// handshake establishes the TLS session and sets the connection's principal.
func (s *secureConn) handshake() (*tls.Conn, error) {
	limit := s.tls.HandshakeTime
	if limit <= 0 {
		limit = defaultHandshakeTimeout
	}
	session := tls.Server(&s.records, s.tls.Config())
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
	if certificates := session.ConnectionState().PeerCertificates; len(certificates) > 0 {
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

// writeBatch sends responses in full-size TLS records, several records per system call.
func (s *secureConn) writeBatch(b *responseBatch) error {
	defer s.conn.writeSince.Store(0)
	for b.sent < len(b.chunks) {
		s.conn.writeSince.Store(s.conn.srv.nanos())
		// Wait for a slow peer before taking buffers, because thousands of connections may be waiting.
		if b.exceeds(tlsRecordBytes) {
			if err := s.conn.awaitSendSpace(); err != nil {
				return err
			}
		}
		if err := s.writeNext(b); err != nil {
			return err
		}
	}
	return nil
}

// exceeds reports whether more than n bytes of the chunks are unsent.
func (b *responseBatch) exceeds(n int64) bool {
	for i := b.sent; i < len(b.chunks) && n >= 0; i++ {
		n -= b.chunks[i].Len()
	}
	return n < 0
}

// writeNext sends up to tlsWriteBytes of the chunks.
func (s *secureConn) writeNext(b *responseBatch) error {
	// Data that fills whole TLS records is written directly, without being copied into a buffer.
	if p := b.chunks[b.sent].Bytes; len(p) >= tlsRecordBytes {
		direct := min(len(p)/tlsRecordBytes*tlsRecordBytes, tlsWriteBytes)
		b.advance(direct)
		return s.writeRecords(b, p[:direct])
	}

	out := responseBuffers.Get().(*[tlsWriteBytes]byte)
	defer responseBuffers.Put(out)
	used := 0 // bytes in out
	for b.sent < len(b.chunks) && used < tlsWriteBytes {
		chunk, free := &b.chunks[b.sent], out[used:]
		if fillsRecord := len(chunk.Bytes) >= tlsRecordBytes; fillsRecord {
			// Copy only enough to fill the current TLS record. The following records are written directly.
			if used%tlsRecordBytes == 0 {
				break
			}
			free = free[:tlsRecordBytes-used%tlsRecordBytes]
		}

		free = free[:min(int64(len(free)), chunk.Len())]
		if chunk.Bytes != nil {
			copy(free, chunk.Bytes)
		} else if err := readChunk(free, chunk); err != nil {
			return err
		}
		b.advance(len(free))
		used += len(free)
	}
	return s.writeRecords(b, out[:used])
}

// writeRecords encrypts p, which is a part of b, and sends its TLS records with one system call.
func (s *secureConn) writeRecords(b *responseBatch, p []byte) error {
	if b.bulk {
		s.conn.srv.giveWay()
	}

	if len(p) <= tlsRecordBytes {
		_, err := s.Write(p)
		return err
	}
	s.records.gather()
	_, err := s.Write(p)
	return errors.Join(err, s.records.flush())
}

// tlsWriteBytes is the number of response bytes that are encrypted and sent at a time.
const tlsWriteBytes = 4 * tlsRecordBytes

// responseBuffers pools the buffers in which responses are assembled. An idle connection holds none.
var responseBuffers = sync.Pool{New: func() any { return new([tlsWriteBytes]byte) }}

// recordCoalescer is the connection that a tls.Conn writes to. It coalesces the TLS records of a response, each of
// which would otherwise need a system call.
type recordCoalescer struct {
	net.Conn
	mu       sync.Mutex
	gathered *[gatheredBytes]byte // nil unless records are being coalesced
	n        int                  // bytes in gathered
}

// gatheredBytes is the size of a buffer that can hold the TLS records for tlsWriteBytes bytes of responses.
const gatheredBytes = tlsWriteBytes + tlsWriteBytes/tlsRecordBytes*128

var gatheredBuffers = sync.Pool{New: func() any { return new([gatheredBytes]byte) }}

func (r *recordCoalescer) gather() {
	r.mu.Lock()
	r.gathered = gatheredBuffers.Get().(*[gatheredBytes]byte)
	r.mu.Unlock()
}

// flush writes the coalesced records.
func (r *recordCoalescer) flush() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered == nil {
		return nil
	}
	err := r.send()
	gatheredBuffers.Put(r.gathered)
	r.gathered = nil
	return err
}

func (r *recordCoalescer) send() error {
	if r.n == 0 {
		return nil
	}
	_, err := r.Conn.Write(r.gathered[:r.n])
	r.n = 0
	return err
}

// Write writes a record, or buffers it until flush.
func (r *recordCoalescer) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gathered == nil {
		return r.Conn.Write(p)
	}
	if r.n+len(p) > len(r.gathered) {
		if err := r.send(); err != nil {
			return 0, err
		}
	}
	if len(p) > len(r.gathered) {
		return r.Conn.Write(p)
	}
	r.n += copy(r.gathered[r.n:], p)
	return len(p), nil
}

// SetWriteDeadline shortens the deadline that tls.Conn sets before it sends close_notify, because tls.Conn's timeout of
// five seconds would delay the server's shutdown.
func (r *recordCoalescer) SetWriteDeadline(t time.Time) error {
	if soon := time.Now().Add(closeNotifyTimeout); t.After(soon) {
		t = soon
	}
	return r.Conn.SetWriteDeadline(t)
}
