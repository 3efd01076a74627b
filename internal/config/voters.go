package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// Kafka's configs list the controllers of a cluster, and quorum.go parses that list. This file converts the list to
// kbroker's own settings, such as --join. If the nodes run on different machines, the listed controller ports are not
// used, and the nodes discover each other on gossipPort.
//
// If all nodes run on one machine, each needs its own ports. In that case, a controller's port becomes its --internal
// port, and its --gossip port is lower by gossipPortOffset, so that the other nodes can derive it. Brokers without the
// controller role use free ports.

const (
	quorumVoters     = "controller.quorum.voters"
	bootstrapServers = "controller.quorum.bootstrap.servers"

	// gossipPortOffset is the difference between the defaults of --internal and --gossip.
	gossipPortOffset = 9093 - 7946
	// httpPortOffset is the difference between the defaults of --http and --listen.
	httpPortOffset = 9644 - 9092
)

// gossipPort is the default port for discovery.
var gossipPort = strings.TrimPrefix(defaultGossip, ":")

// voter is a controller that is listed in Kafka's configs.
type voter struct {
	id   string // empty if the setting has no IDs
	host string
	port int
}

// ListedController is a controller in Kafka's configs.
type ListedController struct {
	// Address is the listed HOST:PORT.
	Address string
	// Gossip is the HOST:PORT at which that node is expected to listen for gossip.
	Gossip string
	// OtherGossip is a second HOST:PORT at which it may listen instead, or empty.
	OtherGossip string
}

// clusterOfVoters makes the node part of the cluster that Kafka's settings describe, and reports whether the settings
// describe a cluster at all. An explicit --gossip or --internal is kept.
//
// Kafka's settings contain no shared secret. Unless a cluster key is set, the key is derived from the cluster ID. Such
// a key is weak, but no worse than Kafka's PLAINTEXT controller port, which has no protection at all. The broker logs a
// warning if its ports may be reachable in more places than that one.
func (b *builder) clusterOfVoters() (bool, error) {
	f, err := b.readFormat()
	if err != nil {
		return false, err
	}
	q, err := b.quorumOf(f)
	if q == nil || err != nil {
		return false, err
	}
	s := q.setting
	if err := b.checkSecuredControllers(); err != nil {
		return false, propertyProblem(s)("%v", err)
	}
	local := 0
	for _, v := range q.controllers {
		if IsLoopback(v.host) {
			local++
		}
	}
	switch local {
	case 0:
		err = b.joinMachines(s, q.controllers)
	case len(q.controllers):
		err = b.joinOnOneMachine(s, q.controllers)
	default:
		err = fmt.Errorf("some controllers use localhost and others don't, but localhost is a different machine on each "+
			"node. Use names that all nodes can reach, use localhost for all controllers, or use --%s", ownJoin)
	}
	if err != nil {
		return false, propertyProblem(s)("%v", err)
	}
	for i, v := range q.controllers {
		b.controllers = append(b.controllers, ListedController{
			Address: net.JoinHostPort(v.host, strconv.Itoa(v.port)), Gossip: b.own[ownJoin].values[i]})
	}
	if joins := b.own[ownJoin].values; len(joins) > len(b.controllers) { // see joinOnOneMachine
		b.controllers[0].OtherGossip = joins[1]
	}
	if q.bootstrapNodes > 0 {
		b.own[ownBootstrapExpect] = ownValue{values: []string{strconv.Itoa(q.bootstrapNodes)}, origin: s.Origin}
	}
	b.votersFrom = s.Name
	return true, nil
}

// usesKafkaQuorum reports whether Kafka's settings list the controllers, and no --join replaces them. That includes a
// broker that is the only voter, which others can join once it has --bootstrap-expect.
func (b *builder) usesKafkaQuorum() bool {
	if b.votersFrom != "" {
		return true
	}
	_, static := b.get(quorumVoters)
	_, dynamic := b.get(bootstrapServers)
	return (static || dynamic) && b.own[ownJoin].joined() == ""
}

// hasOneLocalVoter reports whether Kafka's settings list a single controller, on loopback. If that node is also a
// broker, it keeps the default HTTP port, which deriveHTTPPort may give to another node.
func (b *builder) hasOneLocalVoter() bool {
	s, static := b.get(quorumVoters)
	if !static {
		s, _ = b.get(bootstrapServers)
	}
	voters, _ := votersOf(SplitList(s.Value))
	return b.usesKafkaQuorum() && len(voters) == 1 && IsLoopback(voters[0].host)
}

// checkSecuredControllers returns an error if the controller listener uses TLS or SASL, but no cluster key or
// inter-broker certificate is set. kbroker nodes authenticate each other with the cluster key, not with Kafka's key
// stores and credentials. The default key is derived from the cluster ID, which every client can read, so anyone could
// join a cluster that the operator meant to secure.
func (b *builder) checkSecuredControllers() error {
	if b.hasKey() || b.own[ownInternalCert].joined() != "" || b.insecureCluster() {
		return nil
	}
	protocols, err := b.protocols()
	if err != nil {
		return err
	}
	for _, name := range b.upper("controller.listener.names") {
		if p := protocols[name]; p != Plaintext {
			return fmt.Errorf("the controller listener %s uses %s, but kbroker nodes authenticate each other with a cluster "+
				"key, and none is set. Set the same secret in %s or %s on all nodes, or set %s=true", name, p,
				Environment(ownClusterKey), Environment(ownClusterKeyFile), Environment(ownInsecureCluster))
		}
	}
	return nil
}

func (b *builder) hasKey() bool {
	return b.own[ownClusterKey].joined() != "" || b.own[ownClusterKeyFile].joined() != ""
}

func (b *builder) insecureCluster() bool {
	return normalizeBool(b.own[ownInsecureCluster].joined()) == "true"
}

// joinMachines sets --join for controllers on other machines.
func (b *builder) joinMachines(s Setting, voters []voter) error {
	join := ownValue{origin: s.Origin}
	for i, v := range voters {
		if slices.ContainsFunc(voters[:i], func(o voter) bool { return o.host == v.host }) {
			return fmt.Errorf("the host %s is listed twice, but controllers can share a host only if all of them use "+
				"localhost. Give each controller its own host, or use --%s",
				v.host, ownJoin)
		}
		join.values = append(join.values, net.JoinHostPort(v.host, gossipPort))
	}
	b.own[ownJoin] = join
	b.avoidClientPort()
	b.bindToControllerHost()
	return b.deriveClusterKey(s)
}

// bindToControllerHost binds the internal and gossip ports to the IP address of the controller listener, if no key of
// the user's protects them. Kafka's controller is reachable only there.
func (b *builder) bindToControllerHost() {
	ip, named := b.controllerIP()
	advertised, err := b.own[ownClusterAdvertise].advertisedHost()
	if !named || b.hasKey() || advertised != "" || err != nil {
		return
	}

	listeners, _ := b.get("listeners")
	bound := map[string]ownValue{}
	for name, fallback := range map[string]string{ownInternal: defaultInternal, ownGossip: defaultGossip} {
		v := b.own[name]
		host, port, _ := net.SplitHostPort(cmp.Or(v.joined(), fallback))
		switch {
		case v.origin.Kind == FromDefault || v.joined() == "":
			bound[name] = ownValue{values: []string{net.JoinHostPort(ip, port)}, origin: listeners.Origin}
		case host != ip:
			return // the user has chosen another network for the nodes
		}
	}
	maps.Copy(b.own, bound)
}

// controllerIP returns the host of the node's controller listener, if that is one IP address.
func (b *builder) controllerIP() (ip string, ok bool) {
	host := b.controllerListener().host
	address, err := netip.ParseAddr(host)
	return host, err == nil && !address.IsUnspecified()
}

// isBoundToControllerHost reports whether the node can be reached only where Kafka's controller could.
func (b *builder) isBoundToControllerHost(c *Cluster) bool {
	ip, named := b.controllerIP()
	internal, _, _ := net.SplitHostPort(c.Internal)
	gossip, _, _ := net.SplitHostPort(c.Gossip)
	return named && internal == ip && gossip == ip
}

// joinOnOneMachine sets --join for controllers on this machine, and gives this node its own ports.
func (b *builder) joinOnOneMachine(s Setting, voters []voter) error {
	self := voter{host: "127.0.0.1"}
	if b.roles().controller {
		self.port = b.controllerListener().port
	}
	join := ownValue{origin: s.Origin}
	for _, v := range voters {
		if v.port <= gossipPortOffset {
			return fmt.Errorf("the default --%s port is derived from the controller port, and port %d is too low for that. "+
				"Use a controller port from %d to 65535, or form the cluster with --%s",
				ownGossip, v.port, gossipPortOffset+1, ownJoin)
		}
		join.values = append(join.values, v.gossip())
		matchesByPort := v.id == "" && v.port == self.port
		if b.hasNodeID(v.id) || matchesByPort {
			self = v
		}
	}
	// A broker that is the only voter uses the default gossip port when it gets --bootstrap-expect, which needs a key.
	joinsOnlyVoter := len(voters) == 1 && voters[0] != self
	standard := net.JoinHostPort(voters[0].host, gossipPort)
	if joinsOnlyVoter && b.hasKey() && standard != voters[0].gossip() {
		join.values = append(join.values, standard)
	}
	b.own[ownJoin], b.oneMachine = join, true
	for name, address := range map[string]string{ownGossip: self.gossip(),
		ownInternal: net.JoinHostPort(self.host, strconv.Itoa(self.port))} {
		if b.own[name].joined() == "" {
			b.own[name] = ownValue{values: []string{address}, origin: s.Origin}
		}
	}
	return nil
}

// gossip returns the --gossip address of a node whose --internal is v. Port 0 means any free port.
func (v voter) gossip() string {
	return net.JoinHostPort(v.host, strconv.Itoa(max(0, v.port-gossipPortOffset)))
}

// controllerListener returns the node's first controller listener, or the zero value if it has none.
func (b *builder) controllerListener() endpoint {
	controllers := b.upper("controller.listener.names")
	listeners, _ := b.get("listeners")
	for _, s := range SplitList(listeners.Value) {
		if e, err := parseEndpoint(s); err == nil && slices.Contains(controllers, e.name) {
			return e
		}
	}
	return endpoint{}
}

// unusedControllerListeners returns the addresses of the controller listeners, except those whose port is also the port
// of one of kbroker's listeners.
func (b *builder) unusedControllerListeners(c *Config) (addresses []string) {
	used := append([]string{c.HTTP, c.Registry.Address}, c.Registry.IfFree...)
	if c.Cluster != nil {
		used = append(used, c.Cluster.Internal, c.Cluster.Gossip)
	}
	for _, l := range c.Listeners {
		used = append(used, l.Addresses...)
	}
	controllers := b.upper("controller.listener.names")
	listeners, _ := b.get("listeners")
	for _, s := range SplitList(listeners.Value) {
		e, err := parseEndpoint(s)
		if err != nil || e.port == 0 || !slices.Contains(controllers, e.name) {
			continue
		}
		samePort := func(address string) bool { return strings.HasSuffix(address, ":"+strconv.Itoa(e.port)) }
		if !slices.ContainsFunc(used, samePort) {
			addresses = append(addresses, e.address())
		}
	}
	return addresses
}

// votersOf parses entries of the form ID@HOST:PORT or HOST:PORT.
func votersOf(entries []string) (voters []voter, err error) {
	if len(entries) > MaxBootstrapExpect {
		return nil, fmt.Errorf("%d controllers are listed, but at most %d are supported", len(entries), MaxBootstrapExpect)
	}
	for _, entry := range entries {
		id, address, ok := strings.Cut(entry, "@")
		if !ok {
			id, address = "", entry
		}
		if _, rest, named := strings.Cut(address, "://"); named { // Kafka accepts a listener name in bootstrap servers
			address = rest
		}
		host, port, err := net.SplitHostPort(address)
		n, e := strconv.Atoi(port)
		if err != nil || e != nil || n < 1 || n > 65535 || host == "" {
			return nil, fmt.Errorf("%q is not ID@HOST:PORT or HOST:PORT", entry)
		}
		if host == "localhost" || host == "0.0.0.0" {
			host = "127.0.0.1"
		}
		voters = append(voters, voter{id, host, n})
	}
	return voters, nil
}

// avoidClientPort moves --internal to another port if a client listener uses the default --internal port. A valid Kafka
// configuration can do that, for example on a node that has only the broker role and thus no controller listener.
func (b *builder) avoidClientPort() {
	endpoints, _, err := b.listenEndpoints()
	if err != nil || b.own[ownInternal].joined() != "" {
		return // resolveListeners reports the error
	}
	controllers := b.upper("controller.listener.names")
	port, _ := strconv.Atoi(strings.TrimPrefix(defaultInternal, ":"))
	taken := func(e endpoint) bool { return e.port == port && !slices.Contains(controllers, e.name) }
	for slices.ContainsFunc(endpoints, taken) {
		port += 100
	}
	b.own[ownInternal] = ownValue{values: []string{":" + strconv.Itoa(port)}}
}

// hasKeyOrClusterID reports whether the node has a cluster key, or a cluster ID to derive one from.
func (b *builder) hasKeyOrClusterID() bool {
	return b.hasKey() || len(b.clusterID.values) > 0
}

// deriveClusterKey derives the cluster key from the cluster ID, unless a key is set.
func (b *builder) deriveClusterKey(s Setting) error {
	switch {
	case b.hasKey():
	case b.hasKeyOrClusterID():
		b.own[ownClusterKey] = ownValue{values: []string{derivedKeyPrefix + b.clusterID.joined()}, origin: s.Origin}
	case !b.insecureCluster():
		return fmt.Errorf("a cluster is configured, but the nodes share no secret. Set the same CLUSTER_ID in the "+
			"environment of each node (kafka-storage random-uuid prints one), or set --%s", ownClusterKey)
	}
	return nil
}

// derivedKeyPrefix is the prefix of keys that are derived from a cluster ID.
const derivedKeyPrefix = quorumVoters + " "

// derivedKeyWarning returns the warning that is logged if the key is derived from the cluster ID.
func derivedKeyWarning(c *Cluster) string {
	describe := func(address string) string {
		host, _, _ := net.SplitHostPort(address)
		if host == "" || net.ParseIP(host).IsUnspecified() {
			return address + " (all interfaces)"
		}
		return address
	}
	return fmt.Sprintf("the cluster key is derived from CLUSTER_ID, so anyone who knows that ID and can reach the internal "+
		"address %s and the gossip address %s can join the cluster; set a secret key with --%s, or narrow the addresses "+
		"with --%s and --%s", describe(c.Internal), describe(c.Gossip), ownClusterKey, ownInternal, ownGossip)
}

// deriveHTTPPort gives a node its own HTTP port if the whole cluster runs on one machine. The HTTP port is the port of
// the node's first listener plus httpPortOffset, so the default listener port 9092 gives the default HTTP port 9644.
func (b *builder) deriveHTTPPort(c *Config) {
	v := b.own[ownHTTP]
	if !b.oneMachine || v.origin.Kind != FromDefault {
		return
	}
	address := b.own[ownInternal].joined() // a dedicated controller has no other listener
	if len(c.Listeners) > 0 {
		address = c.Listeners[0].Addresses[0]
	}
	host, _, _ := net.SplitHostPort(c.HTTP)
	_, port, _ := net.SplitHostPort(address)
	if n, _ := strconv.Atoi(port); n > 0 && n+httpPortOffset <= 65535 {
		c.HTTP = net.JoinHostPort(host, strconv.Itoa(n+httpPortOffset))
		b.own[ownHTTP] = ownValue{values: []string{c.HTTP}}
	}
}
