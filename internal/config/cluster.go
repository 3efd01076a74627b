package config

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/internal/base/text"
)

// The names of the settings for clusters. If any of --join, --gossip, --internal and --bootstrap-expect is set, the
// node is part of a cluster.
const (
	ownJoin             = "join"
	ownGossip           = "gossip"
	ownInternal         = "internal"
	ownClusterAdvertise = "cluster-advertise"
	ownClusterKey       = "cluster-key"
	ownClusterKeyFile   = "cluster-key-file"
	ownBootstrapExpect  = "bootstrap-expect"
	ownPodIndex         = "pod-index"
	ownInternalCert     = "internal-cert"
	ownInternalCertKey  = "internal-cert-key"
	ownInternalCA       = "internal-ca"
	ownInternalNames    = "internal-names"
	ownInsecureCluster  = "insecure-cluster"
	ownAutoRebalance    = "auto-rebalance"
	ownLeadershipDelay  = "leadership-delay"
)

// clusterSettings lists the settings for clusters, in the order of the usage text.
var clusterSettings = []ownSetting{
	{name: ownJoin, argument: "HOST:PORT[,HOST:PORT]...", repeatable: true, separator: ",",
		doc: "Gossip addresses of the cluster to join. A DNS name may resolve to several brokers, and does not have to " +
			"resolve at startup. Repeatable."},
	{name: ownGossip, argument: "HOST:PORT",
		doc: "Address of the gossip listener (TCP and UDP), which brokers use to discover each other. The default in " +
			"a cluster is " + defaultGossip + "."},
	{name: ownInternal, argument: "HOST:PORT",
		doc: "Address of the inter-broker and controller listener. The default in a cluster is " + defaultInternal + "."},
	{name: ownClusterAdvertise, argument: "auto|HOST", fallback: "auto",
		doc: "Host name or IP address to advertise to other brokers and, by default, to clients. With auto, the host of " +
			"--internal is used, or the machine's IP address if --internal listens on all interfaces."},
	{name: ownClusterKey, argument: "KEY", secret: true,
		doc: "Shared secret that is used to authenticate and encrypt traffic between brokers. It must have at least 16 " +
			"characters."},
	{name: ownClusterKeyFile, argument: "FILE", doc: "Read the cluster key from this file."},
	{name: ownBootstrapExpect, argument: "N",
		doc: "Number of brokers that must discover each other to bootstrap a new cluster. Without this flag, a broker with " +
			"no data waits until it can join an existing cluster."},
	{name: ownPodIndex, argument: "N",
		doc: "Index of this broker's pod in its StatefulSet, which the Helm chart sets. With --bootstrap-expect 1, only " +
			"pod 0 bootstraps a cluster, and the other pods wait until they can join it."},
	{name: ownInternalCert, argument: "FILE",
		doc: "PEM certificate for the --internal listener. By default, a certificate is derived from the cluster key."},
	{name: ownInternalCertKey, argument: "FILE", doc: "PEM private key of --internal-cert."},
	{name: ownInternalCA, argument: "FILE",
		doc: "PEM file with the CA certificates that are used to verify other brokers."},
	{name: ownInternalNames, argument: "NAME[,NAME]...", repeatable: true, separator: ",",
		doc: "Accept another broker's certificate only if it contains one of these host names, IP addresses or common " +
			"names. Other certificates are rejected, even if --internal-ca issued them. The wildcard * matches any characters " +
			"except a dot. Repeatable."},
	{name: ownInsecureCluster, argument: "BOOL", fallback: "false", boolean: true,
		doc: "Allow a cluster without a cluster key to listen on non-loopback addresses. Anyone who can reach the cluster " +
			"ports can join the cluster."},
	{name: ownAutoRebalance, argument: "off|on|SIZE", fallback: "off",
		doc: "Rebalance partitions whenever a broker joins the cluster. With on, replication is throttled to 50MiB per " +
			"second per broker. To use another throttle, pass a SIZE instead of on. Set this flag on all brokers."},
	{name: ownLeadershipDelay, argument: "DURATION", fallback: "0s",
		doc: "For this long after a restart, leave this broker's partitions to their current leaders, and fail /caught-up. " +
			"Use it if a restart changes the broker's IP address, which Java clients cache for 30s. It applies only while " +
			"brokers that kept running lead those partitions. It doesn't delay /ready, a failover or a requested election."},
}

const (
	defaultGossip   = ":7946"
	defaultInternal = ":9093"

	// DefaultRebalanceThrottle is the default replication throttle, in bytes per second per broker, for a rebalance or a
	// decommission.
	DefaultRebalanceThrottle = 50 << 20
	// minClusterKey is the minimum length of a cluster's key, in bytes.
	minClusterKey = 16
	maxKeyFile    = 1 << 16
	// MaxBootstrapExpect is the maximum number of brokers that can bootstrap a new cluster. More can join it later.
	MaxBootstrapExpect = 9
	maxJoinNames       = 64
	// maxAdvertisedHost bounds the length of the advertised host, which must fit into a gossip message.
	maxAdvertisedHost = 128
	// maxCertificateName is the maximum length of a host name.
	maxCertificateName = 253
	// maxLeadershipDelay bounds --leadership-delay, for which a rolling restart waits at each broker.
	maxLeadershipDelay = time.Hour
)

// Secret is a string that is never displayed. If it is printed, logged or marshalled, a placeholder appears instead.
type Secret string

const hiddenSecret = "[hidden]"

func (s Secret) String() string {
	if s == "" {
		return ""
	}
	return hiddenSecret
}

// GoString returns the placeholder, so that %#v doesn't show the secret either.
func (s Secret) GoString() string { return strconv.Quote(s.String()) }

// MarshalText returns the placeholder, for JSON and slog.
func (s Secret) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// Cluster configures how a node discovers and connects to the other nodes of its cluster.
type Cluster struct {
	// Join holds gossip addresses of other nodes as HOST:PORT. A host name may resolve to several IP addresses.
	Join []string
	// Controllers are the controllers from which Join was derived. It is empty if --join is set.
	Controllers []ListedController
	// Gossip and Internal are the addresses at which this node listens for other nodes, as HOST:PORT. An empty host
	// stands for all interfaces.
	Gossip, Internal string
	// Advertise is the host at which other nodes reach this one; if it is empty, the host is detected.
	Advertise string
	// Key authenticates and encrypts the traffic between nodes; empty for none.
	Key Secret
	// KeyNote is a warning about the key, for the log; empty if there is none.
	KeyNote string
	// CertFile, KeyFile and CAFile are PEM files for the internal port. Either all are set or none is.
	CertFile, KeyFile, CAFile string
	// BrokerNames are patterns for the names in the certificates of other nodes; it is empty unless --internal-names is
	// set.
	BrokerNames []string
	// BootstrapExpect is the number of new nodes that bootstrap a cluster together, or 0 if this node only joins one.
	BootstrapExpect int
	// AwaitsFirstPod is true if BootstrapExpect is 0 only because this node isn't the first pod of its StatefulSet.
	AwaitsFirstPod bool
	// AssignNodeID is true if no node ID is configured, so the cluster assigns one.
	AssignNodeID bool
	// AutoRebalance enables a partition rebalance whenever a broker joins. The rebalance is throttled to
	// AutoRebalanceThrottle bytes per second per broker.
	AutoRebalance         bool
	AutoRebalanceThrottle int64
	// LeadershipDelay is how long after a restart other brokers keep leading this one's partitions; 0 for no delay.
	LeadershipDelay time.Duration
}

// clusterOf reads the settings for clusters. It returns nil if none of them makes the node part of a cluster.
func (b *builder) clusterOf() (*Cluster, error) {
	given := func(name string) bool { return b.own[name].joined() != "" }
	wanted := given(ownJoin) || given(ownBootstrapExpect)
	if wanted && b.usesKafkaQuorum() {
		b.avoidClientPort()
	}
	if !wanted {
		ofVoters, err := b.clusterOfVoters()
		if err != nil {
			return nil, err
		}
		wanted = ofVoters || given(ownGossip) || given(ownInternal)
	}
	if _, mayFindOthers := b.get(zooKeeperConnect); !wanted && mayFindOthers {
		return nil, nil
	}
	if !wanted {
		for _, name := range []string{ownClusterKey, ownClusterKeyFile, ownInternalCert, ownInternalCertKey, ownInternalCA,
			ownInternalNames} {
			if v, given := b.own[name]; given && v.origin.Kind == FromFlag {
				return nil, v.problem(name,
					"this setting has no effect on a standalone broker. Use it with --%s, --%s, --%s or --%s", ownJoin, ownGossip,
					ownInternal, ownBootstrapExpect)
			}
		}
		return nil, nil
	}
	c := &Cluster{Controllers: b.controllers}
	for name, fallback := range map[string]string{ownGossip: defaultGossip, ownInternal: defaultInternal} {
		if v, given := b.own[name]; !given || v.joined() == "" {
			b.own[name] = ownValue{values: []string{fallback}}
		}
	}
	var err error
	if c.Gossip, err = b.own[ownGossip].listenAddress(ownGossip); err != nil {
		return nil, err
	}
	if c.Internal, err = b.own[ownInternal].listenAddress(ownInternal); err != nil {
		return nil, err
	}
	if c.Gossip == c.Internal && !strings.HasSuffix(c.Gossip, ":0") {
		return nil, b.own[ownInternal].problem(ownInternal, "%s is also the address of --%s. Use another port", c.Internal,
			ownGossip)
	}
	if c.Join, err = b.own[ownJoin].joinNames(); err != nil {
		return nil, err
	}
	if err := b.bootstrapExpect(c); err != nil {
		return nil, err
	}
	if err := b.commonClusterSettings(c); err != nil {
		return nil, err
	}
	return c, b.checkKeyless(c)
}

// bootstrapExpect reads --bootstrap-expect and --pod-index.
func (b *builder) bootstrapExpect(c *Cluster) error {
	if v, given := b.own[ownBootstrapExpect]; given {
		n, err := strconv.Atoi(strings.TrimSpace(v.joined()))
		if err != nil || n < 1 || n > MaxBootstrapExpect {
			return v.problem(ownBootstrapExpect, "%q must be a number of brokers from 1 to %d", v.joined(), MaxBootstrapExpect)
		}
		c.BootstrapExpect = n
	}

	v := b.own[ownPodIndex]
	if v.joined() == "" {
		return nil
	}
	index, err := strconv.Atoi(strings.TrimSpace(v.joined()))
	if err != nil || index < 0 {
		return v.problem(ownPodIndex, "%q must be a number from 0", v.joined())
	}
	// kubectl scale gives new pods the settings of the only broker. While it is down, each could form its own cluster.
	if index > 0 && c.BootstrapExpect == 1 {
		c.BootstrapExpect, c.AwaitsFirstPod = 0, true
	}
	return nil
}

// commonClusterSettings reads the settings that don't depend on how the node finds the others.
func (b *builder) commonClusterSettings(c *Cluster) (err error) {
	if c.Advertise, err = b.own[ownClusterAdvertise].advertisedHost(); err != nil {
		return err
	}
	if c.Key, c.KeyNote, err = b.clusterKey(); err != nil {
		return err
	}
	if strings.HasPrefix(string(c.Key), derivedKeyPrefix) && !b.isBoundToControllerHost(c) {
		c.KeyNote = derivedKeyWarning(c)
	}
	if err := b.autoRebalance(c); err != nil {
		return err
	}
	if c.LeadershipDelay, err = b.own[ownLeadershipDelay].leadershipDelay(); err != nil {
		return err
	}
	return b.certificates(c)
}

func (v ownValue) leadershipDelay() (time.Duration, error) {
	delay, err := text.ParseDuration(v.joined())
	if err != nil {
		return 0, v.problem(ownLeadershipDelay, "%v", err)
	}
	if delay < 0 || delay > maxLeadershipDelay {
		return 0, v.problem(ownLeadershipDelay, "%q must be from 0s to %s", v.joined(), maxLeadershipDelay)
	}
	return delay, nil
}

// autoRebalance reads --auto-rebalance.
func (b *builder) autoRebalance(c *Cluster) error {
	v := b.own[ownAutoRebalance]
	if normalizeBool(v.joined()) == "false" {
		return nil
	}
	c.AutoRebalance, c.AutoRebalanceThrottle = true, DefaultRebalanceThrottle
	if normalizeBool(v.joined()) == "true" {
		return nil
	}
	size, err := parseSize(v.joined())
	if err != nil || size == 0 {
		return v.problem(ownAutoRebalance, "%q must be off, on, or a size per second such as 100MiB", v.joined())
	}
	c.AutoRebalanceThrottle = size
	return nil
}

// certificates reads the certificate files of the internal port.
func (b *builder) certificates(c *Cluster) error {
	given := 0
	for name, to := range map[string]*string{ownInternalCert: &c.CertFile, ownInternalCertKey: &c.KeyFile,
		ownInternalCA: &c.CAFile} {
		if *to = b.own[name].joined(); *to != "" {
			given++
		}
	}
	names := b.own[ownInternalNames]
	c.BrokerNames = names.values
	for _, name := range names.values {
		if !isName(name, maxCertificateName, "._-:* ") {
			return names.problem(ownInternalNames, "%q must be a name such as kafka-*.example.com or 10.0.0.1", name)
		}
	}
	if given == 0 && len(names.values) > 0 {
		return names.problem(ownInternalNames, "no inter-broker certificates are configured. Use this setting together "+
			"with --%s", ownInternalCA)
	}
	if given == 0 || given == 3 {
		return nil
	}
	for _, name := range []string{ownInternalCert, ownInternalCertKey, ownInternalCA} {
		if v := b.own[name]; v.joined() != "" {
			return v.problem(name, "--%s, --%s and --%s must be set together", ownInternalCert,
				ownInternalCertKey, ownInternalCA)
		}
	}
	return nil
}

// checkKeyless rejects a gossip or internal listener that other machines can reach if there is no cluster key, unless
// the operator has explicitly allowed that.
func (b *builder) checkKeyless(c *Cluster) error {
	insecure, err := strconv.ParseBool(b.own[ownInsecureCluster].joined())
	if err != nil {
		return b.own[ownInsecureCluster].problem(ownInsecureCluster, "%q is neither true nor false",
			b.own[ownInsecureCluster].joined())
	}
	if insecure || c.Key != "" {
		return nil
	}
	for _, l := range []struct{ name, address string }{{ownGossip, c.Gossip}, {ownInternal, c.Internal}} {
		if l.name == ownInternal && c.CertFile != "" {
			continue // the certificates authenticate the peers
		}
		host, port, _ := net.SplitHostPort(l.address)
		if !IsLoopback(host) {
			return b.own[l.name].problem(l.name,
				"%s is reachable from other machines, and no --%s is set. Use a loopback address such as 127.0.0.1:%s, set --%s, "+
					"or pass --%s",
				l.address, ownClusterKey, port, ownClusterKey, ownInsecureCluster)
		}
	}
	return nil
}

// IsLoopback reports whether only programs on the same machine can reach a host.
func IsLoopback(host string) bool {
	if host == "localhost" {
		return true
	}
	a, err := netip.ParseAddr(host)
	return err == nil && a.IsLoopback()
}

func (v ownValue) listenAddress(name string) (string, error) {
	address := v.joined()
	if err := checkAddress(address); err != nil {
		return "", v.problem(name, "%v; it must be HOST:PORT", err)
	}
	if host, port, _ := net.SplitHostPort(address); host == "localhost" {
		address = net.JoinHostPort("127.0.0.1", port)
	}
	return address, nil
}

func (v ownValue) joinNames() ([]string, error) {
	if len(v.values) > maxJoinNames {
		return nil, v.problem(ownJoin, "the list has %d addresses, but at most %d are supported", len(v.values), maxJoinNames)
	}
	var names []string
	for _, address := range v.values {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), strings.TrimPrefix(defaultGossip, ":"))
		}
		host, port, _ := net.SplitHostPort(address)
		if err := checkAddress(address); err != nil || host == "" || port == "0" {
			return nil, v.problem(ownJoin, "%q is invalid: it must be the --%s address of a broker, "+
				"as HOST:PORT", address, ownGossip)
		}
		names = append(names, address)
	}
	return names, nil
}

func (v ownValue) advertisedHost() (string, error) {
	host := strings.Trim(strings.TrimSpace(v.joined()), "[]")
	if strings.EqualFold(host, "auto") || host == "" {
		return "", nil
	}

	ip, err := netip.ParseAddr(host)
	hasPort := err != nil && strings.Contains(host, ":")
	isWildcard := err == nil && ip.IsUnspecified()
	if hasPort || isWildcard || strings.ContainsAny(host, " /@") || len(host) > maxAdvertisedHost {
		return "", v.problem(ownClusterAdvertise,
			"%q must be auto, or a name or address that other brokers can reach, without a port", v.joined())
	}
	return host, nil
}

// clusterKey returns the key, given directly or in a file. Errors never contain any part of the key.
func (b *builder) clusterKey() (secret Secret, note string, err error) {
	v, name := b.own[ownClusterKey], ownClusterKey
	key := strings.TrimSpace(v.joined())
	if f, given := b.own[ownClusterKeyFile]; given && f.joined() != "" {
		if key != "" && v.origin.Kind >= f.origin.Kind {
			if v.origin.Kind == f.origin.Kind {
				return "", "", f.problem(ownClusterKeyFile, "--%s is also set. Use only one of them", ownClusterKey)
			}
		} else {
			content, fileNote, err := readKeyFile(f.joined())
			if err != nil {
				return "", "", f.problem(ownClusterKeyFile, "%v", err)
			}
			v, name, key, note = f, ownClusterKeyFile, content, fileNote
		}
	}
	if key != "" && len(key) < minClusterKey {
		return "", "", v.problem(name, "the key has %d characters, but needs at least %d", len(key), minClusterKey)
	}
	if key == "" && len(v.values) > 0 {
		return "", "", v.problem(name, "the key is empty, but needs at least %d characters", minClusterKey)
	}
	return Secret(key), note, nil
}

// readKeyFile returns the cluster key in a file, and a warning if the file is UTF-16 or has a byte-order mark. Such a
// file is not decoded, because that would change the key of brokers that already run with it.
func readKeyFile(path string) (key, note string, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", "", err
	}
	if !info.Mode().IsRegular() || info.Size() > maxKeyFile {
		return "", "", fmt.Errorf("%s must be a regular file of at most %d KiB", path, maxKeyFile>>10)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		return "", "", err
	}
	key = strings.TrimSpace(string(content))
	if plain, err := text.Decode(content); err == nil && strings.TrimSpace(plain) != key {
		note = path + " is saved as UTF-16 or with a byte-order mark, and the extra bytes become part of the key. A broker " +
			"whose file has the same text in plain UTF-8 gets a different key"
	}
	return key, note, nil
}

// WithNodeID returns a copy of the configuration with the node ID, once the cluster has assigned it.
func (c *Config) WithNodeID(id int32) (*Config, error) {
	next := *c
	next.NodeID = id
	var settings []Setting
	for _, s := range c.Static.Settings() {
		if s.Name == "node.id" || s.Name == "broker.id" {
			s.Value = strconv.Itoa(int(id))
		}
		settings = append(settings, s)
	}
	var err error
	next.Static, err = c.Static.With(settings...)
	return &next, err
}

// sizeDefault returns the text that kbroker config shows for a default that depends on the number of brokers. ok is
// false for other settings, for settings with an explicit value, and for a standalone broker.
func (c *Config) sizeDefault(name string) (text string, ok bool) {
	if c.Cluster == nil || c.Static.IsSet(name) {
		return "", false
	}
	switch name {
	case "default.replication.factor":
		return "the number of brokers, up to 3", true
	case "min.insync.replicas":
		if reason := c.Static.NewCluster().KafkaMinISR; reason != "" {
			return "1 in a new cluster, because " + reason, true
		}
		return "2 with three or more brokers, otherwise 1", true
	}
	return "", false
}
