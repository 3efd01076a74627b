package config

import (
	"cmp"
	"log/slog"
	"net"
	"slices"
	"strconv"
)

// Profile is a set of defaults for a use case.
type Profile string

const (
	// ProfileDev is for development and tests. Groups have no initial rebalance delay, and replication factors are
	// capped at the number of brokers.
	ProfileDev Profile = "dev"
	// ProfileProduction uses Kafka's defaults, syncs to disk, and doesn't create topics automatically.
	ProfileProduction Profile = "production"
)

// Durability determines when the broker acknowledges a write.
type Durability string

const (
	// DurabilityOS acknowledges a write once it is in the page cache. The data survives if the process is killed.
	DurabilityOS Durability = "os"
	// DurabilityFsync acknowledges a write once it is synced to disk. The data survives a power failure.
	DurabilityFsync Durability = "fsync"
)

// LogFormat is the format of the program's log.
type LogFormat string

const (
	LogText LogFormat = "text"
	LogJSON LogFormat = "json"
)

// MemoryDataDir is the special data directory value that keeps all data in memory.
const MemoryDataDir = "memory:"

// defaultListener is the name of the listener that --listen opens.
const defaultListener = "PLAINTEXT"

// Config is everything that the program was started with. It is immutable.
type Config struct {
	// Version is the program's version, for metrics.
	Version string
	Profile Profile
	// NodeID is -1 until the cluster has assigned a node ID.
	NodeID int32
	// ClusterID is the ID for new data directories. Existing directories must have the same ID. If it is empty, any ID is
	// accepted.
	ClusterID string
	// DataDirs are the log directories; there is at least one. If the only entry is MemoryDataDir, all data is kept in
	// memory.
	DataDirs []string
	// MetadataDir is the directory for the metadata log; empty means the first of DataDirs.
	MetadataDir string
	// TieredStorage is where tiered topics keep their older records.
	TieredStorage TieredStorage
	// Adopt allows importing a stopped Kafka broker's data directories.
	Adopt bool
	// Listeners are the listeners for clients, at least one. Listeners for controllers aren't included.
	Listeners []Listener
	// ControllerListeners are the HOST:PORT addresses of Kafka's controller listeners whose ports kbroker doesn't use.
	ControllerListeners []string
	// HTTP is the HOST:PORT of the listener for health checks, metrics and the HTTP APIs. It is empty if HTTP is off.
	HTTP string
	// RemoteAccess says what each HTTP API asks of callers on other machines.
	RemoteAccess map[HTTPAPI]RemoteAccess
	// FallbackHTTP is the address to use if HTTP is in use. If it is empty, that is an error.
	FallbackHTTP string
	// HTTPMayHaveMoved is set if the broker may have fallen back from HTTP, and no flag or variable names that address.
	// A command that connects there can reach another broker.
	HTTPMayHaveMoved bool
	Durability       Durability
	// Topics are created before the broker is ready, if they don't exist.
	Topics []SeedTopic
	// Setup is the path of the setup file, or empty if there is none.
	Setup string
	// MemoryBudget is the memory limit for in-flight requests, in bytes. On an in-memory broker, it also covers the stored
	// records. It is 0 if the limit isn't known.
	MemoryBudget int64
	// DiskBudget is the maximum total size of the logs on disk, in bytes; 0 means no limit.
	DiskBudget int64
	// DiskSoftPercent is the percentage of DiskBudget above which the broker frees space.
	DiskSoftPercent int
	// DiskDeletesEarly allows that to delete unexpired records, unless their topic has its own retention config.
	DiskDeletesEarly bool
	// ScrubRate is the rate at which segments are verified in the background, in bytes per second; 0 means never.
	ScrubRate int64
	LogLevel  slog.Level
	LogFormat LogFormat
	// ReadyText is printed on standard output as soon as the broker is ready. If it is empty, nothing is printed.
	ReadyText string
	// ClampReplicas caps the replication factor of a new topic at the number of brokers, instead of rejecting the topic.
	ClampReplicas bool
	// Control enables the control API.
	Control bool
	// Follow describes the cluster link that --follow configures, and whether links can be managed over HTTP.
	Follow Follow
	// Backups enables the HTTP API through which the "kbroker backup" command reads all data.
	Backups bool
	// Pprof enables the runtime profiles below /debug/pprof.
	Pprof bool
	// UI is the access level of the console.
	UI UI
	// Registry is the schema registry's configuration.
	Registry Registry
	// HTTPHosts are additional host names that browsers may use to reach the HTTP listener.
	HTTPHosts []string
	// NoHTTPUsers is set if Kafka clients are authenticated or authorized, but HTTP clients aren't, because neither --user
	// nor --user-file defines a user.
	NoHTTPUsers bool
	// AdvertisedAtRunTime allows the advertised address to be changed while the broker runs, with the HTTP request PUT
	// /advertised.
	AdvertisedAtRunTime bool
	// ReadStore, if set, reads the listeners' key stores and trust stores in place of the host's file system.
	ReadStore func(path string) ([]byte, error)
	// Cluster configures how the node finds the other nodes. It is nil for a standalone broker.
	Cluster *Cluster
	// ZooKeeper is where a broker that has no cluster settings looks for other brokers. It is nil if it doesn't.
	ZooKeeper *ZooKeeper
	// Static holds Kafka's broker properties, including the properties that the fields above were derived from.
	Static *Static
	// Ignored names the properties that were set but have no effect in kbroker, and environment variables that have
	// kbroker's prefix but aren't settings. The broker logs them in one line.
	Ignored []string
	// Warnings lists settings that don't have the effect that a user would expect. The broker logs each warning.
	Warnings []Warning
	// StartRefusal, if set, is why no broker may run with these valid settings. It doesn't stop the commands that read
	// them, because the remedy may be a flag that only the broker is given.
	StartRefusal error
	// SharedVariables lists the variables in effect that may have been meant for a client. The broker logs each.
	SharedVariables []SharedVariable

	// zooKeeperConnect is the value of zookeeper.connect, even if the broker doesn't contact ZooKeeper.
	zooKeeperConnect string

	own   map[string]ownValue
	users users // the users from --user and --user-file
	java  JavaOptions
	jaas  JAASFile
	// imageUsers holds the users from Bitnami's variables.
	imageUsers map[string]Secret
}

// Listener is a named set of addresses that clients connect to.
type Listener struct {
	Name string
	// Protocol is the security protocol.
	Protocol Protocol
	// Addresses are HOST:PORT. The host localhost stands for both loopback addresses (IPv4 and IPv6), an empty host for
	// all interfaces. Port 0 is any free port.
	Addresses []string
	// AdvertisedHost is the host advertised to clients. If it is empty, each client gets the address that it
	// connected to.
	AdvertisedHost string
	// AdvertisedPort is the port that is advertised with AdvertisedHost.
	AdvertisedPort int32
	// PublishedPort is the port on a container's host, if it is known. Without an AdvertisedHost, the clients that
	// connect through that port get it.
	PublishedPort int32
	// PublishedHost takes the place of AdvertisedHost if the listener's port may not be open on that host. A standalone
	// broker advertises it to the clients outside its container's network, which have no other way in.
	PublishedHost string
}

// NamedHost returns the host that the settings name for clients, or "".
func (l Listener) NamedHost() string { return cmp.Or(l.AdvertisedHost, l.PublishedHost) }

// advertised returns the advertised address as HOST:PORT, or auto.
func (l Listener) advertised() string {
	if l.AdvertisedHost == "" {
		return "auto"
	}
	return net.JoinHostPort(l.AdvertisedHost, strconv.Itoa(int(l.AdvertisedPort)))
}

// HasFile reports whether a configuration file was read.
func (c *Config) HasFile() bool { return c.own[ownConfig].joined() != "" }

// InMemory reports whether everything is kept in memory.
func (c *Config) InMemory() bool { return len(c.DataDirs) == 1 && c.DataDirs[0] == MemoryDataDir }

// EffectiveSetting is a setting's effective value, for display.
type EffectiveSetting struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Origin string `json:"origin"`
	// Kafka is set for Kafka properties, as opposed to kbroker's own flags.
	Kafka bool `json:"kafka"`
	// Ignored is set if the setting has no effect in kbroker.
	Ignored bool `json:"ignored,omitempty"`
}

// Effective lists the effective settings and their sources: first kbroker's own settings, then the Kafka properties
// that were set. If defaults is true, it lists all Kafka properties. Secrets are masked.
func (c *Config) Effective(defaults bool) []EffectiveSetting {
	var list []EffectiveSetting
	for _, o := range ownSettings {
		v, ok := c.own[o.name]
		if !ok || o.hidden {
			continue
		}
		value := v.joined()
		if o.secret && value != "" {
			value = hiddenSecret
		}
		list = append(list, EffectiveSetting{Name: o.name, Value: value, Origin: v.origin.String()})
	}
	layers := Layers{Static: c.Static}
	keys := slices.Clone(table(Broker))
	for _, s := range c.Static.Settings() {
		if k, ok := LookupBroker(s.Name); ok && len(k.Synonyms) > 0 { // a setting of one listener
			keys = append(keys, k)
		}
	}
	for _, k := range keys {
		sized, bySize := c.sizeDefault(k.Name)
		if !bySize && !c.Static.IsSet(k.Name) && (!defaults || k.Hidden) {
			continue
		}
		value, _ := layers.value(k)
		if bySize {
			value = sized
		}
		if k.Sensitive && value != "" {
			value = hiddenSecret
		}
		list = append(list, EffectiveSetting{
			Name: k.Name, Value: value, Origin: c.Static.Origin(k.Name).String(), Kafka: true,
			Ignored: slices.Contains(c.Ignored, k.Name),
		})
	}
	return list
}
