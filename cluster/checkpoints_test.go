package cluster

import (
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestUsesBusySnapshots_only_where_they_can_save_disk_reads(t *testing.T) {
	var peers struct{ Transport }
	for name, c := range map[string]struct {
		cfg  Config
		want bool
	}{
		"a cluster":                {Config{Transport: peers, Durability: DurabilityOS}, true},
		"a cluster in memory":      {Config{Transport: peers, InMemory: true}, false},
		"standalone with fsync":    {Config{Durability: DurabilityFsync}, true},
		"standalone without fsync": {Config{Durability: DurabilityOS}, false},
		"standalone in memory":     {Config{Durability: DurabilityFsync, InMemory: true}, false},
	} {
		expect.Equal(t, name, c.cfg.usesBusySnapshots(), c.want)
	}
}
