package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"

	"github.com/kbroker/kbroker/internal/base/logger"
)

// These limit the lines of a minute about clients that don't speak HTTP.
const (
	maxWrongProtocolLines        = 100
	maxWrongProtocolLinesPerHost = 3
)

// The first bytes of other protocols. HTTP starts with a letter.
const (
	// kafkaFirstByte is the high byte of a request's size. A client's first request is small.
	kafkaFirstByte = 0
	tlsFirstByte   = 0x16
)

// watchedListener logs the clients whose first bytes aren't HTTP. net/http would silently wait for the rest of their
// request line, and then close the connection.
type watchedListener struct {
	net.Listener
	log   *slog.Logger
	lines *logger.Limiter
}

// Accept embeds each connection with its own type, because net/http uses ReadFrom, CloseWrite and ConnectionState.
func (l watchedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	switch c := conn.(type) {
	case *net.TCPConn:
		return &watchedTCPConn{TCPConn: c, watcher: protocolWatcher{conn: c, lines: l.lines}}, err
	case *tls.Conn:
		return &watchedTLSConn{Conn: c, watcher: protocolWatcher{conn: c, lines: l.lines}, log: l.log}, err
	}
	return conn, err
}

type watchedTCPConn struct {
	*net.TCPConn
	watcher protocolWatcher
}

func (c *watchedTCPConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	c.watcher.observe(p[:n])
	return n, err
}

// watchedTLSConn performs its handshake in the first Read, because net/http does that only for a *tls.Conn.
type watchedTLSConn struct {
	*tls.Conn
	watcher   protocolWatcher
	log       *slog.Logger
	onFailure sync.Once
}

func (c *watchedTLSConn) Read(p []byte) (int, error) {
	if err := c.HandshakeContext(context.Background()); err != nil { // the server's read deadline limits it
		c.onFailure.Do(func() { c.reportHandshake(err) })
		return 0, err
	}
	n, err := c.Conn.Read(p)
	c.watcher.observe(p[:n])
	return n, err
}

// reportHandshake logs a failed handshake. It responds to HTTP in clear as net/http would.
func (c *watchedTLSConn) reportHandshake(err error) {
	c.log.Debug("TLS handshake failed at an HTTP port", "remote", c.RemoteAddr(), "reason", err)
	inClear, isInClear := errors.AsType[tls.RecordHeaderError](err)
	if !isInClear || inClear.Conn == nil {
		return
	}

	c.watcher.observe(inClear.RecordHeader[:])
	if first := inClear.RecordHeader[0]; 'A' <= first && first <= 'Z' {
		_, _ = io.WriteString(inClear.Conn,
			"HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n")
	}
}

// protocolWatcher looks at the first byte of a connection. net/http never reads a connection concurrently.
type protocolWatcher struct {
	conn     net.Conn
	lines    *logger.Limiter
	hasInput bool
}

func (w *protocolWatcher) observe(input []byte) {
	if w.hasInput || len(input) == 0 {
		return
	}
	w.hasInput = true

	var reason string
	switch input[0] {
	case kafkaFirstByte:
		reason = "the client sent a Kafka request; give it the address of a Kafka listener"
	case tlsFirstByte:
		reason = "the client sent a TLS handshake; a Kafka client needs the address of a Kafka listener, and an HTTPS " +
			"client needs a broker with --http-tls"
	default:
		return
	}
	remote := w.conn.RemoteAddr().String()
	host, _, _ := net.SplitHostPort(remote)
	w.lines.Log(slog.LevelWarn, host, "wrong protocol at an HTTP port", slog.String("remote", remote),
		slog.String("local", w.conn.LocalAddr().String()), slog.String("reason", reason))
}
