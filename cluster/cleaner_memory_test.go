package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestCleanerSettings_the_default_dedupe_buffer_fits_the_memory_limit(t *testing.T) {
	const key, kafkaDefault = "log.cleaner.dedupe.buffer.size", "134217728"
	for _, c := range []struct {
		name        string
		limit, want int64
		static      []string
		dynamic     bool
	}{
		{name: "small limit", limit: 128 << 20, want: 32 << 20},
		{name: "large limit", limit: 8 << 30, want: 128 << 20},
		{name: "unknown limit", want: 128 << 20},
		{name: "static setting", limit: 128 << 20, static: []string{key, kafkaDefault}, want: 128 << 20},
		{name: "dynamic setting", limit: 128 << 20, dynamic: true, want: 128 << 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := runNode(t, newMem(), func(cfg *Config) {
					cfg.MemoryLimit = c.limit
					cfg.Static = metadatatest.Static(t, c.static...)
				})
				if c.dynamic {
					n.configure(metadata.ConfigResource{Type: metadata.ResourceBroker}, key, kafkaDefault)
				}
				expect.Equal(t, "bytes of the buffer", n.cleaner.settings().dedupeBytes, c.want)
				n.stop()
			})
		})
	}
}
