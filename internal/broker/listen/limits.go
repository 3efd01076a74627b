package listen

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/kbroker/kbroker/internal/auth/quota/rate"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/wire"
)

const (
	// clientFileShare limits client connections to 1/clientFileShare of the process's file descriptors. The rest is
	// reserved for segment files, so that a flood of connections can't make writes fail.
	clientFileShare = 2
	// frameMemoryShare limits the buffers of in-flight requests to 1/frameMemoryShare of the memory budget. A single
	// request may exceed this limit, so that the largest valid request can be handled even on the smallest machine.
	frameMemoryShare = 4
	// responseMemoryShare limits unsent responses to 1/responseMemoryShare of the memory budget, within these bounds.
	responseMemoryShare                  = 4
	minResponseMemory, maxResponseMemory = 32 << 20, 512 << 20
	// hostLookupTimeout limits the lookup of one host in max.connections.per.ip.overrides.
	hostLookupTimeout = time.Second
)

// connectionSettings are the dynamic connection limits.
var connectionSettings = [...]string{"max.connections", "max.connections.per.ip", "max.connections.per.ip.overrides",
	"max.connection.creation.rate"}

const (
	maxConnections = "max.connections"
	creationRate   = "max.connection.creation.rate"
)

var listenerSettings = [...]string{maxConnections, creationRate}

// Limits reads the limits of connections and requests from the settings.
func Limits(ctx context.Context, cfg *config.Config, l config.Layers, memoryBudget int64) (wire.Limits, error) {
	limits := wire.DefaultLimits()
	limits.MaxRequestBytes = cfg.Static.Int("socket.request.max.bytes")
	if n := cfg.Static.Long("queued.max.request.bytes"); n > 0 {
		limits.FrameMemory = n
	} else {
		limits.FrameMemory = memoryBudget / frameMemoryShare
	}
	limits.ResponseMemory = min(max(memoryBudget/responseMemoryShare, minResponseMemory), maxResponseMemory)
	if ms := cfg.Static.Long("connections.max.idle.ms"); ms > 0 {
		limits.IdleTimeout = time.Duration(min(ms, int64(maxIdleTimeout/time.Millisecond))) * time.Millisecond
	} else if ms < 0 {
		limits.IdleTimeout = 0
	}
	limits.MaxConnections = connectionLimit(l.Int(config.Broker, maxConnections))
	if files, known := MaxOpenFiles(); known && (limits.MaxConnections > files/clientFileShare) {
		limits.MaxConnections = files / clientFileShare
	}
	limits.MaxConnectionsPerIP = connectionLimit(l.Int(config.Broker, "max.connections.per.ip"))
	limits.ConnectionsPerSecond = l.Int(config.Broker, creationRate)
	limits.RateWindows = rate.Windows{Number: cfg.Static.Int("quota.window.num"),
		Size: time.Duration(cfg.Static.Int("quota.window.size.seconds")) * time.Second}
	limits.Listeners = map[string]wire.ListenerLimits{}
	for _, listener := range cfg.Listeners {
		var own wire.ListenerLimits
		if n, set := l.Listener(listener.Name, maxConnections); set {
			own.MaxConnections = connectionLimit(n)
		}
		if n, set := l.Listener(listener.Name, creationRate); set {
			own.ConnectionsPerSecond = n
		}
		limits.Listeners[listener.Name] = own
	}
	var err error
	limits.MaxConnectionsPerIPOverrides, err = connectionOverrides(ctx,
		l.Effective(config.Broker, "max.connections.per.ip.overrides"))
	return limits, err
}

// maxIdleTimeout caps connections.max.idle.ms, so that it doesn't overflow a time.Duration.
const maxIdleTimeout = 100 * 365 * 24 * time.Hour

// connectionLimit converts one of Kafka's connection limits to a value for wire.Limits. In Kafka, 0 allows no
// connections, which wire.Limits expresses as wire.None.
func connectionLimit(n int) int {
	if n <= 0 {
		return wire.None
	}
	return n
}

// connectionOverrides parses max.connections.per.ip.overrides. It resolves each host once, and applies the limit to
// each of the host's addresses. If it returns an error, the returned limits are incomplete but valid.
func connectionOverrides(ctx context.Context, value string) (map[netip.Addr]int, error) {
	set, err := config.NewStatic(config.Setting{Name: "max.connections.per.ip.overrides", Value: value})
	if err != nil {
		return nil, err
	}
	byHost, err := set.ConnectionOverrides()
	if err != nil || len(byHost) == 0 {
		return nil, err
	}
	limits := map[netip.Addr]int{}
	for host, n := range byHost {
		if a, err := netip.ParseAddr(host); err == nil {
			limits[a.Unmap()] = n
			continue
		}
		lookup, cancel := context.WithTimeout(ctx, hostLookupTimeout)
		addrs, lookupErr := net.DefaultResolver.LookupNetIP(lookup, "ip", host)
		cancel()
		if lookupErr != nil {
			err = fmt.Errorf(
				"max.connections.per.ip.overrides: can't resolve host %q: %w; use an address or a host name that resolves",
				host, lookupErr)
		}
		for _, a := range addrs {
			limits[a.Unmap()] = n
		}
	}
	return limits, err
}

// DynamicLimits returns the values of the connection limits that can change at run time, for comparison with earlier
// values.
func DynamicLimits(cfg *config.Config, layers config.Layers) []string {
	var values []string
	for _, name := range connectionSettings {
		values = append(values, layers.Effective(config.Broker, name))
	}
	for _, listener := range cfg.Listeners {
		for _, name := range listenerSettings {
			n, set := layers.Listener(listener.Name, name)
			values = append(values, fmt.Sprint(n, set))
		}
	}
	return values
}
