package listen

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
)

// InternalName is the name of the listener for other brokers.
const InternalName = "INTERNAL"

// hostPort is an address that is advertised to clients.
type hostPort struct {
	host string
	port int32
}

// Endpoints decides which addresses are advertised to a client. For other brokers, it uses the addresses that they
// registered. For this broker, it uses the listener's run-time override if there is one, then the configured address,
// and otherwise the automatic address ("auto"). The automatic address is the one that the client connected to. If the
// client came through a container's published port, or through ::1 to a port that is open at 127.0.0.1 too, it is
// localhost with the listener's port. A listener's PublishedHost replaces it for clients outside the container's
// network. On a TLS listener, a host name may replace an IP address that the certificate lacks (certifiedHost).
//
// If the cluster has several brokers, this broker's registered address is used instead of the automatic one. Otherwise
// different brokers would give a client different addresses for this broker, and KafkaJS would conclude that the broker
// had been replaced.
type Endpoints struct {
	nodeID int32
	// container detects the container network. It is first called when a client connects from another machine or
	// container.
	container func() containerNetwork
	hasPeers  func() bool
	listeners []string
	specs     []listenerSpec
	bound     map[string][]string // each listener's addresses, as HOST:PORT
	published map[string]hostPort // each listener's address on the container's host, as far as it is known
	// certificates is nil until UseCertificates is called.
	certificates *certificates

	mu         sync.RWMutex
	configured map[string]hostPort // by listener; absent means auto
	override   map[string]hostPort // set at run time
}

// NewEndpoints returns the endpoints of a broker. hasPeers reports whether other brokers are registered, and may be
// nil.
func NewEndpoints(cfg *config.Config, hasPeers func() bool) *Endpoints {
	e := &Endpoints{nodeID: cfg.NodeID, container: sync.OnceValue(findContainerNetwork), hasPeers: hasPeers,
		specs: listenerSpecs(cfg), bound: map[string][]string{}, published: map[string]hostPort{},
		configured: map[string]hostPort{}, override: map[string]hostPort{}}
	for _, l := range cfg.Listeners {
		e.listeners = append(e.listeners, l.Name)
		e.bound[l.Name] = l.Addresses
		published := hostPort{port: l.PublishedPort}
		if cfg.Cluster == nil { // a cluster's brokers would all advertise the same address
			published.host = l.PublishedHost
		}
		e.published[l.Name] = published
		if l.AdvertisedHost != "" {
			e.configured[l.Name] = hostPort{l.AdvertisedHost, l.AdvertisedPort}
		}
	}
	return e
}

// SetNodeID sets the node ID that the cluster has assigned. It must be called before clients connect.
func (e *Endpoints) SetNodeID(id int32) { e.nodeID = id }

// Endpoint returns the address at which the client of c can reach broker b.
func (e *Endpoints) Endpoint(c *wire.Conn, b *metadata.BrokerInfo) (host string, port int32, ok bool) {
	if b.ID != e.nodeID && c.Listener() == InternalName && !slices.Contains(e.listeners, InternalName) {
		// The request comes from another broker. Return the address of the inter-broker port, which is not among the
		// registered endpoints.
		address, port, err := net.SplitHostPort(b.Internal)
		number, _ := strconv.Atoi(port)
		return address, int32(number), err == nil
	}
	if b.ID != e.nodeID {
		return registeredEndpoint(b, c.Listener())
	}
	e.mu.RLock()
	hp, found := e.override[c.Listener()]
	if !found {
		hp, found = e.configured[c.Listener()]
	}
	e.mu.RUnlock()
	if found {
		return hp.host, hp.port, true
	}

	serverName, encrypted := c.ServerName()
	if e.hasPeers != nil && e.hasPeers() {
		if host, port, ok := registeredEndpoint(b, c.Listener()); ok {
			if encrypted {
				e.certificates.warnUnlessCovered(c.Listener(), host)
			}
			return host, port, true
		}
	}
	host, port, ok = e.auto(c.Listener(), c.LocalAddr(), c.RemoteAddr())
	if encrypted {
		host = e.certifiedHost(c.Listener(), host, serverName, c.LocalAddr())
	}
	return host, port, ok
}

func registeredEndpoint(b *metadata.BrokerInfo, listener string) (host string, port int32, ok bool) {
	for _, ep := range b.Endpoints {
		if ep.Listener == listener {
			return ep.Host, ep.Port, true
		}
	}
	return "", 0, false
}

// auto derives the address from the connection itself.
func (e *Endpoints) auto(listener string, localAddr, remoteAddr net.Addr) (string, int32, bool) {
	local, err := netip.ParseAddrPort(localAddr.String())
	if err != nil {
		// The connection is an in-process pipe rather than TCP, so it has no address.
		return "localhost", 9092, true
	}
	address := normalizeAddr(local.Addr())
	// A tunnel such as "ssh -L" often connects to ::1, while its other end listens only on 127.0.0.1. The name
	// must lead to this listener in both address families, because Java tries only one of them.
	if address == netip.IPv6Loopback() && bindsIPv4Loopback(e.bound[listener], local.Port()) {
		return "localhost", int32(local.Port()), true
	}
	remote, err := netip.ParseAddrPort(remoteAddr.String())
	if err != nil || address.IsLoopback() {
		return address.String(), int32(local.Port()), true
	}

	client, published := normalizeAddr(remote.Addr()), e.published[listener]
	publishedPort := cmp.Or(published.port, int32(local.Port()))
	switch {
	case published.host != "" && !e.container().isNeighbor(address, client):
		return published.host, publishedPort, true
	case e.container().published(address, client):
		return "localhost", publishedPort, true
	}
	return address.String(), int32(local.Port()), true
}

// bindsIPv4Loopback reports whether a listener with these addresses, which a client has reached at a port of ::1, has
// the same port at 127.0.0.1.
func bindsIPv4Loopback(addresses []string, port uint16) bool {
	return slices.ContainsFunc(addresses, func(address string) bool {
		host, configuredPort, _ := net.SplitHostPort(address)
		samePort := configuredPort == strconv.Itoa(int(port))
		switch host {
		case "", "localhost", "0.0.0.0", "::": // both families get the same port, also if the system chooses it
			return samePort || configuredPort == "0"
		case "127.0.0.1":
			return samePort
		}
		return false
	})
}

// normalizeAddr normalizes an address: it unmaps IPv4-mapped addresses and removes the zone.
func normalizeAddr(a netip.Addr) netip.Addr { return a.Unmap().WithZone("") }

// ApplyConfigs takes the configured addresses from advertised.listeners, if that is a dynamic config.
func (e *Endpoints) ApplyConfigs(l config.Layers) {
	if !l.Static.AllowsAdvertisedChanges() {
		return
	}
	listeners, _ := l.Static.ParseAdvertised(l.Effective(config.Broker, config.AdvertisedListeners)) // it was validated
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, listener := range listeners {
		delete(e.configured, listener.Name)
		if listener.AdvertisedHost != "" {
			e.configured[listener.Name] = hostPort{listener.AdvertisedHost, listener.AdvertisedPort}
		}
	}
}

// SetAdvertised overrides, at run time, the address that a listener advertises. An empty host removes the override.
func (e *Endpoints) SetAdvertised(listener, host string, port int32) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if host == "" {
		delete(e.override, listener)
		return
	}
	e.override[listener] = hostPort{host, port}
}

// Listeners returns the listener names.
func (e *Endpoints) Listeners() []string { return e.listeners }

// Advertised returns the address that a listener advertises; "auto" if it depends on the connection.
func (e *Endpoints) Advertised(listener string) string {
	e.mu.RLock()
	defer e.mu.RUnlock()
	hp, ok := e.override[listener]
	if !ok {
		hp, ok = e.configured[listener]
	}
	if !ok {
		return "auto"
	}
	return net.JoinHostPort(hp.host, strconv.Itoa(int(hp.port)))
}
