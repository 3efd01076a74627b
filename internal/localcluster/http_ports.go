package localcluster

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/kbroker/kbroker/internal/broker"
	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/httpapi"
)

const noBrokerRuns = "no broker is running. Start one with POST /v1/brokers/ID/start"

// HTTPAddresses says where ServeHTTPPorts serves a cluster.
type HTTPAddresses struct {
	HTTP net.Addr
	// RegistryURL is empty if the schema registry is disabled.
	RegistryURL string
}

// ServeHTTPPorts serves the HTTP ports of Spec.Configs until ctx is done. fallback, if set, replaces the address of
// --http if that is unavailable.
//
// The ports belong to the cluster, so they stay open when brokers stop. Each request goes to a broker's own handler,
// and so passes that broker's checks of passwords, ACLs and cross-site requests.
func (c *Cluster) ServeHTTPPorts(ctx context.Context, fallback string) (HTTPAddresses, error) {
	cfg := c.members[0].cfg
	ports, err := listen.OpenHTTP(ctx, cfg, fallback, c.log)
	if err != nil {
		return HTTPAddresses{}, err
	}

	serve := func(listeners []net.Listener, handler http.HandlerFunc) {
		for _, l := range listeners {
			go func() {
				if err := httpapi.Serve(ctx, l, handler); err != nil {
					c.fail(fmt.Errorf("serving HTTP on %s: %w", l.Addr(), err))
				}
			}()
		}
	}
	serve(ports.HTTP, c.serveHTTPPort)
	serve(ports.Registry, c.serveRegistryPort)

	at := HTTPAddresses{HTTP: ports.Addr()}
	if location := ports.RegistryLocation(cfg, httpapi.RegistryPath); location != "" {
		at.RegistryURL = "http://" + location
	}
	return at, nil
}

func (c *Cluster) serveHTTPPort(w http.ResponseWriter, r *http.Request) {
	b := c.servingBroker()
	if b == nil && strings.HasPrefix(r.URL.Path, "/v1/") {
		// The control API is the cluster's, so a stopped broker can pass the call on. Its ACLs are still the latest.
		b = c.lastStopped.Load()
	}

	switch {
	case b != nil:
		b.HTTPServer().Handler().ServeHTTP(w, r)
	case strings.HasPrefix(r.URL.Path, httpapi.RegistryPath):
		rejectRegistryRequest(w, http.StatusServiceUnavailable, noBrokerRuns)
	default:
		http.Error(w, noBrokerRuns, http.StatusServiceUnavailable)
	}
}

func (c *Cluster) serveRegistryPort(w http.ResponseWriter, r *http.Request) {
	b := c.servingBroker()
	if b == nil {
		rejectRegistryRequest(w, http.StatusServiceUnavailable, noBrokerRuns)
		return
	}
	b.HTTPServer().RegistryHandler().ServeHTTP(w, r)
}

// servingBroker returns a running broker, preferably one that is neither paused nor cut off from the others. It returns
// nil if no broker is running.
func (c *Cluster) servingBroker() (found *broker.Broker) {
	for _, m := range c.members {
		if b := c.Broker(m.id); b != nil {
			found = b
			if !m.forBrokers.paused.Load() && !m.forBrokers.isCut() {
				break
			}
		}
	}
	return found
}
