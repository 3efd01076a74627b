package listen

import (
	"bufio"
	"bytes"
	"encoding/hex"
	"net"
	"net/netip"
	"os"
	"strings"
)

// containerNetwork describes this process's network environment. It is needed to advertise the right address to clients
// that connect through a container's published port. Such clients can't reach the container's own address, but they can
// reach localhost if they run on the machine that published the port. The source address that the broker sees depends
// on the environment:
//
//	client                                            source address                         address to advertise
//	on the host, Docker Engine on Linux               the gateway                            localhost
//	the same, by the host's own address               the host's address                     localhost, or that address
//	on the host, Colima, rootless Docker              the gateway                            localhost
//	on the host, Docker Desktop                       192.168.65.1, or a public address      localhost
//	on the host, OrbStack                             the gateway, or another private one    localhost
//	on the host, rootless Podman                      the gateway, or the container itself   localhost
//	the same, with pasta                              loopback, or its own address           the address it used
//	on Windows, the engine in WSL2                    the gateway                            localhost
//	in a container of the same network                its own address there                  the container's address
//	in the container itself                           loopback, or the container itself      either
//	kubectl port-forward                              loopback                               loopback
//	in another pod of Kubernetes, or a task of ECS    an address of any network              the pod's address
//	anywhere, with the host's network                 its own address                        the address it used
//	on another machine, through DNAT                  its own address                        the --advertise address
//
// A broker in a container therefore assumes that a client used a published port if its source address is the gateway or
// is outside the container's network. The exception is an orchestrator such as Kubernetes, which routes between
// networks.
type containerNetwork struct {
	gateways map[netip.Addr]bool
	// isolated is set if only clients in the container's own network can reach it directly.
	isolated bool
	// routed is set if clients in any network can reach this process at its own address.
	routed bool
	// network returns the network of one of this machine's addresses; the zero value if unknown.
	network func(own netip.Addr) netip.Prefix
}

// published reports whether a client connected through a published port, not directly to the container's address.
func (n containerNetwork) published(own, client netip.Addr) bool {
	switch {
	case n.routed || own.IsLoopback() || client.IsLoopback():
		return false
	case n.gateways[client]:
		return true
	case !n.isolated:
		return false
	case client == own:
		return true
	}
	network := n.network(own)
	return network.IsValid() && !network.Contains(client)
}

// isNeighbor reports whether a client is on the container's own network, and isn't its gateway.
func (n containerNetwork) isNeighbor(own, client netip.Addr) bool {
	return n.network(own).Contains(client) && !n.gateways[client]
}

// findContainerNetwork detects the network environment from the files and environment variables that container engines
// and orchestrators create.
func findContainerNetwork() containerNetwork {
	n := containerNetwork{gateways: defaultGateways(), network: networkOf}
	for _, name := range []string{"KUBERNETES_SERVICE_HOST", "ECS_CONTAINER_METADATA_URI_V4",
		"ECS_CONTAINER_METADATA_URI"} {
		n.routed = n.routed || os.Getenv(name) != ""
	}
	for _, file := range []string{"/.dockerenv", "/run/.containerenv"} {
		if _, err := os.Stat(file); err == nil {
			n.isolated = !hostNetwork("/sys/class/net")
			n.routed = n.routed || !n.isolated
		}
	}
	return n
}

// hostNetwork reports whether a container uses the host's network. Such a container sees physical devices or a bridge,
// not just one end of a veth pair. dir is where the kernel lists interfaces.
func hostNetwork(dir string) bool {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	for _, e := range entries {
		for _, only := range []string{"/device", "/bridge"} {
			if _, err := os.Stat(dir + "/" + e.Name() + only); err == nil {
				return true
			}
		}
		// A container with a macvlan or ipvlan interface has an address of its own on the host's network.
		if b, err := os.ReadFile(dir + "/" + e.Name() + "/uevent"); err == nil &&
			(bytes.Contains(b, []byte("DEVTYPE=macvlan")) || bytes.Contains(b, []byte("DEVTYPE=ipvlan"))) {
			return true
		}
	}
	return false
}

// networkOf returns the network of one of the machine's addresses.
func networkOf(own netip.Addr) netip.Prefix {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return netip.Prefix{}
	}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && normalizeAddr(p.Addr()) == own {
			return p.Masked()
		}
	}
	return netip.Prefix{}
}

// Linux's routing tables.
const (
	routesIPv4 = "/proc/net/route"
	routesIPv6 = "/proc/net/ipv6_route"
)

// defaultGateways reads the gateways of the machine's default routes. Systems without these files have none.
func defaultGateways() map[netip.Addr]bool {
	found := map[netip.Addr]bool{}
	for path, parse := range map[string]func(line string) (netip.Addr, bool){routesIPv4: gatewayIPv4,
		routesIPv6: gatewayIPv6} {
		f, err := os.Open(path)
		if err != nil {
			continue
		}
		for s := bufio.NewScanner(f); s.Scan(); {
			if a, ok := parse(s.Text()); ok {
				found[a] = true
			}
		}
		_ = f.Close()
	}
	return found
}

// gatewayIPv4 returns the gateway of a default route, from a line of routesIPv4. The line's fields are interface,
// destination, gateway, flags and so on. Addresses are in hexadecimal, last byte first.
func gatewayIPv4(line string) (netip.Addr, bool) {
	f := strings.Fields(line)
	if len(f) < 3 || f[1] != "00000000" {
		return netip.Addr{}, false
	}
	b, err := hex.DecodeString(f[2])
	if err != nil || len(b) != 4 {
		return netip.Addr{}, false
	}
	a := netip.AddrFrom4([4]byte{b[3], b[2], b[1], b[0]})
	return a, !a.IsUnspecified()
}

// gatewayIPv6 returns the gateway of a default route, from a line of routesIPv6. The line's fields are destination, its
// prefix length, source, its prefix length, next hop and so on.
func gatewayIPv6(line string) (netip.Addr, bool) {
	f := strings.Fields(line)
	if len(f) < 5 || f[1] != "00" {
		return netip.Addr{}, false
	}
	b, err := hex.DecodeString(f[4])
	if err != nil || len(b) != 16 {
		return netip.Addr{}, false
	}
	a := netip.AddrFrom16([16]byte(b))
	return a, !a.IsUnspecified()
}
