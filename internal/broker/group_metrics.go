package broker

import (
	"maps"
	"time"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxUnreadRows limits how many partitions without a committed offset are reported in the group metrics, across all
// groups.
const maxUnreadRows = 100_000

// shareOffsetsTimeout is how long the metrics wait for the share coordinators. After that, share groups have no lag.
const shareOffsetsTimeout = 2 * time.Second

type groupMetrics struct{ b *Broker }

func (m groupMetrics) EachGroup(fn func(httpapi.Group)) {
	live := m.b.live()
	if live == nil {
		return
	}
	count := live.node.Image().PartitionCount
	var all []groups.Group
	for _, partition := range live.groups.Runtime().Partitions() {
		// Shards that are loading or being unloaded have no metrics.
		_ = live.groups.Runtime().Do(partition, func(s *groupcoord.Shard, _ *coord.Output) {
			all = append(all, s.Groups(count)...)
		})
	}
	addShareOffsets(live.groups, all)
	consumed := map[httpapi.PartitionID]bool{}
	remaining := maxUnreadRows
	for i := range all {
		remaining -= all[i].Complete(count, remaining)
		for _, p := range all[i].Partitions {
			consumed[httpapi.PartitionID{Topic: p.Topic, Partition: p.Partition}] = true
		}
	}
	starts := live.logStarts(consumed)
	for _, g := range all {
		fn(httpapi.Group{Group: g, LogStarts: starts})
	}
}

// addShareOffsets gets the offsets and lags of the share groups among all.
func addShareOffsets(coordinator *groupcoord.Service, all []groups.Group) {
	var ids []string
	byID := map[string]*groups.Group{}
	for i, g := range all {
		if g.Type == groups.Share {
			ids = append(ids, g.ID)
			byID[g.ID] = &all[i]
		}
	}
	if len(ids) == 0 {
		return
	}
	respCh := make(chan *kmsg.DescribeShareGroupOffsetsResponse, 1)
	coordinator.DescribeShareGroupOffsets(groups.ShareOffsetsRequest(ids...),
		func(r *kmsg.DescribeShareGroupOffsetsResponse) { respCh <- r })
	select {
	case resp := <-respCh:
		for _, d := range resp.Groups {
			byID[d.GroupID].SetShareOffsets(&d)
		}
	case <-time.After(shareOffsetsTimeout):
	}
}

// logStarts returns the log start offsets of the partitions for which they are available.
func (b *state) logStarts(partitions map[httpapi.PartitionID]bool) map[httpapi.PartitionID]int64 {
	starts := map[httpapi.PartitionID]int64{}
	var elsewhere []httpapi.PartitionID
	for id := range partitions {
		if hosted, err := b.node.Partition(id.Topic, id.Partition); err == nil && !hosted.Recovering() {
			starts[id], _, _ = hosted.OffsetsNoSync()
		} else {
			elsewhere = append(elsewhere, id)
		}
	}
	maps.Copy(starts, b.remoteOffsets(elsewhere, earliestTimestamp))
	return starts
}
