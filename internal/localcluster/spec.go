package localcluster

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
)

const (
	// MaxBrokers is the maximum number of brokers in a cluster.
	MaxBrokers = config.MaxBootstrapExpect
	// DefaultMemoryBudget is the default memory limit for a broker's records, in bytes. In-flight requests may use an
	// additional 25%.
	DefaultMemoryBudget = 256 << 20
)

// Spec describes a cluster. The zero Spec is a one-broker cluster with the default settings.
type Spec struct {
	// Brokers is the number of brokers, at most MaxBrokers; 0 means one. Their node IDs are 1, 2, and so on.
	Brokers int
	// IDsFromZero makes the node IDs start at 0.
	IDsFromZero bool
	// Topics are created before Start returns, and again after each reset.
	Topics []config.SeedTopic
	// Filled lists more topics to create. Unlike Topics, they may have configs and initial records.
	Filled []control.NewTopic
	// Schemas are registered before Start returns, and again after each reset.
	Schemas []Schema
	// Settings are Kafka's broker properties. Flags are kbroker's own settings, by flag name. Both apply to all brokers.
	Settings map[string]string
	Flags    map[string][]string
	// Security is the security.protocol for clients; see NewSecurity.
	Security string
	// Port is the port of the first broker; the others use consecutive ports. 0 means the configured ports or, if there
	// are none, free ports.
	Port int
	// Ports, if not empty, has the port of each broker, and replaces Port.
	Ports []int
	// InProcess restricts access to clients that use Dial. No TCP port is used, and no goroutine waits for anything
	// outside the process, so the cluster and its clients can run in a testing/synctest bubble.
	InProcess bool
	// Plain makes client connections bypass the gate (see gate.go), so that they are as fast as with a standalone broker.
	// To simulate a pause, the broker suspends these connections itself.
	Plain bool
	// Logger, if not nil, receives the log output of all brokers. With several brokers, each line has the node ID.
	Logger *slog.Logger
	// Configs, if not empty, has the whole configuration of each broker, with node IDs from 1. The fields that describe
	// the brokers' number, settings and ports must then be unset. ServeHTTPPorts opens their HTTP ports.
	Configs []*config.Config
	// Clusters, if not nil, lets the control API start further clusters.
	Clusters control.Clusters
	// WrapAPI, if set, is a middleware for each broker's control API and schema registry.
	WrapAPI func(http.Handler) http.Handler
}

// firstID returns the node ID of the first broker.
func (s *Spec) firstID() int {
	if s.IDsFromZero {
		return 0
	}
	return 1
}

// config returns the settings of one of n brokers.
func (s *Spec) config(id, n int) (*config.Config, error) {
	if len(s.Configs) > 0 {
		return s.Configs[id-s.firstID()], nil
	}
	own := map[string][]string{
		"listen":        {"127.0.0.1:0"},
		"http":          {"off"},
		"data-dir":      {config.MemoryDataDir},
		"memory-budget": {strconv.Itoa(DefaultMemoryBudget)},
		"log-level":     {"debug"}, // Spec.Logger applies its own level
	}
	if s.IDsFromZero {
		own["node-id"] = []string{strconv.Itoa(id)} // even a standalone broker's default is 1
	}
	settings := map[string]string{}
	if n > 1 {
		settings = config.TestClusterProperties()
		maps.Copy(own, config.TestClusterFlags(id, n))
	}
	maps.Copy(own, s.Flags)
	maps.Copy(settings, s.Settings)
	if dirs := own["data-dir"]; n > 1 && !slices.Equal(dirs, []string{config.MemoryDataDir}) {
		own["data-dir"] = nil
		for _, d := range dirs { // each broker has its own subdirectory
			own["data-dir"] = append(own["data-dir"], filepath.Join(d, "broker-"+strconv.Itoa(id)))
		}
	}
	if port := s.portOf(id); port != 0 {
		host, _, err := net.SplitHostPort(own["listen"][0])
		if err != nil {
			return nil, fmt.Errorf("listen: %w", err)
		}
		own["listen"] = []string{net.JoinHostPort(host, strconv.Itoa(port))}
	}
	for _, t := range s.Topics {
		own["topic"] = append(own["topic"][:len(own["topic"]):len(own["topic"])], t.String())
	}
	return config.New(config.Given{Own: own, Kafka: settings})
}

// portOf returns the port that the spec gives a broker, or 0.
func (s *Spec) portOf(id int) int {
	switch {
	case len(s.Ports) > 0:
		return s.Ports[id-s.firstID()]
	case s.Port > 0:
		return s.Port + id - s.firstID()
	}
	return 0
}

// secure adds TLS and SASL configuration to the spec of n brokers.
func (s *Spec) secure(n int) (*Security, error) {
	if s.Security == "" {
		return new(Security), nil
	}
	cfg, err := s.config(s.firstID(), n)
	if err != nil {
		return nil, err
	}
	security, err := NewSecurity(s.Security, cfg)
	if err != nil {
		return nil, err
	}
	flags, settings := map[string][]string{}, maps.Clone(security.Settings)
	for name, value := range security.Flags {
		flags[name] = []string{value}
	}
	maps.Copy(flags, s.Flags)
	maps.Copy(settings, s.Settings)
	s.Flags, s.Settings = flags, settings
	return security, nil
}

// clusterLogger returns the logger for what belongs to no broker.
func (s *Spec) clusterLogger() *slog.Logger {
	log := s.logger(0, 1)
	if len(s.Configs) > 0 { // the brokers apply their log level, so Logger has none
		return logger.New(log.Handler(), s.Configs[0].LogLevel).Logger(logger.Root)
	}
	return log
}

// logger returns the logger of one of n brokers.
func (s *Spec) logger(id, n int) *slog.Logger {
	switch {
	case s.Logger == nil:
		return slog.New(slog.DiscardHandler)
	case n > 1:
		return s.Logger.With("node", id)
	}
	return s.Logger
}
