package broker

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/kbroker/kbroker/internal/broker/listen"
	"github.com/kbroker/kbroker/internal/config"
)

// ownNameTimeout limits the lookup that shows whether the advertised host is this machine.
const ownNameTimeout = 2 * time.Second

// registrationName returns HOST@IP:PORT, which no other running broker has, and which a restart usually keeps.
func registrationName(ctx context.Context, cfg *config.Config) string {
	host, _ := os.Hostname() // the address is enough
	ip, port, _ := net.SplitHostPort(cfg.Listeners[0].Addresses[0])
	if port == "0" {
		port = "pid" + strconv.Itoa(os.Getpid())
	}
	ip = cmp.Or(listen.ReachableHost(ip), listen.OwnAddress(ctx, nil).String())
	return fmt.Sprintf("%s@%s", host, net.JoinHostPort(ip, port))
}

// clusterHost returns the host at which the other brokers reach this one. It prefers the name that Kafka would use,
// because that stays valid when the container is re-created. A name that leads to a published port won't do.
func (m *meetingLoop) clusterHost(ctx context.Context) string {
	z := m.cfg.ZooKeeper
	bound, _, _ := net.SplitHostPort(z.Cluster.Gossip)
	if host := cmp.Or(z.Cluster.Advertise, bound); host != "" {
		return host
	}
	if z.BrokerHost != "" && isThisMachine(ctx, z.BrokerHost) {
		return z.BrokerHost
	}
	return listen.OwnAddress(ctx, z.Servers).String()
}

// isThisMachine reports whether all addresses of a host are addresses of this machine, other than loopback.
func isThisMachine(ctx context.Context, host string) bool {
	ctx, cancel := context.WithTimeout(ctx, ownNameTimeout)
	defer cancel()
	resolved, _ := net.DefaultResolver.LookupIPAddr(ctx, host) // after an error, the list is empty
	own, _ := net.InterfaceAddrs()
	isForeign := func(r net.IPAddr) bool {
		return r.IP.IsLoopback() || !slices.ContainsFunc(own, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(r.IP)
		})
	}
	return len(resolved) > 0 && !slices.ContainsFunc(resolved, isForeign)
}
