package cluster

import (
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

func TestHasSafelyMoved(t *testing.T) {
	for name, change := range map[string]func(*metadata.PartitionInfo, *dirs.StoredLog){
		"safe":                     func(*metadata.PartitionInfo, *dirs.StoredLog) {},
		"a replica is out of sync": func(p *metadata.PartitionInfo, _ *dirs.StoredLog) { p.ISR = p.ISR[:1] },
		"an only replica": func(p *metadata.PartitionInfo, _ *dirs.StoredLog) {
			p.Replicas, p.ISR = p.ISR[:1], p.ISR[:1]
		},
		"an unclean election": func(p *metadata.PartitionInfo, _ *dirs.StoredLog) { p.Recovering = true },
		"another topic ID":    func(_ *metadata.PartitionInfo, l *dirs.StoredLog) { l.TopicID[0]++ },
		"an unknown topic":    func(_ *metadata.PartitionInfo, l *dirs.StoredLog) { l.TP.Topic = "b" },
	} {
		n := runNode(t, newMem())
		n.create("a", 1)
		stored := dirs.StoredLog{TP: storage.TopicPartition{Topic: "a"}, TopicID: n.Image().Topic("a").ID}
		n.info("a", 0, func(p *metadata.PartitionInfo) {
			p.Replicas, p.ISR, p.Leader = []int32{2, 3}, []int32{2, 3}, 2
			change(p, &stored)
		})
		if got := hasSafelyMoved(n.Image(), stored); got != (name == "safe") {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
