package kafkaclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/tlshint"
)

// probeTimeout limits each check of what a bootstrap address serves.
const probeTimeout = 2 * time.Second

var errHTTPPort = errors.New("this is an HTTP port. Use the broker's Kafka port, which is 9092 by default")

// PropertyHints are for a client whose TLS settings are properties.
var PropertyHints = tlshint.Hints{Enable: "Set security.protocol to SSL or SASL_SSL",
	Disable: "Set security.protocol to PLAINTEXT or SASL_PLAINTEXT"}

// explain returns why the first request has failed. The error itself doesn't tell, because a server with another
// protocol may wait for more input, close the connection, or respond. The probes send no credentials.
func (d *dialer) explain(ctx context.Context, err error) error {
	address := d.reached.Load()
	_, isKafka := errors.AsType[*kerr.Error](err)
	if !isKafka && address != nil && servesHTTP(ctx, *address) {
		return fmt.Errorf("%s: %w", *address, errHTTPPort)
	}
	if hinted, ok := errors.AsType[*tlshint.Error](err); ok {
		return hinted
	}
	if !isKafka && address != nil && d.tls == nil && ServesTLS(ctx, *address) {
		return d.hints.Required(*address, err)
	}
	return fmt.Errorf("%s: %w", strings.Join(d.bootstrap, ","), err)
}

// probe connects to an address, and returns what check reports about the connection.
func probe(ctx context.Context, address string, check func(net.Conn) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	return check(conn)
}

func servesHTTP(ctx context.Context, address string) bool {
	return probe(ctx, address, func(conn net.Conn) bool {
		const response = "HTTP/"
		_, _ = io.WriteString(conn, "HEAD / HTTP/1.0\r\n\r\n") // if it fails, so does the read
		start, _ := io.ReadAll(io.LimitReader(conn, int64(len(response))))
		return string(start) == response
	})
}

// ServesTLS reports whether the server at an address is known to use TLS.
func ServesTLS(ctx context.Context, address string) bool {
	return probe(ctx, address, func(conn net.Conn) bool {
		host, _, _ := net.SplitHostPort(address)
		// Any certificate will do, because nothing is sent after the handshake.
		err := tls.Client(conn, &tls.Config{ServerName: host, InsecureSkipVerify: true}).HandshakeContext(ctx)
		alert, ok := errors.AsType[*net.OpError](err)
		return err == nil || (ok && alert.Op == "remote error")
	})
}
