package cluster

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestCompactTopic_fails_while_the_high_watermark_is_unconfirmed(t *testing.T) {
	n := runNode(t, newMem())
	n.create("t", 1)
	mustAppend(t, n.partition("t", 0), "a")
	topic := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: "t"}
	n.configure(topic, "cleanup.policy", "compact")
	n.configure(topic, metadata.MinInsyncReplicas, "2")
	n.info("t", 0, func(p *metadata.PartitionInfo) { p.Replicas = []int32{1, 2} })
	n.stop()

	n = runNode(t, n.fs)
	_, err := n.CompactTopic(testkit.Within(t, 50*time.Millisecond), "t")
	expect.ErrorContains(t, "compaction with too few in-sync replicas", err, "t-0 can't be compacted")

	n.configure(topic, metadata.MinInsyncReplicas, "1")
	testkit.Must(n.CompactTopic(t.Context(), "t"))
}
