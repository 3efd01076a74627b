package localcluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"

	"github.com/kbroker/kbroker/internal/httpapi"
)

// openRegistryPort serves a schema registry on a free port until stop is called. It uses HTTPS if s.registryTLS is set.
func (s *Security) openRegistryPort(host string, handler http.Handler) (addr *net.TCPAddr, stop func(), err error) {
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", net.JoinHostPort(cmp.Or(host, "127.0.0.1"), "0"))
	if err != nil {
		return nil, nil, fmt.Errorf("failed to open a port for the schema registry: %w", err)
	}
	if s.registryTLS != nil {
		l = tls.NewListener(l, s.registryTLS)
	}
	server := httpapi.New(httpapi.Deps{Registry: &httpapi.Registry{Handler: handler, Reject: rejectRegistryRequest}})
	ctx, cancel := context.WithCancel(context.Background())
	var served sync.WaitGroup
	// The error is ignored, because a failure shows up in the clients' requests.
	served.Go(func() { _ = server.ServeRegistry(ctx, l) })
	return l.Addr().(*net.TCPAddr), func() { cancel(); served.Wait() }, nil
}

// ServeRegistry serves a schema registry over HTTPS until Close, if the security protocol is SSL or SASL_SSL. The
// registry needs its own port because the control API stays on plain HTTP. The port is included in the result of
// ForClients. handler may be nil.
func (s *Security) ServeRegistry(host string, handler http.Handler) error {
	if s.registryTLS == nil || handler == nil {
		return nil
	}
	addr, stop, err := s.openRegistryPort(host, handler)
	if err == nil {
		s.registryPort, s.stopRegistry = addr.Port, stop
	}
	return err
}
