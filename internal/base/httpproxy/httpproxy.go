// Package httpproxy decides which outgoing HTTP requests go through a proxy. docs/running/proxies.md states the rule
// for users: the proxy from the environment is used for hosts outside the local network.
//
// Go and the AWS SDK use that proxy for every host but localhost, and Kafka, like all Java programs, for none. With
// Go's rule, a proxy that a company or Docker has set would receive the requests for the container next door. With
// Java's, no cloud service could be reached from behind a proxy.
//
// Requests to a broker's own HTTP port don't use this package. Like Kafka connections, they are always direct.
package httpproxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/kbroker/kbroker/internal/base/systemroots"
)

const (
	// probeTimeout limits the name lookup and the connection attempt that show whether a host is local.
	probeTimeout = 2 * time.Second
	// decisionLifetime is how long the result of a probe is reused, and maxDecisions is how many results are kept.
	decisionLifetime = 30 * time.Second
	maxDecisions     = 64
	// windowsRefused is WSAECONNREFUSED.
	windowsRefused = syscall.Errno(10061)
)

// Rule chooses the proxy for requests. It is safe for concurrent use.
type Rule struct {
	configured func(*http.Request) (*url.URL, error)
	// dial connects to HOST:PORT, but only at a local address.
	dial func(ctx context.Context, network, address string) (net.Conn, error)

	mu        sync.Mutex
	decisions map[string]decision
}

type decision struct {
	local   bool
	expires time.Time
}

// NewRule returns the rule for HTTP_PROXY, HTTPS_PROXY and NO_PROXY.
func NewRule() *Rule {
	return &Rule{configured: http.ProxyFromEnvironment, dial: (&net.Dialer{Control: rejectRemoteAddress}).DialContext}
}

// Proxy is for http.Transport.Proxy.
func (r *Rule) Proxy(request *http.Request) (*url.URL, error) {
	proxy, err := r.configured(request)
	if proxy == nil || err != nil || r.isLocal(request.Context(), request.URL) {
		return nil, err
	}
	return proxy, nil
}

func (r *Rule) isLocal(ctx context.Context, u *url.URL) bool {
	host := u.Hostname()
	switch ip, err := netip.ParseAddr(host); {
	case err == nil && (ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsUnspecified()):
		return true // a proxy would reach its own machine, or its own instance metadata service
	case err != nil && !strings.Contains(host, "."):
		return true // the name of a container or a service, which may not have started yet
	case strings.HasSuffix(host, ".invalid"):
		return false // RFC 6761: such a name is never looked up
	}
	address := net.JoinHostPort(host, u.Scheme)
	if u.Port() != "" {
		address = u.Host
	}
	r.mu.Lock()
	known := r.decisions[address]
	r.mu.Unlock()
	if time.Now().Before(known.expires) {
		return known.local
	}
	local := r.probe(ctx, address)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.decisions == nil || len(r.decisions) >= maxDecisions {
		r.decisions = map[string]decision{}
	}
	r.decisions[address] = decision{local: local, expires: time.Now().Add(decisionLifetime)}
	return local
}

// probe reports whether a host responds at a local address. A private address alone is not enough, because the proxy
// may be a tunnel to another private network.
func (r *Rule) probe(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), probeTimeout) // other requests reuse the result
	defer cancel()
	conn, err := r.dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, windowsRefused)
}

func rejectRemoteAddress(_, address string, _ syscall.RawConn) error {
	own, _ := net.InterfaceAddrs() // without them, the private ranges still count as local
	if a, err := netip.ParseAddrPort(address); err != nil || !isLocalAddress(a.Addr().Unmap(), own) {
		return errors.New("the address is not in the local network")
	}
	return nil
}

// sharedAddresses is the range of RFC 6598, which Kubernetes networks and VPNs use.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// isLocalAddress reports whether an address is private, or in one of this machine's own subnets.
func isLocalAddress(ip netip.Addr, own []net.Addr) bool {
	return ip.IsPrivate() || ip.IsLoopback() || ip.IsLinkLocalUnicast() || sharedAddresses.Contains(ip) ||
		slices.ContainsFunc(own, func(a net.Addr) bool {
			subnet, ok := a.(*net.IPNet)
			return ok && subnet.Contains(ip.AsSlice())
		})
}

// Error is the failure of a request that went through a proxy.
type Error struct {
	// Proxy has no credentials.
	Proxy, Host string
	Err         error
}

func (e *Error) Error() string {
	return fmt.Sprintf("the request through the proxy %s failed (to connect directly, add %s to NO_PROXY): %v", e.Proxy,
		e.Host, e.Err)
}

func (e *Error) Unwrap() error { return e.Err }

// Check takes the outcome of a request. If the request went through a proxy and failed, it returns an *Error;
// otherwise it returns err. An error page counts as such a failure, because the proxy has probably written it: the
// services that kbroker uses send their errors as JSON or XML.
func (r *Rule) Check(request *http.Request, response *http.Response, err error) error {
	succeeded := err == nil && !isErrorPage(response)
	if succeeded || errors.Is(request.Context().Err(), context.Canceled) {
		return err
	}
	proxy, _ := r.Proxy(request) // if this fails, err already says why
	if proxy == nil {
		return err
	}
	if err == nil {
		err = fmt.Errorf("HTTP %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return &Error{Proxy: proxy.Scheme + "://" + proxy.Host, Host: request.URL.Hostname(), Err: err}
}

func isErrorPage(response *http.Response) bool {
	kind, status := response.Header.Get("Content-Type"), response.StatusCode
	return (status == http.StatusForbidden || status == http.StatusProxyAuthRequired || status >= http.StatusBadGateway) &&
		!strings.Contains(kind, "json") && !strings.Contains(kind, "xml")
}

// Transport is an http.RoundTripper that applies a Rule.
type Transport struct {
	*http.Transport
	rule *Rule
}

// NewTransport makes t choose its proxy by a new Rule, and wraps it so that errors name the proxy. Without a trust
// store, t gets the roots of package systemroots.
func NewTransport(t *http.Transport) *Transport {
	t.TLSClientConfig = systemroots.Apply(t.TLSClientConfig)
	return NewRule().transport(t)
}

func (r *Rule) transport(t *http.Transport) *Transport {
	t.Proxy = r.Proxy
	return &Transport{Transport: t, rule: r}
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.Transport.RoundTrip(request)
	if err = t.rule.Check(request, response, err); err == nil {
		return response, nil
	}
	if response != nil {
		_ = response.Body.Close()
	}
	return nil, err
}
