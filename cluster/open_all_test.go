package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestOpenAll_recovers_twenty_logs_at_a_time(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsyncing := func(c *Config) { c.Durability = DurabilityFsync }
		fs := newMem()
		n := runNode(t, fs, fsyncing)
		n.create("a", 24)
		for i := range int32(24) {
			mustAppend(t, n.partition("a", i), "x")
		}
		synctest.Wait()
		crashed := fs.Clone()
		n.stop()

		var syncs atomic.Int64
		release := make(chan struct{})
		n = runNode(t, slowSync{crashed, func(name string) {
			if strings.HasPrefix(name, "/data/a-") {
				syncs.Add(1)
				<-release
			}
		}}, fsyncing)
		synctest.Wait()
		expect.Equal(t, "logs that are being recovered", syncs.Load(), 20)
		close(release)
		n.stop()
	})
}
