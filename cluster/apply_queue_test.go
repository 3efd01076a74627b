package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/metadata/metadatatest"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/vfs"
)

// A node can be slow to carry out what is committed. If another broker leads by then, this one must say that it isn't
// the leader. And it must not say that a partition which is leaving it doesn't exist.
func TestNode_reports_not_leader_while_a_leadership_change_waits_to_be_applied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := newMem()
		n := runNode(t, fs)
		n.create("leaves", 1)
		n.create("stays", 1)
		stays := n.partition("stays", 0)
		testkit.Check(t, stays.Serving())

		var leaving []error
		fs.SetFault(func(op vfs.Op) error {
			if strings.Contains(op.Name, "leaves-0") && op.Kind == vfs.OpRename {
				_, err := n.Partition("leaves", 0)
				leaving = append(leaving, err)
			}
			return nil
		})
		busy := make(chan struct{})
		n.Subscribe(func(d metadata.Delta, _ *metadata.Image) {
			if len(d.Partitions) == 1 {
				<-busy
			}
		})

		for _, topic := range []string{"leaves", "stays"} {
			replicas := []int32{2}
			if topic == "stays" {
				replicas = []int32{1, 2}
			}
			id := n.Image().Topic(topic).ID
			go func() {
				_, _ = n.Do(context.Background(),
					metadatatest.Records(metadata.PartitionRecord{TopicID: id,
						PartitionInfo: metadata.PartitionInfo{Replicas: replicas, ISR: replicas, Leader: 2, LeaderEpoch: 1,
							PartitionEpoch: 1}}))
			}()
			synctest.Wait()
		}

		lookups := errors.Join(leaving...)
		expect.ErrorIs(t, "lookups of a partition while it is being removed", lookups, replica.ErrNotLeader)
		if errors.Is(lookups, replica.ErrUnknownTopicOrPartition) {
			t.Errorf("lookups of a partition while it is being removed: got %v, want none that calls it unknown", leaving)
		}
		expect.ErrorIs(t, "Serving once broker 2 is the committed leader", stays.Serving(), replica.ErrNotLeader)

		close(busy)
		synctest.Wait()
	})
}
