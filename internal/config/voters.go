package config

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// A cluster of Kafka names its controllers in each node's settings. They are where a node looks for the others, and how
// many nodes form the cluster. Kafka's port of a controller isn't used: brokers hear of one another at gossipPort.
//
// On one machine each node needs ports of its own. There a controller's port is its --internal, and its --gossip is
// gossipBelow less, so that the others know it, too. Brokers that are no controllers take free ports.

const (
	quorumVoters     = "controller.quorum.voters"
	bootstrapServers = "controller.quorum.bootstrap.servers"

	// gossipBelow is the difference between the defaults of --internal and --gossip.
	gossipBelow = 9093 - 7946
	// httpAbove is the difference between the defaults of --http and --listen.
	httpAbove = 9644 - 9092
)

// gossipPort is where brokers hear of one another by default.
var gossipPort = strings.TrimPrefix(defaultGossip, ":")

// voter is a controller that Kafka's settings name.
type voter struct {
	id   string // empty: the setting has no ids
	host string
	port int
}

// clusterOfVoters makes the node part of a cluster if Kafka's settings name controllers that are other processes. It
// reports whether it did. Settings of --gossip and --internal that are given stay.
//
// Such settings have no secret, so the cluster's key is made of its id: Kafka doesn't protect a PLAINTEXT port
// either. The log says so.
func (b *builder) clusterOfVoters() (bool, error) {
	s, founds, err := b.otherControllers()
	if s.Name == "" || err != nil {
		return false, err
	}
	voters, err := votersOf(SplitList(s.Value))
	if err != nil {
		return false, propertyProblem(s)("%v", err)
	}
	if err := b.checkSecuredControllers(); err != nil {
		return false, propertyProblem(s)("%v", err)
	}
	local := 0
	for _, v := range voters {
		if IsLoopback(v.host) {
			local++
		}
	}
	switch local {
	case 0:
		err = b.joinMachines(s, voters)
	case len(voters):
		founds, err = b.joinOnOneMachine(s, voters, founds)
	default:
		err = fmt.Errorf("localhost is another machine for each node (allowed: names that all nodes can reach, or localhost "+
			"for all of them, or --%s)", ownJoin)
	}
	if err != nil {
		return false, propertyProblem(s)("%v", err)
	}
	if founds {
		b.own[ownBootstrapExpect] = ownValue{values: []string{strconv.Itoa(len(voters))}, origin: s.Origin}
	}
	b.votersFrom = s.Name
	return true, nil
}

// checkSecuredControllers refuses settings that ask for TLS or logins between controllers while nothing would keep
// strangers out: Kafka's keys and logins don't apply between nodes here, and every client learns the cluster's id.
func (b *builder) checkSecuredControllers() error {
	if b.hasKey() || b.own[ownInternalCert].joined() != "" || truth(b.own[ownInsecureCluster].joined()) == "true" {
		return nil
	}
	protocols, err := b.protocols()
	if err != nil {
		return err
	}
	for _, name := range b.upper("controller.listener.names") {
		if p := protocols[name]; p != Plaintext {
			return fmt.Errorf("the controllers' listener %s uses %s, but nodes know each other by a key, and there is none "+
				"(allowed: the same secret in %s or %s on all nodes, or %s=true)", name, p, Environment(ownClusterKey),
				Environment(ownClusterKeyFile), Environment(ownInsecureCluster))
		}
	}
	return nil
}

func (b *builder) hasKey() bool {
	return b.own[ownClusterKey].joined() != "" || b.own[ownClusterKeyFile].joined() != ""
}

// otherControllers returns the setting that names the controllers, if there are others than this node. founds says that
// this node is one of them.
func (b *builder) otherControllers() (s Setting, founds bool, err error) {
	roles, set := b.get("process.roles")
	only, never := controllerOnly(roles.Value), set && !slices.Contains(SplitList(roles.Value), "controller")
	s, given := b.get(quorumVoters)
	entries := SplitList(s.Value)
	listed := b.listed(entries)
	switch {
	case given && only && !listed:
		return s, false, propertyProblem(s)("process.roles makes this node a controller, and none of them has its node.id " +
			"(allowed: one of their ids as node.id)")
	case given && len(entries) == 1 && never && b.cannotJoin(entries[0]):
		b.warn(s.Origin, "this broker serves alone, without that controller: to form a cluster, all nodes need the same "+
			"CLUSTER_ID or --%s", ownClusterKey)
		return Setting{}, false, nil
	case given && (len(entries) > 1 || only || never && !listed):
		return s, !never || listed, nil
	case given || !only && !never:
		return Setting{}, false, nil // the node is its own controller
	}
	if s, given = b.get(bootstrapServers); only && !given {
		return s, false, propertyProblem(roles)("the node would be a controller only, and no setting names the controllers "+
			"(allowed: broker,controller, or with %s, %s or --%s)", quorumVoters, bootstrapServers, ownBootstrapExpect)
	}
	return s, only, nil
}

// joinMachines sets where the others are that run on other machines.
func (b *builder) joinMachines(s Setting, voters []voter) error {
	join := ownValue{origin: s.Origin}
	for i, v := range voters {
		if slices.ContainsFunc(voters[:i], func(o voter) bool { return o.host == v.host }) {
			return fmt.Errorf("%s is there twice (allowed: a machine for each, localhost for all of them, or --%s)", v.host,
				ownJoin)
		}
		join.values = append(join.values, net.JoinHostPort(v.host, gossipPort))
	}
	b.own[ownJoin] = join
	b.avoidClientsPort()
	return b.keyOfClusterID(s)
}

// joinOnOneMachine sets where the others are that run on this machine, and gives this node ports of its own. It reports
// whether the node is one of the controllers that form the cluster.
func (b *builder) joinOnOneMachine(s Setting, voters []voter, controller bool) (founds bool, err error) {
	self := voter{host: "127.0.0.1"}
	if controller {
		self.port = b.controllerPort()
	}
	join, id := ownValue{origin: s.Origin}, trim(b.givenNodeID().joined())
	for _, v := range voters {
		if v.port <= gossipBelow {
			return false, fmt.Errorf("the port %d is too low to derive --%s from it (allowed: %d to 65535, or --%s)", v.port,
				ownGossip, gossipBelow+1, ownJoin)
		}
		join.values = append(join.values, v.gossip())
		if controller && (v.id != "" && v.id == id || v.id == "" && v.port == self.port) {
			self, founds = v, true
		}
	}
	b.own[ownJoin], b.oneMachine = join, true
	for name, address := range map[string]string{ownGossip: self.gossip(),
		ownInternal: net.JoinHostPort(self.host, strconv.Itoa(self.port))} {
		if b.own[name].joined() == "" {
			b.own[name] = ownValue{values: []string{address}, origin: s.Origin}
		}
	}
	return founds, nil
}

// gossip is the address for --gossip of a node whose --internal is at v; port 0 stands for any.
func (v voter) gossip() string {
	return net.JoinHostPort(v.host, strconv.Itoa(max(0, v.port-gossipBelow)))
}

// controllerPort returns the port of the node's listener for other controllers; 0: it has none.
func (b *builder) controllerPort() int {
	controllers := b.upper("controller.listener.names")
	listeners, _ := b.get("listeners")
	for _, s := range SplitList(listeners.Value) {
		if e, err := parseEndpoint(s); err == nil && slices.Contains(controllers, e.name) {
			return e.port
		}
	}
	return 0
}

// votersOf reads ID@HOST:PORT or HOST:PORT.
func votersOf(entries []string) (voters []voter, err error) {
	if len(entries) > MaxBootstrapExpect {
		return nil, fmt.Errorf("%d controllers (allowed: at most %d)", len(entries), MaxBootstrapExpect)
	}
	for _, entry := range entries {
		id, address, ok := strings.Cut(entry, "@")
		if !ok {
			id, address = "", entry
		}
		host, port, err := net.SplitHostPort(address)
		n, e := strconv.Atoi(port)
		if err != nil || e != nil || n < 1 || n > 65535 || host == "" {
			return nil, fmt.Errorf("%q is not ID@HOST:PORT", entry)
		}
		if host == "localhost" {
			host = "127.0.0.1"
		}
		voters = append(voters, voter{id, host, n})
	}
	return voters, nil
}

// listed reports whether this node is one of the voters by its id.
func (b *builder) listed(entries []string) bool {
	id := b.givenNodeID()
	return id.origin.Kind != FromDefault &&
		slices.ContainsFunc(entries, func(entry string) bool { return strings.HasPrefix(entry, trim(id.joined())+"@") })
}

// avoidClientsPort chooses another --internal if clients have its default port: Kafka's brokers need no port for
// controllers.
func (b *builder) avoidClientsPort() {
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

// cannotJoin reports whether the node has no secret in common with a controller on another machine, and needs one.
func (b *builder) cannotJoin(controller string) bool {
	voters, err := votersOf([]string{controller})
	return err == nil && !IsLoopback(voters[0].host) && !b.knowsSecret() &&
		truth(b.own[ownInsecureCluster].joined()) != "true"
}

// knowsSecret reports whether the node has a key, or an id that one can be made of.
func (b *builder) knowsSecret() bool {
	return b.hasKey() || len(b.clusterID.values) > 0
}

// keyOfClusterID makes the cluster's key of its id, unless there is a key.
func (b *builder) keyOfClusterID(s Setting) error {
	switch {
	case b.hasKey():
	case b.knowsSecret():
		b.own[ownClusterKey] = ownValue{values: []string{keyOfID + b.clusterID.joined()}, origin: s.Origin}
	case truth(b.own[ownInsecureCluster].joined()) != "true":
		return fmt.Errorf(
			"the nodes have no secret in common (allowed: the same CLUSTER_ID in the environment of each, such "+
				"as kafka-storage random-uuid prints, or --%s)", ownClusterKey)
	}
	return nil
}

// keyOfID begins the keys that are made of a cluster's id.
const keyOfID = quorumVoters + " "

// noteOnKeyOfID is logged where the key is no secret.
const noteOnKeyOfID = "it is made of CLUSTER_ID, so whoever knows that and reaches the ports between brokers can join the " +
	"cluster; --cluster-key sets a secret one"

// httpOfMachine gives a node a port for HTTP of its own, if several of a cluster run on one machine: httpAbove more
// than its first listener's, which makes the default for the default.
func (b *builder) httpOfMachine(c *Config) {
	v := b.own[ownHTTP]
	if !b.oneMachine || v.origin.Kind != FromDefault {
		return
	}
	address := b.own[ownInternal].joined() // a controller alone has no other listener
	if len(c.Listeners) > 0 {
		address = c.Listeners[0].Addresses[0]
	}
	host, _, _ := net.SplitHostPort(c.HTTP)
	_, port, _ := net.SplitHostPort(address)
	if n, _ := strconv.Atoi(port); n > 0 && n+httpAbove <= 65535 {
		c.HTTP = net.JoinHostPort(host, strconv.Itoa(n+httpAbove))
		b.own[ownHTTP] = ownValue{values: []string{c.HTTP}}
	}
}
