package kafkaclient

import (
	"context"
	"errors"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// httpProbeTimeout limits the check whether a bootstrap address is an HTTP port.
const httpProbeTimeout = 2 * time.Second

var errHTTPPort = errors.New("this is an HTTP port. Use the broker's Kafka port, which is 9092 by default")

// explain returns errHTTPPort if that is why the first request failed, and err otherwise. The error itself doesn't
// tell, because an HTTP server may wait for the end of a line, close the connection, or respond.
func (d *dialer) explain(ctx context.Context, err error) error {
	address := d.reached.Load()
	if _, isKafka := errors.AsType[*kerr.Error](err); isKafka || address == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, httpProbeTimeout)
	defer cancel()
	conn, dialErr := new(net.Dialer).DialContext(ctx, "tcp", *address)
	if dialErr != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	const response = "HTTP/"
	_, _ = io.WriteString(conn, "HEAD / HTTP/1.0\r\n\r\n") // if it fails, so does the read
	if start, _ := io.ReadAll(io.LimitReader(conn, int64(len(response)))); string(start) == response {
		return errHTTPPort
	}
	return err
}
