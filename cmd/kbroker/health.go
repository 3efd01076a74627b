package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
)

// oneAddress accepts at most one argument: the HOST:PORT where a broker serves HTTP.
func oneAddress(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && strings.Contains(args[0], ":") {
		args = args[1:]
	}
	return noArguments(cmd, args)
}

// addressToAsk returns the URL of a running broker's HTTP: of the command's argument, or else of --http.
func addressToAsk(cfg *config.Config, args []string) (string, error) {
	address, scheme := cfg.HTTP, schemeOf(cfg, "")
	if len(args) > 0 {
		scheme = schemeOf(cfg, args[0])
		address = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(args[0], plainHTTP), encryptedHTTP), "/")
		if _, _, err := net.SplitHostPort(address); err != nil {
			return "", usageError{fmt.Errorf("%q is not HOST:PORT of a broker's HTTP", args[0])}
		}
	}
	if address == "" {
		return "",
			errors.New(
				"HTTP is off, so that no broker can be asked (allowed: --http with the address of a broker whose HTTP is on)")
	}
	return scheme + reachable(address), nil
}

// reachable returns the address to connect to for an address that a broker listens on.
func reachable(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	if a, err := netip.ParseAddr(host); host == "" || (err == nil && a.IsUnspecified()) {
		host = "127.0.0.1" // not localhost: some containers can't resolve names
	}
	return net.JoinHostPort(host, port)
}

// askReady returns an error if the broker isn't ready. If it is ready and reports a problem, that goes to out.
func askReady(ctx context.Context, cfg *config.Config, broker string, out io.Writer) error {
	url := broker + "/ready"
	status, body, err := get(ctx, cfg, url, 200)
	if err != nil {
		return err
	}
	if status != http.StatusOK {
		return fmt.Errorf("%s answers %d: %s", url, status, strings.TrimSpace(string(body)))
	}
	if told := strings.TrimSpace(string(body)); strings.HasPrefix(told, "ready, ") {
		fmt.Fprintln(out, text.Printable(told))
	}
	return nil
}

// askVersions sends an ApiVersions request to a listener and waits for the answer.
func askVersions(ctx context.Context, cfg *config.Config, listener config.Listener) error {
	address := reachable(listener.Addresses[0])
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return fmt.Errorf("the broker doesn't answer: %w", err)
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return err
		}
	}
	if listener.Protocol.TLS() {
		conn = tls.Client(conn, askingTLS(cfg, address))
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
