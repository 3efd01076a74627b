package listen

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/cluster/gossip"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/internal/config"
)

const (
	// routeLookupTimeout is the timeout for finding the local address from which the other brokers are reachable.
	routeLookupTimeout = time.Second
	// nameResolveTimeout is how long a broker waits for its own host name to resolve. With an orchestrator such as
	// Kubernetes, the DNS record is often created after the container has started.
	nameResolveTimeout = time.Minute
	// nameLookupBackoff is the backoff between two attempts to resolve the broker's own host name.
	nameLookupBackoff = 500 * time.Millisecond
)

// ReachableHost returns the host of a listen address if other machines can use it, or "" for a wildcard address.
func ReachableHost(host string) string {
	if a, err := netip.ParseAddr(host); err == nil && a.IsUnspecified() {
		return ""
	}
	return host
}

// HostIP returns an address of a host, preferably IPv4. For an empty host it returns the zero address. A nil resolver
// means the system's.
func HostIP(ctx context.Context, resolver gossip.Resolver, host string, log *slog.Logger) (netip.Addr, error) {
	if host == "" {
		return netip.Addr{}, nil
	}
	if a, err := netip.ParseAddr(host); err == nil {
		return a.Unmap().WithZone(""), nil
	}
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	for started, warned := time.Now(), false; ; warned = true {
		found, err := resolver.LookupIPAddr(ctx, host)
		if len(found) > 0 {
			slices.SortStableFunc(found,
				func(a, b net.IPAddr) int { return cmp.Compare(len(shortIP(a.IP)), len(shortIP(b.IP))) })
			ip, _ := netip.AddrFromSlice(shortIP(found[0].IP))
			return ip, nil
		}
		if err == nil {
			err = fmt.Errorf("%s resolves to no IP address", host)
		}
		if time.Since(started) >= nameResolveTimeout {
			return netip.Addr{}, err
		}
		if !warned {
			log.Warn("this broker's host name doesn't resolve yet; retrying", "host", host, "error", err)
		}
		if !wake.Sleep(ctx, nameLookupBackoff) {
			return netip.Addr{}, context.Cause(ctx)
		}
	}
}

// MisleadsOtherMachines reports whether ip, the address of this broker's advertised host, would make other machines
// contact themselves. Debian maps a machine's own name to 127.0.1.1. A loopback address is right if it was asked for,
// or if the whole cluster is on this machine, as its seeds show.
func MisleadsOtherMachines(ctx context.Context, resolver gossip.Resolver, host string, ip netip.Addr,
	join []string) bool {
	if !ip.IsLoopback() || config.IsLoopback(strings.ToLower(host)) {
		return false
	}
	if resolver == nil {
		resolver = net.DefaultResolver
	}
	ctx, cancel := context.WithTimeout(ctx, routeLookupTimeout)
	defer cancel()
	isElsewhere := func(seed string) bool {
		seedHost, _, _ := net.SplitHostPort(seed)
		if config.IsLoopback(seedHost) {
			return false
		}
		found, _ := resolver.LookupIPAddr(ctx, seedHost) // a name that doesn't resolve yet isn't this machine's
		return len(found) == 0 || slices.ContainsFunc(found, func(a net.IPAddr) bool { return !a.IP.IsLoopback() })
	}
	return len(join) == 0 || slices.ContainsFunc(join, isElsewhere)
}

// shortIP returns the 4-byte form of an IPv4 address. Other addresses are returned unchanged.
func shortIP(ip net.IP) net.IP {
	if v4 := ip.To4(); v4 != nil {
		return v4
	}
	return ip
}

// OwnAddress returns the local address that routes to the --join addresses. It falls back to the first address of a
// non-loopback interface, and finally to the loopback address.
func OwnAddress(ctx context.Context, join []string) netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, routeLookupTimeout)
	defer cancel()
	for _, name := range join {
		// Dialing UDP only selects a route and a local address; it sends no packet.
		c, err := (&net.Dialer{}).DialContext(ctx, "udp", name)
		if err != nil {
			continue
		}
		local, err := netip.ParseAddrPort(c.LocalAddr().String())
		_ = c.Close()
		if err == nil && !local.Addr().IsLoopback() && !local.Addr().IsUnspecified() {
			return local.Addr().Unmap().WithZone("")
		}
	}
	best := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	// If this fails, the list is empty and the loopback address is returned.
	addresses, _ := net.InterfaceAddrs()
	for _, a := range addresses {
		p, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		ip := p.Addr().Unmap()
		if !ip.IsGlobalUnicast() { // for example, a loopback or link-local address
			continue
		}
		isFirstIPv4 := ip.Is4() && !best.Is4()
		if best.IsLoopback() || isFirstIPv4 {
			best = ip.WithZone("")
		}
	}
	return best
}

// DialFrom returns a function that connects to other brokers. If this broker's internal port is at a loopback address,
// the function uses that address as the source address, so that a proxy between several brokers on one machine can tell
// them apart. Otherwise DialFrom returns nil, and the system chooses the address.
func DialFrom(internal string) func(ctx context.Context, network, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(internal)
	a, err := netip.ParseAddr(host)
	if err != nil || !a.IsLoopback() {
		return nil
	}
	return (&net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(a, 0))}).DialContext
}

// RegisteredEndpoints returns the client endpoints that this broker registers with the controller. Other brokers return
// them in Metadata responses. The host of each endpoint is the listener's advertised host if there is one, otherwise
// its listen host, and for a wildcard address the inter-broker host. boundPort returns 0 if the port is unknown.
func RegisteredEndpoints(
	listeners []config.Listener, interBrokerHost string, boundPort func(config.Listener) int,
) []metadata.Endpoint {
	var list []metadata.Endpoint
	for _, l := range listeners {
		e := metadata.Endpoint{Listener: l.Name, Host: l.AdvertisedHost, Port: l.AdvertisedPort}
		if e.Host == "" {
			host, port, err := net.SplitHostPort(l.Addresses[0])
			if err != nil {
				continue
			}
			e.Host = cmp.Or(ReachableHost(host), interBrokerHost)
			n, _ := strconv.Atoi(port)
			e.Port = int32(n)
			if bound := boundPort(l); bound > 0 {
				e.Port = int32(bound)
			}
		}
		list = append(list, e)
	}
	return list
}

// LocalListeners returns the names of the listeners that are bound to loopback and have no advertised host. Other
// brokers would advertise them to remote clients, which can't reach them. If host, this broker's inter-broker host, is
// a loopback address too, the whole cluster is on one machine and the result is nil.
func LocalListeners(listeners []config.Listener, host string) (names []string) {
	if config.IsLoopback(host) {
		return nil
	}
	for _, l := range listeners {
		at, _, _ := net.SplitHostPort(l.Addresses[0])
		if l.AdvertisedHost == "" && config.IsLoopback(at) {
			names = append(names, l.Name)
		}
	}
	return names
}
