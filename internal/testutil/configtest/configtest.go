// Package configtest builds broker configurations for tests.
package configtest

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// New returns the configuration of an in-memory broker with free ports. The keys of settings are kbroker flags, or
// Kafka properties with the prefix "kafka:".
func New(t *testing.T, settings map[string]string) *config.Config {
	t.Helper()
	g := config.Given{
		Own: map[string][]string{"listen": {"127.0.0.1:0"}, "http": {"off"}, "data-dir": {config.MemoryDataDir},
			"memory-budget": {"64MiB"}, "log-level": {"debug"}},
		Kafka: map[string]string{},
	}
	for name, value := range settings {
		if property, ok := strings.CutPrefix(name, "kafka:"); ok {
			g.Kafka[property] = value
			continue
		}
		g.Own[name] = strings.Split(value, " ")
	}
	cfg, err := config.New(g)
	testkit.Check(t, err)
	return cfg
}
