package main

import (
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
	"github.com/kbroker/kbroker/internal/config"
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
func checkReady(ctx context.Context, cfg *config.Config, broker string, out io.Writer) error {
	url := broker + "/ready"
	status, body, err := get(ctx, cfg, url, 200)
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

// checkKafkaListener sends an ApiVersions request to a listener and waits for the response.
func checkKafkaListener(ctx context.Context, cfg *config.Config, listener config.Listener) error {
	address := reachable(listener.Addresses[0])
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("no response from the broker: %w", err)
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return err
		}
	}
	if listener.Protocol.TLS() {
		conn = tls.Client(conn, clientTLS(cfg, address))
	}
	request := kmsg.NewPtrApiVersionsRequest()
	response, err := exchange(conn, "kbroker-healthcheck", request)
	if err != nil {
		return err
	}
	if response.(*kmsg.ApiVersionsResponse).ErrorCode != 0 {
		return notKafka(conn)
	}
	return nil
}
