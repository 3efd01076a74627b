package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

// A cleaner that is woken looks at every log, so it would find the dirty one.
func TestCleaner_is_woken_only_by_configs_of_topics_with_records_to_compact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := cleanerNode(t)
		n.createCompacted("dirty", 1)
		n.create("plain", 1)
		dirty(t, n.partition("dirty", 0), 0)
		dirty(t, n.partition("plain", 0), 0)
		n.createCompacted("empty", 1)
		for want, topic := range []string{"plain", "dirty"} {
			n.configure(metadata.ConfigResource{Type: metadata.ResourceTopic, Name: topic}, "delete.retention.ms", "5")
			synctest.Wait()
			expect.RequireEqual(t, "compactions after a config change of "+topic, n.CleanerStats().Runs, int64(want))
		}
	})
}
