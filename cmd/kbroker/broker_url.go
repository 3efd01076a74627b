package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// listenersTimeout is how long a command waits to learn which broker has the default HTTP port.
const listenersTimeout = 5 * time.Second

// oneAddress accepts at most one argument: the HOST:PORT of a broker's HTTP listener.
func oneAddress(cmd *cobra.Command, args []string) error {
	if len(args) > 0 && strings.Contains(args[0], ":") {
		args = args[1:]
	}
	return noArguments(cmd, args)
}

// brokerPort returns the target's HTTP port, unless that is known to belong to another broker than the configured one.
func (t target) brokerPort(ctx context.Context) (connection.HTTPPort, error) {
	port, err := t.httpPort()
	if err != nil || !t.usesConfiguredHTTP() || !t.cfg.HTTPMayHaveMoved {
		return port, err
	}

	var configured []string
	for _, l := range t.cfg.Listeners {
		configured = append(configured, l.Addresses...)
	}
	if running := runningListeners(ctx, port); haveDifferentPorts(configured, running) {
		return port, otherBrokerError{url: port.URL, configured: configured, running: running}
	}
	return port, nil
}

// otherBrokerError says that the broker at a URL has other Kafka listeners than the configured ones.
type otherBrokerError struct {
	url                 string
	configured, running []string
}

func (e otherBrokerError) Error() string {
	return fmt.Sprintf("the broker at %s is not the one in this configuration: it listens at %s, not at %s. "+
		"Pass your broker's HTTP address with --http HOST:PORT; it logs that address at startup",
		e.url, text.Printable(strings.Join(e.running, ", ")), strings.Join(e.configured, ", "))
}

// runningListeners returns the Kafka listeners of the broker at an HTTP port, or nil if they are unknown.
func runningListeners(ctx context.Context, port connection.HTTPPort) []string {
	ctx, cancel := context.WithTimeout(ctx, listenersTimeout)
	defer cancel()
	code, body, err := get(ctx, port, "/status", maxStatusBytes)
	var status httpapi.BrokerStatus
	if err != nil || code != http.StatusOK || json.Unmarshal(body, &status) != nil {
		return nil // the command's own request reports the failure
	}
	return status.Listeners
}

// haveDifferentPorts reports whether a running broker's listeners are known to have none of the configured ports. One
// common port is enough, because the broker's command line may have changed the others.
func haveDifferentPorts(configured, running []string) bool {
	mayBeRunning := func(address string) bool {
		port := portOf(address)
		return port == "0" || slices.ContainsFunc(running, func(other string) bool { return portOf(other) == port })
	}
	return len(configured) > 0 && len(running) > 0 && !slices.ContainsFunc(configured, mayBeRunning)
}

func portOf(address string) string { return address[strings.LastIndex(address, ":")+1:] }
