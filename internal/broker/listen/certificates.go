package listen

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
)

// certificates compares automatic addresses with the certificates of the TLS listeners. A client verifies the
// certificate against the advertised host, and many certificates have no IP addresses.
type certificates struct {
	covers func(listener, host string) bool
	names  *nameCache
	log    *slog.Logger
	warned sync.Map // has the names of listeners as keys
}

// UseCertificates must be called before clients connect to a TLS listener. covers reports whether a listener's current
// certificate is valid for a host. A nil resolver means the system's.
func (e *Endpoints) UseCertificates(
	covers func(listener, host string) bool, resolver gossip.Resolver, log *slog.Logger,
) {
	e.certificates = &certificates{covers: covers, names: newNameCache(resolver), log: log}
}

// CheckCertificates warns about each TLS listener whose certificate lacks the automatic address that this broker, self,
// has registered in a cluster. It doesn't wait for a client, because other brokers advertise that address too, and a
// client that rejects the certificate sends no request. self may be nil.
func (e *Endpoints) CheckCertificates(cfg *config.Config, self *metadata.BrokerInfo) {
	if cfg.Cluster == nil || self == nil {
		return
	}
	if cfg.Cluster.BootstrapExpect <= 1 && !e.hasPeers() { // a single broker may advertise a name instead
		return
	}
	for _, l := range cfg.Listeners {
		if host, _, ok := registeredEndpoint(self, l.Name); ok && l.Protocol.TLS() && l.AdvertisedHost == "" {
			e.certificates.warnUnlessCovered(l.Name, host)
		}
	}
}

// warnUnlessCovered warns, once for each listener, if its certificate lacks an automatic address.
func (c *certificates) warnUnlessCovered(listener, host string) {
	if c.covers(listener, host) {
		return
	}
	if _, again := c.warned.LoadOrStore(listener, true); !again {
		c.log.Warn("the TLS certificate doesn't cover the advertised address, so clients that verify host names can't "+
			"produce or consume", "listener", listener, "address", host,
			"instead", "set --advertise or advertised.listeners to a name in the certificate")
	}
}

// certifiedHost returns the host to advertise on a TLS listener, given the automatic one. It replaces only the
// connection's own IP address, only if the certificate lacks it, and only by a name that leads to the same address.
func (e *Endpoints) certifiedHost(listener, host, serverName string, localAddr net.Addr) string {
	c := e.certificates
	if c.covers(listener, host) {
		return host
	}
	local, err := netip.ParseAddrPort(localAddr.String())
	if address := normalizeAddr(local.Addr()); err == nil && host == address.String() {
		for _, name := range e.namesOf(listener, serverName, local.Port()) {
			if c.covers(listener, name) && c.names.resolvesTo(name, address) {
				return name
			}
		}
	}
	c.warnUnlessCovered(listener, host)
	return host
}

// namesOf returns the names by which a client may reach a listener's port, the most reliable first. Java sends no
// serverName that has no dot.
func (e *Endpoints) namesOf(listener, serverName string, port uint16) []string {
	names := []string{serverName}
	if bindsIPv4Loopback(e.bound[listener], port) && e.bindsIPv6Loopback(listener, port) {
		names = append(names, "localhost")
	}
	for _, address := range e.bound[listener] {
		if host, ok := hostAtPort(address, port); ok {
			names = append(names, host)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" || net.ParseIP(name) != nil })
}

// bindsIPv6Loopback reports whether a listener that a client has reached at a port has the same port at ::1.
func (e *Endpoints) bindsIPv6Loopback(listener string, port uint16) bool {
	return slices.ContainsFunc(e.bound[listener], func(address string) bool {
		host, ok := hostAtPort(address, port)
		if host == "0.0.0.0" {
			return ok && !sharesPort(e.specs, address) // see bindAll
		}
		return ok && slices.Contains([]string{"", "localhost", "::", "::1"}, host)
	})
}

// hostAtPort returns the host of a listen address. ok reports whether the address may be bound to this port, which
// includes any port that the system has chosen.
func hostAtPort(address string, port uint16) (host string, ok bool) {
	host, configuredPort, _ := net.SplitHostPort(address)
	return host, configuredPort == strconv.Itoa(int(port)) || configuredPort == "0"
}
