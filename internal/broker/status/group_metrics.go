package status

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/groupcoord"
	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// maxUnreadRows limits how many partitions without a committed offset are reported in the group metrics, across all
// groups.
const maxUnreadRows = 100_000

// shareOffsetsTimeout is how long the metrics wait for the share coordinators. After that, share groups have no lag.
const shareOffsetsTimeout = 2 * time.Second

func (m Metrics) EachGroup(fn func(httpapi.Group)) {
	live := m.view.source.Live()
	if live == nil {
		return
	}
	count := live.Node.Image().PartitionCount
	var shards [][]groups.Group
	for _, partition := range live.Groups.Runtime().Partitions() {
		// Shards that are loading or being unloaded have no metrics.
		_ = live.Groups.Runtime().Do(partition, func(s *groupcoord.Shard, _ *coord.Output) {
			shards = append(shards, s.Groups(count))
		})
	}
	all := slices.Concat(shards...)
	addShareOffsets(live.Groups, all)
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
func (l *Live) logStarts(partitions map[httpapi.PartitionID]bool) map[httpapi.PartitionID]int64 {
	starts := map[httpapi.PartitionID]int64{}
	var elsewhere []httpapi.PartitionID
	for id := range partitions {
		if hosted, err := l.Node.Partition(id.Topic, id.Partition); err == nil && !hosted.Recovering() {
			starts[id], _, _ = hosted.OffsetsNoSync()
		} else {
			elsewhere = append(elsewhere, id)
		}
	}
	maps.Copy(starts, l.RemoteLogStarts(elsewhere))
	return starts
}
