package config

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"
)

// resolveTimeout bounds the lookup that determines whether the only bootstrap server is this machine.
const resolveTimeout = 2 * time.Second

// quorum is the cluster that Kafka's settings describe.
type quorum struct {
	// setting is the property that lists the controllers. Errors refer to it.
	setting Setting
	// controllers are the endpoints that this node contacts to discover the cluster.
	controllers []voter
	// bootstrapNodes is the number of nodes that bootstrap the cluster. It is 0 if this node is not one of them and only
	// joins.
	bootstrapNodes int
}

// nodeRoles is process.roles. A node without that setting has both roles.
type nodeRoles struct{ broker, controller bool }

func (b *builder) roles() nodeRoles {
	s, set := b.get("process.roles")
	return nodeRoles{broker: !controllerOnly(s.Value),
		controller: !set || slices.Contains(SplitList(s.Value), "controller")}
}

// quorumOf returns the cluster that Kafka's settings describe, or nil if they describe a single node.
func (b *builder) quorumOf(f loadedFormat) (*quorum, error) {
	b.useClusterID(f)
	if s, static := b.get(quorumVoters); static {
		return b.staticQuorum(s)
	}
	return b.dynamicQuorum(f)
}

// staticQuorum reads controller.quorum.voters.
func (b *builder) staticQuorum(s Setting) (*quorum, error) {
	roles, entries := b.roles(), SplitList(s.Value)
	voters, err := votersOf(entries)
	listed := slices.ContainsFunc(entries, func(entry string) bool {
		id, _, _ := strings.Cut(entry, "@")
		return b.hasNodeID(id)
	})
	single := len(entries) == 1 && roles.broker
	singleCombined := single && roles.controller
	switch {
	case single && listed:
		return nil, nil // this broker is the only voter, so it runs standalone
	case singleCombined && (err != nil || b.mayBeOwnController(voters[0])):
		return nil, nil
	case err != nil:
		return nil, propertyProblem(s)("%v", err)
	case !listed && (!roles.broker || singleCombined):
		return nil, propertyProblem(s)("this node has the controller role, but its node.id is not among the voters. Set " +
			"node.id to one of their IDs, or set process.roles=broker")
	}

	q := &quorum{setting: s, controllers: voters}
	if listed || (roles.controller && !IsLoopback(voters[0].host)) {
		q.bootstrapNodes = len(voters)
	}
	return q, nil
}

// mayBeOwnController reports whether the only voter, v, may be this node even though the IDs differ. That is the case
// if no node ID is configured, or if the voter's host is this machine.
func (b *builder) mayBeOwnController(v voter) bool {
	return b.givenNodeID().origin.Kind == FromDefault || IsLoopback(v.host) || b.isThisMachine(v.host)
}

// dynamicQuorum reads controller.quorum.bootstrap.servers and the options of kafka-storage format (KIP-853).
func (b *builder) dynamicQuorum(f loadedFormat) (*quorum, error) {
	roles := b.roles()
	s, given := b.get(bootstrapServers)
	servers, err := votersOf(SplitList(s.Value))
	if err != nil {
		return nil, propertyProblem(s)("%v", err)
	}

	q := &quorum{setting: s, controllers: servers}
	switch {
	case f.InitialControllers != "":
		if err := b.addInitialControllers(q, f); err != nil {
			return nil, err
		}
	case !given && !roles.broker:
		role, _ := b.get("process.roles")
		return nil, propertyProblem(role)("this node is a dedicated controller, but no controllers are configured. Set "+
			"%s, %s or --%s, or use the roles broker,controller", quorumVoters, bootstrapServers, ownBootstrapExpect)
	case !given && f.NoInitialControllers:
		return nil, fmt.Errorf("%s: --no-initial-controllers makes this node join an existing cluster, but no controllers "+
			"are configured. Set %s", f.origin.place(), bootstrapServers)
	case !given:
		return nil, nil
	case !roles.controller || f.NoInitialControllers:
	case f.Standalone:
		q.bootstrapNodes = 1
	case len(servers) == 1 && roles.broker && IsLoopback(servers[0].host), b.isBootstrapServer(servers):
		q.bootstrapNodes = len(servers)
	}

	// A broker that is the only voter runs standalone, without the gossip and internal listeners, in two cases: if its
	// address is localhost, as in Kafka's default server.properties, or if it has no usable cluster key.
	onlyVoter := roles.broker && q.bootstrapNodes == 1 && len(q.controllers) == 1
	if !onlyVoter {
		return q, nil
	}
	lacksKey := !b.hasKeyOrClusterID() && !b.insecureCluster()
	if IsLoopback(q.controllers[0].host) || lacksKey || b.hasSecuredControllers() {
		return nil, nil
	}
	return q, nil
}

func (b *builder) hasSecuredControllers() bool { return b.checkSecuredControllers() != nil }

// addInitialControllers adds the nodes that bootstrap the cluster to q.
func (b *builder) addInitialControllers(q *quorum, f loadedFormat) error {
	s := Setting{Name: "initial controllers", Value: f.InitialControllers, Origin: f.origin}
	initial, err := initialControllers(s.Value)
	if err != nil {
		return propertyProblem(s)("%v", err)
	}
	if q.setting.Name == "" {
		q.setting = s
	}
	if b.roles().controller && b.givenNodeID().origin.Kind == FromDefault {
		return propertyProblem(s)("node.id is not set, so kbroker can't tell whether this node is an initial controller. " +
			"Set node.id")
	}
	if b.roles().controller && slices.ContainsFunc(initial, func(v voter) bool { return b.hasNodeID(v.id) }) {
		q.bootstrapNodes = len(initial)
	}
	// Also contact the bootstrap servers, which may be load balancers. Omit a server if it is also an initial controller.
	// Loopback and other addresses can't be mixed, so also omit a server that differs from the initial controllers in that
	// respect.
	others := slices.DeleteFunc(q.controllers, func(server voter) bool {
		return IsLoopback(server.host) != IsLoopback(initial[0].host) || slices.ContainsFunc(initial, func(v voter) bool {
			return v.host == server.host && (v.port == server.port || !IsLoopback(v.host))
		})
	})
	q.controllers = append(initial, others...)
	return nil
}

// isBootstrapServer reports whether this node is one of the bootstrap servers. If several non-loopback servers are
// listed, this node is assumed to be one of them. The first nodes to discover each other then bootstrap the cluster,
// and later nodes join it.
func (b *builder) isBootstrapServer(servers []voter) bool {
	if IsLoopback(servers[0].host) {
		return slices.ContainsFunc(servers, func(v voter) bool { return v.port == b.controllerListener().port })
	}
	return len(servers) > 1 || b.isThisMachine(servers[0].host)
}

func (b *builder) hasNodeID(id string) bool {
	given := b.givenNodeID()
	return given.origin.Kind != FromDefault && trim(given.joined()) == id
}

// isThisMachine reports whether host is in this node's listeners, is the machine's name, or resolves to one of the
// machine's addresses.
func (b *builder) isThisMachine(host string) bool {
	machine, _ := os.Hostname()
	if label, _, _ := strings.Cut(host, "."); strings.EqualFold(machine, host) || strings.EqualFold(machine, label) {
		return true
	}
	own := slices.Concat(b.own[ownListen].values, b.own[ownAdvertise].values)
	for _, name := range []string{"listeners", "advertised.listeners"} {
		s, _ := b.get(name)
		own = append(own, SplitList(s.Value)...)
	}
	for _, address := range own {
		if _, rest, named := strings.Cut(address, "://"); named {
			address = rest
		}
		if name, _, _ := net.SplitHostPort(address); strings.EqualFold(name, host) {
			return true
		}
	}
	return resolvesToThisMachine(host)
}

func resolvesToThisMachine(host string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), resolveTimeout)
	defer cancel()
	// If the name doesn't resolve, assume that it belongs to another machine.
	resolved, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	local, _ := net.InterfaceAddrs()
	return slices.ContainsFunc(local, func(a net.Addr) bool {
		p, err := netip.ParsePrefix(a.String())
		return err == nil && slices.ContainsFunc(resolved, func(r netip.Addr) bool { return r.Unmap() == p.Addr().Unmap() })
	})
}
