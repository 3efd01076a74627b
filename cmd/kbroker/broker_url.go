package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/kbroker/kbroker/internal/base/text"
	"github.com/kbroker/kbroker/internal/config"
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

// brokerURL returns configuredURL, unless that is known to belong to another broker than the one that cfg describes.
func brokerURL(ctx context.Context, cfg *config.Config, args []string) (string, error) {
	url, err := configuredURL(cfg, args)
	if err != nil || len(args) > 0 || !cfg.HTTPMayHaveMoved {
		return url, err
	}

	var configured []string
	for _, l := range cfg.Listeners {
		configured = append(configured, l.Addresses...)
	}
	if running := runningListeners(ctx, cfg, url); haveDifferentPorts(configured, running) {
		return "", otherBrokerError{url: url, configured: configured, running: running}
	}
	return url, nil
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

// runningListeners returns the Kafka listeners of the broker at a URL, or nil if they are unknown.
func runningListeners(ctx context.Context, cfg *config.Config, url string) []string {
	ctx, cancel := context.WithTimeout(ctx, listenersTimeout)
	defer cancel()
	code, body, err := get(ctx, cfg, url+"/status", maxStatusBytes)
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

// configuredURL returns the URL of a broker's HTTP listener, from the command's argument or else from --http.
func configuredURL(cfg *config.Config, args []string) (string, error) {
	address, scheme := cfg.HTTP, schemeOf(cfg, "")
	if len(args) > 0 {
		scheme = schemeOf(cfg, args[0])
		address = strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(args[0], plainHTTP), encryptedHTTP), "/")
		if _, _, err := net.SplitHostPort(address); err != nil {
			return "", usageError{fmt.Errorf("invalid HTTP address %q: must be HOST:PORT", args[0])}
		}
	}
	if len(args) == 0 {
		var err error
		if address, err = boundHTTP(address); err != nil {
			return "", err
		}
	}
	if address == "" {
		return "", errors.New("HTTP is disabled in this configuration. Use --http HOST:PORT to query a broker that has " +
			"an HTTP listener")
	}
	return scheme + reachable(address), nil
}

// reachable returns the address to connect to for a broker's listen address. A wildcard host becomes the loopback
// address.
func reachable(address string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	if a, err := netip.ParseAddr(host); host == "" || (err == nil && a.IsUnspecified()) {
		// Use the IP address rather than "localhost", because some containers can't resolve names.
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
