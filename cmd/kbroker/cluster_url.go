package main

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/cli/connection"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// clusterPort is brokerPort for commands that work on a whole cluster. It also accepts another broker, if the
// configured one is in its cluster.
func (t target) clusterPort(ctx context.Context) (connection.HTTPPort, error) {
	port, err := t.brokerPort(ctx)
	if _, isOther := errors.AsType[otherBrokerError](err); isOther && isInClusterAt(ctx, t.cfg, port) {
		return port, nil
	}
	return port, err
}

// isInClusterAt reports whether the broker that cfg describes is known to run in the cluster behind an HTTP port.
func isInClusterAt(ctx context.Context, cfg *config.Config, port connection.HTTPPort) bool {
	ctx, cancel := context.WithTimeout(ctx, listenersTimeout)
	defer cancel()
	status, _, err := fetchClusterStatus(ctx, port)
	if err != nil || storesOtherCluster(cfg, status.ClusterID) {
		return false
	}
	return slices.ContainsFunc(status.Nodes, func(n httpapi.NodeStatus) bool { return isConfiguredBroker(cfg, n) })
}

// storesOtherCluster reports whether a configured data directory has a readable cluster ID other than the given one.
// The default directory proves nothing, because the broker's command line may have named another.
func storesOtherCluster(cfg *config.Config, clusterID string) bool {
	if cfg.InMemory() || isDefault(cfg, "data-dir") {
		return false
	}
	return slices.ContainsFunc(cfg.DataDirs, func(dir string) bool {
		stored, err := dirs.ReadIdentity(vfs.OS(), dir)
		return err == nil && stored.ClusterID != "" && stored.ClusterID != clusterID
	})
}

// isConfiguredBroker reports whether a node is a live broker on this machine, with the port and node ID of cfg.
func isConfiguredBroker(cfg *config.Config, n httpapi.NodeStatus) bool {
	if n.State == httpapi.NodeFenced || n.State == httpapi.NodeMissing {
		return false
	}
	if !isDefault(cfg, "node-id") && n.ID != cfg.NodeID {
		return false
	}
	ports := advertisedPorts(cfg)
	if !slices.ContainsFunc(n.Endpoints, func(e string) bool { return slices.Contains(ports, portOf(e)) }) {
		return false
	}
	// An advertised host may be that of a proxy, or of a container's published port.
	host, _, err := net.SplitHostPort(n.Internal)
	return err == nil && config.IsThisMachine(host)
}

// advertisedPorts returns the ports with which the configured broker registers in its cluster.
func advertisedPorts(cfg *config.Config) (ports []string) {
	for _, l := range cfg.Listeners {
		ports = append(ports, portOf(l.Addresses[0]))
		if l.AdvertisedPort > 0 {
			ports = append(ports, strconv.Itoa(int(l.AdvertisedPort)))
		}
	}
	return ports
}
