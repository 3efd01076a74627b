package config

import (
	"cmp"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// ParseZooKeeper parses a value of zookeeper.connect. Only Servers and Chroot are set in the result.
func ParseZooKeeper(connect string) (z ZooKeeper, err error) {
	if problem := z.parse(unquote(trim(connect))); problem != "" {
		return z, errors.New(problem)
	}
	return z, nil
}

// UsesZooKeeper reports whether the broker's zookeeper.connect names z. Without that property, the broker counts as one
// with Kafka's former default, a ZooKeeper on this machine.
func (c *Config) UsesZooKeeper(z ZooKeeper) bool {
	own, err := ParseZooKeeper(cmp.Or(c.zooKeeperConnect, "localhost:2181"))
	if err != nil || own.Chroot != z.Chroot {
		return false
	}
	return slices.ContainsFunc(own.Servers, func(a string) bool {
		return slices.ContainsFunc(z.Servers, func(b string) bool { return isSameServer(a, b) })
	})
}

func isSameServer(a, b string) bool {
	hostA, portA, _ := net.SplitHostPort(a)
	hostB, portB, _ := net.SplitHostPort(b)
	bothLoopback := IsLoopback(hostA) && IsLoopback(hostB)
	return portA == portB && (hostA == hostB || bothLoopback)
}

// IsThisMachine reports whether a host is a loopback host, or resolves to an address of this machine.
func IsThisMachine(host string) bool { return IsLoopback(host) || resolvesToThisMachine(host) }

// AdvertisesOtherContainer reports whether the settings are those of a broker elsewhere: they advertise a container's
// name, and no advertised name leads here. Other addresses prove nothing, because they may be those of published ports.
func (c *Config) AdvertisesOtherContainer() bool {
	namesContainer := false
	for _, l := range c.Listeners {
		host := l.AdvertisedHost
		if host == "" || IsLoopback(host) {
			continue
		}
		if resolvesToThisMachine(host) {
			return false
		}
		namesContainer = namesContainer || !strings.ContainsAny(host, ".:")
	}
	return namesContainer
}

// PlaintextAddresses returns where a tool may reach the listeners without TLS and SASL, the most promising address
// first. ownHost is the address of this machine for the listeners on all interfaces.
//
// A tool gets the other brokers' advertised addresses of the listener that it uses, so those that containers can reach
// come first. An advertised loopback address leads to this broker only from the container's host, and comes last.
func (c *Config) PlaintextAddresses(ownHost string) []string {
	var advertised, direct, onHost []string
	for _, l := range c.Listeners {
		if l.Protocol != Plaintext {
			continue
		}
		own := l.AddressFrom(ownHost)
		switch {
		case l.PublishedHost != "":
			advertised, onHost = append(advertised, own), append(onHost, l.AddressFrom(l.PublishedHost))
		case l.AdvertisedHost == "":
			advertised = append(advertised, own)
		case IsLoopback(l.AdvertisedHost):
			direct, onHost = slices.Insert(direct, 0, own), append(onHost, l.advertised())
		default:
			advertised, direct = append(advertised, l.advertised()), append(direct, own)
		}
	}
	return slices.Concat(advertised, direct, onHost)
}

// AddressFrom returns the listener's first address, with ownHost in place of a wildcard.
func (l Listener) AddressFrom(ownHost string) string {
	host, port, _ := net.SplitHostPort(l.Addresses[0])
	if a, err := netip.ParseAddr(host); host == "" || (err == nil && a.IsUnspecified()) {
		host = ownHost
	}
	return net.JoinHostPort(host, port)
}
