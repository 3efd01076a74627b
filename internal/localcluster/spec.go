package localcluster

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/control"
)

const (
	// MaxBrokers is how many brokers a cluster may have.
	MaxBrokers = config.MaxBootstrapExpect
	// DefaultMemoryBudget is the default memory limit for a broker's records, in bytes. Requests may take another quarter
	// of it.
	DefaultMemoryBudget = 256 << 20
)

// Spec describes a cluster. The zero Spec is a single broker with the default settings.
type Spec struct {
	// Brokers is the number of brokers, at most MaxBrokers; 0 means one. Their node IDs are 1, 2, and so on.
	Brokers int
	// Topics exist when Start returns, and after each reset.
	Topics []config.SeedTopic
	// Filled are additional such topics, which may have configs and records.
	Filled []control.NewTopic
	// Schemas are registered when Start returns, and after each reset.
	Schemas []Schema
	// Settings are Kafka's broker properties. Flags are the program's own settings, by the names of their flags. Both are
	// for all brokers.
	Settings map[string]string
	Flags    map[string][]string
	// Security is the security.protocol for clients; see NewSecurity.
	Security string
	// Port is the port of broker 1; the others use the following ones. 0 means the configured ports, or free ones.
	Port int
	// InProcess: only clients that use Dial can connect. No port is used, and no goroutine waits for anything outside the
	// process, so a testing/synctest bubble can hold the cluster with its clients.
	InProcess bool
	// Plain: clients' connections pass no gate, and are as fast as those of a broker of its own. The broker itself keeps
	// them waiting during a pause.
	Plain bool
	// Logger, unless nil, gets the log lines of all brokers, with the node ID if there are several.
	Logger *slog.Logger
}

// config returns the settings of one of n brokers.
func (s *Spec) config(id, n int) (*config.Config, error) {
	own := map[string][]string{
		"listen":        {"127.0.0.1:0"},
		"http":          {"off"},
		"data-dir":      {config.MemoryDataDir},
		"memory-budget": {strconv.Itoa(DefaultMemoryBudget)},
		"log-level":     {"debug"}, // the logger decides what is shown
	}
	settings := map[string]string{}
	if n > 1 {
		settings["broker.session.timeout.ms"] = "2000" // unset, it would grow when a test pauses a broker repeatedly
		own["node-id"], own["bootstrap-expect"] = []string{strconv.Itoa(id)}, []string{strconv.Itoa(n)}
		for _, unused := range []string{"gossip", "internal"} { // the brokers are connected in memory
			own[unused] = []string{"127.0.0.1:0"}
		}
	}
	maps.Copy(own, s.Flags)
	maps.Copy(settings, s.Settings)
	if dirs := own["data-dir"]; n > 1 && !slices.Equal(dirs, []string{config.MemoryDataDir}) {
		own["data-dir"] = nil
		for _, d := range dirs { // each broker has its own subdirectory
			own["data-dir"] = append(own["data-dir"], filepath.Join(d, "broker-"+strconv.Itoa(id)))
		}
	}
	if s.Port > 0 {
		host, _, err := net.SplitHostPort(own["listen"][0])
		if err != nil {
			return nil, fmt.Errorf("listen: %w", err)
		}
		own["listen"] = []string{net.JoinHostPort(host, strconv.Itoa(s.Port+id-1))}
	}
	for _, t := range s.Topics {
		own["topic"] = append(own["topic"][:len(own["topic"]):len(own["topic"])], t.String())
	}
	return config.New(config.Given{Own: own, Kafka: settings})
}

// secure adds TLS and SASL configuration to the spec of n brokers.
func (s *Spec) secure(n int) (*Security, error) {
	if s.Security == "" {
		return new(Security), nil
	}
	cfg, err := s.config(1, n)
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
