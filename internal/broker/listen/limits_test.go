package listen

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/wire"
)

func limitsOf(t *testing.T, settings map[string]string) wire.Limits {
	t.Helper()
	cfg := configtest.New(t, settings)
	l, err := Limits(t.Context(), cfg, config.Layers{Static: cfg.Static}, cfg.MemoryBudget)
	testkit.Check(t, err)
	return l
}

func TestLimits_of_requests_come_from_settings_and_the_memory_budget(t *testing.T) {
	tests := []struct {
		name     string
		settings map[string]string
		check    func(wire.Limits) bool
	}{
		{"a quarter of the budget", map[string]string{"memory-budget": "1GiB"},
			func(l wire.Limits) bool { return l.FrameMemory == 256<<20 }},
		{"a small machine", map[string]string{"memory-budget": "16MiB"},
			func(l wire.Limits) bool { return l.FrameMemory == 4<<20 }},
		{"said outright", map[string]string{"memory-budget": "16MiB", "kafka:queued.max.request.bytes": "200000000"},
			func(l wire.Limits) bool { return l.FrameMemory == 200000000 }},
		{"the largest request", map[string]string{"kafka:socket.request.max.bytes": "1000000"},
			func(l wire.Limits) bool { return l.MaxRequestBytes == 1000000 }},
		{"idle", map[string]string{"kafka:connections.max.idle.ms": "1500"},
			func(l wire.Limits) bool { return l.IdleTimeout == 1500*time.Millisecond }},
		{"never idle", map[string]string{"kafka:connections.max.idle.ms": "-1"},
			func(l wire.Limits) bool { return l.IdleTimeout == 0 }},
		{"idle for ages", map[string]string{"kafka:connections.max.idle.ms": "9223372036854775807"},
			func(l wire.Limits) bool { return l.IdleTimeout > 24*time.Hour }},
		{"connections", map[string]string{"kafka:max.connections": "7"},
			func(l wire.Limits) bool { return l.MaxConnections == 7 }},
		{"no connections", map[string]string{"kafka:max.connections": "0"},
			func(l wire.Limits) bool { return l.MaxConnections == wire.None }},
		{"connections of an address", map[string]string{"kafka:max.connections.per.ip": "3"},
			func(l wire.Limits) bool { return l.MaxConnectionsPerIP == 3 }},
		{"new connections", map[string]string{"kafka:max.connection.creation.rate": "5"},
			func(l wire.Limits) bool { return l.ConnectionsPerSecond == 5 }},
		{"overrides alone", map[string]string{"kafka:max.connections.per.ip": "0",
			"kafka:max.connections.per.ip.overrides": "10.0.0.1:4,::1:2, 127.0.0.1:0"}, func(l wire.Limits) bool {
			return l.MaxConnectionsPerIP == wire.None && maps.Equal(l.MaxConnectionsPerIPOverrides, map[netip.Addr]int{
				netip.MustParseAddr("10.0.0.1"): 4, netip.MustParseAddr("::1"): 2, netip.MustParseAddr("127.0.0.1"): 0,
			})
		}},
		{"overrides by name", map[string]string{"kafka:max.connections.per.ip.overrides": "localhost:4"},
			func(l wire.Limits) bool {
				return l.MaxConnectionsPerIPOverrides[netip.MustParseAddr("127.0.0.1")] == 4
			}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if l := limitsOf(t, tt.settings); !tt.check(l) {
				t.Errorf("the limits %+v don't match the settings %v", l, tt.settings)
			}
		})
	}
}

func TestLimits_connections_leave_descriptors_to_the_logs(t *testing.T) {
	files, known := MaxOpenFiles()
	if !known {
		t.Skip("this system has no limit of descriptors")
	}
	if l := limitsOf(t, nil); l.MaxConnections != files/clientFileShare {
		t.Errorf("%d connections with %d descriptors", l.MaxConnections, files)
	}
	if l := limitsOf(t, map[string]string{
		"kafka:max.connections": "2000000000"}); l.MaxConnections != files/clientFileShare {
		t.Errorf("%d connections with %d descriptors, when more are allowed", l.MaxConnections, files)
	}
}
