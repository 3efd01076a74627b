package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/kafkaclient"
)

// healthPollInterval is the backoff between the checks of healthcheck --wait.
const healthPollInterval = 100 * time.Millisecond

// awaitHealthy repeats a check until it succeeds, or until wait has passed. Each attempt may take timeout.
func awaitHealthy(ctx context.Context, wait, timeout time.Duration, check func(context.Context) error) error {
	for deadline := time.Now().Add(wait); ; {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		err := check(attempt)
		cancel()
		switch {
		case err == nil || wait <= 0:
			return err
		case !time.Now().Before(deadline):
			return fmt.Errorf("the broker is not ready after %s: %w", wait, err)
		case !wake.Sleep(ctx, healthPollInterval):
			return err
		}
	}
}

// checkReady returns an error if the broker isn't ready. If the broker is ready but reports a problem, checkReady
// prints the problem and returns nil.
func checkReady(ctx context.Context, port connection.HTTPPort, out io.Writer) error {
	url := port.URL + "/ready"
	status, body, err := get(ctx, port, "/ready", 200)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return fmt.Errorf("%s returned HTTP status %d: %s", url, status, strings.TrimSpace(string(body)))
	}
	if message := strings.TrimSpace(string(body)); strings.HasPrefix(message, "ready, ") {
		fmt.Fprintln(out, text.Printable(message))
	}
	return nil
}

// listenerCheck checks the health of a broker without HTTP.
type listenerCheck struct {
	address string
	tls     *tls.Config // nil for plaintext
}

// newListenerCheck returns the check of the target's first listener.
func newListenerCheck(t target) (c listenerCheck, err error) {
	listener := t.cfg.Listeners[0]
	c.address = connection.Reachable(listener.Addresses[0])
	if !listener.Protocol.TLS() && t.flags.CAFile == "" {
		return c, nil
	}
	flags := t.clientFlags()
	forHost, err := flags.Trust(t.localBroker())
	if err != nil {
		return c, err
	}
	host, _, _ := net.SplitHostPort(c.address)
	c.tls = forHost(host)
	return c, nil
}

// check sends an ApiVersions request and waits for the response.
func (c listenerCheck) check(ctx context.Context) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", c.address)
	if err != nil {
		return fmt.Errorf("no response from the broker: %w", err)
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return err
		}
	}
	if c.tls != nil {
		session := tls.Client(conn, c.tls)
		if err := session.HandshakeContext(ctx); err != nil {
			return cmp.Or(connection.KafkaFlagHints.Handshake(c.address, err), noResponse(err))
		}
		conn = session
	}

	request := kmsg.NewPtrApiVersionsRequest()
	response, err := exchange(conn, "kbroker-healthcheck", request)
	if err != nil && c.tls == nil && kafkaclient.ServesTLS(ctx, c.address) {
		return connection.KafkaFlagHints.Required(c.address, err)
	}
	if err != nil {
		return err
	}
	if response.(*kmsg.ApiVersionsResponse).ErrorCode != 0 {
		return notKafka(conn)
	}
	return nil
}
