package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	zooKeeperConnect = "zookeeper.connect"
	zooKeeperTimeout = "zookeeper.connection.timeout.ms"
	offsetsReplicas  = "offsets.topic.replication.factor"
	// zooKeeperGossipOffset is the difference between the defaults of --listen and --gossip. The gossip port follows the
	// client port, so that it is the same after a restart, and differs between the brokers of one machine.
	zooKeeperGossipOffset = 9092 - 7946
)

// ZooKeeper is where a broker without cluster settings finds the brokers with the same zookeeper.connect.
type ZooKeeper struct {
	// Servers are HOST:PORT. Chroot is a path, or empty.
	Servers []string
	Chroot  string
	// Wait is how long a broker waits for ZooKeeper before it starts standalone.
	Wait time.Duration
	// NeedsCluster says why a broker without data may not start while ZooKeeper is unavailable, and what to do. It is
	// empty if the broker may.
	NeedsCluster string
	// NeedsKey is set if the broker may not take a cluster key from ZooKeeper, and has none.
	NeedsKey bool
	// BrokerHost is the advertised host of the inter-broker listener, or empty.
	BrokerHost string
	// FallbackHTTP is the HTTP address to use if another broker on this machine has the default one. It may be empty.
	FallbackHTTP string
	// Cluster holds the settings that apply once the broker is in a cluster.
	Cluster Cluster
}

// zooKeeper reads zookeeper.connect. It returns nil, usually with a warning, if the broker won't contact ZooKeeper.
func (b *builder) zooKeeper(c *Config) (*ZooKeeper, error) {
	s, set := b.get(zooKeeperConnect)
	c.zooKeeperConnect = trim(s.Value)
	if !set || c.Cluster != nil {
		return nil, nil
	}
	z := &ZooKeeper{Wait: time.Duration(Layers{}.Long(Broker, zooKeeperTimeout)) * time.Millisecond}
	if reason := cmp.Or(b.whyNoZooKeeper(), z.parse(unquote(trim(s.Value)))); reason != "" {
		b.refuseStart(b.checkStandalone(reason))
		b.warn(s.Origin, "ZooKeeper is not contacted, because %s, so this broker runs standalone. To form a cluster, "+
			"use %s or --%s", reason, quorumVoters, ownJoin)
		return nil, nil
	}
	timeout, _ := b.get(zooKeeperTimeout)
	if millis, err := strconv.ParseInt(trim(timeout.Value), 10, 32); err == nil && millis > 0 {
		z.Wait = time.Duration(millis) * time.Millisecond
	}
	z.NeedsKey = c.Profile == ProfileProduction && !b.hasKey() && !b.insecureCluster()
	if _, replicas := b.askedReplicas(); c.Profile == ProfileProduction && replicas > 1 {
		z.NeedsCluster = fmt.Sprintf("%s=%d needs a cluster, but this broker can't find the others, because ZooKeeper is "+
			"unavailable. Start ZooKeeper, or name the brokers with %s, or set that factor to 1 for a single broker",
			offsetsReplicas, replicas, joinFlags)
	}

	listener := c.Listeners[0]
	interBroker := slices.Concat(b.upper("inter.broker.listener.name"), []string{defaultListener})[0]
	if i := slices.IndexFunc(c.Listeners, func(l Listener) bool { return l.Name == interBroker }); i >= 0 {
		listener = c.Listeners[i]
	}
	z.BrokerHost = listener.NamedHost()

	// Listen on loopback only if both the clients and ZooKeeper are on this machine.
	host := "127.0.0.1"
	addresses := slices.Clone(z.Servers)
	for _, l := range c.Listeners {
		addresses = append(addresses, l.Addresses...)
	}
	if slices.ContainsFunc(addresses, func(a string) bool { h, _, _ := net.SplitHostPort(a); return !IsLoopback(h) }) {
		host = ""
	}
	z.Cluster.Gossip = net.JoinHostPort(host, gossipPortOf(listener))
	z.Cluster.Internal = net.JoinHostPort(host, "0")
	if httpHost, isDefault := strings.CutSuffix(c.HTTP, ":9644"); isDefault {
		z.FallbackHTTP = httpHost + ":0"
	}
	z.Cluster.AssignNodeID = b.own[ownNodeID].origin.Kind == FromDefault
	return z, b.commonClusterSettings(&z.Cluster)
}

// gossipPortOf derives the gossip port from a listener's, unless the result would be a privileged port.
func gossipPortOf(l Listener) string {
	_, text, _ := net.SplitHostPort(l.Addresses[0])
	if port, _ := strconv.Atoi(text); port-zooKeeperGossipOffset >= 1024 {
		return strconv.Itoa(port - zooKeeperGossipOffset)
	}
	return gossipPort
}

const noZooKeeperTLS = "TLS to ZooKeeper is not supported"

// joinFlags replace ZooKeeper. With --join alone, brokers without data would all wait for an existing cluster.
const joinFlags = "--" + ownJoin + " (and --" + ownBootstrapExpect + " for a new cluster)"

// askedReplicas returns the replication factor that is set for the offsets topic, or 0. A factor above 1 shows that
// the user expects several brokers.
func (b *builder) askedReplicas() (_ Setting, replicas int) {
	s, _ := b.get(offsetsReplicas)
	replicas, _ = strconv.Atoi(unquote(trim(s.Value)))
	return s, replicas
}

// checkStandalone rejects settings that ask for several brokers, if only TLS keeps those from finding each other. Each
// of them would become a healthy cluster of its own.
func (b *builder) checkStandalone(whyNoZooKeeper string) error {
	s, replicas := b.askedReplicas()
	if whyNoZooKeeper != noZooKeeperTLS || replicas <= 1 {
		return nil
	}
	return propertyProblem(s)("%d replicas need a cluster, but this broker can't find the others, because %s. Name the "+
		"brokers with %s, or set this to 1 for a single broker", replicas, noZooKeeperTLS, joinFlags)
}

// whyNoZooKeeper returns why zookeeper.connect has no effect, or "".
func (b *builder) whyNoZooKeeper() string {
	_, kraft := b.get("process.roles")
	tls, _ := b.get("zookeeper.ssl.client.enable")
	switch {
	case b.forTests || b.environ == nil:
		return "this is a test broker"
	case kraft:
		return "process.roles is set"
	case normalizeBool(trim(tls.Value)) == "true":
		return noZooKeeperTLS
	}
	return ""
}

// parse reads HOST[:PORT][,HOST[:PORT]]...[/CHROOT]. It returns what is wrong with the text, or "".
func (z *ZooKeeper) parse(connect string) (problem string) {
	servers, chroot, _ := strings.Cut(connect, "/")
	z.Chroot = strings.Trim(chroot, "/ ")
	for _, server := range split(servers, ",") {
		if _, _, err := net.SplitHostPort(server); err != nil {
			server = net.JoinHostPort(strings.Trim(server, "[]"), "2181")
		}
		if host, port, _ := net.SplitHostPort(server); checkAddress(server) != nil || host == "" || port == "0" {
			return "the value is not HOST:PORT[,HOST:PORT]...[/CHROOT]"
		}
		z.Servers = append(z.Servers, server)
	}
	if len(z.Servers) == 0 || len(z.Servers) > maxJoinNames {
		return "the value must have from 1 to " + strconv.Itoa(maxJoinNames) + " addresses"
	}
	return ""
}

// InZooKeeperCluster returns the configuration of this broker as a node of a cluster that was found through ZooKeeper.
// key is used unless a cluster key is configured.
func (c *Config) InZooKeeperCluster(key, advertise string, bootstrapExpect int) (_ *Config, err error) {
	next, cluster := *c, c.ZooKeeper.Cluster
	next.Cluster, next.own = &cluster, maps.Clone(c.own)
	cluster.Advertise, cluster.BootstrapExpect = advertise, bootstrapExpect
	if cluster.Key == "" {
		cluster.Key = Secret(key)
		cluster.KeyNote = "the cluster key is stored in ZooKeeper, so anyone who can reach ZooKeeper can join the " +
			"cluster; set a secret key with --cluster-key"
	}
	if cluster.AssignNodeID {
		next.NodeID = -1
	}
	next.own[ownGossip] = ownValue{values: []string{cluster.Gossip}}

	// Files for Kafka rely on its default: a topic with two replicas accepts writes while one of them is down.
	// The coordinators' topics get the same default, so that the last running broker can serve all clients.
	var defaults []Setting
	for _, name := range []string{"min.insync.replicas", "transaction.state.log.min.isr",
		"share.coordinator.state.topic.min.isr"} {
		if c.Profile == ProfileDev && !c.Static.IsSet(name) {
			defaults = append(defaults, Setting{Name: name, Value: "1"})
		}
	}
	if len(defaults) > 0 {
		next.Static, err = c.Static.With(defaults...)
	}
	return &next, err
}

// GrowsTopics reports whether a topic whose replication factor was capped gets its other replicas as brokers join. That
// is so with ZooKeeper, where a broker can't know how many others will follow.
func (s *Static) GrowsTopics() bool { return s != nil && s.growsTopics }
