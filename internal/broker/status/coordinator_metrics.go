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

// coordinatorsTimeout is how long the metrics wait for the coordinators' locks. A write holds its shard's lock while
// the disk hangs, and the scrape that reports that disk must not time out.
const coordinatorsTimeout = 3 * time.Second

// coordinatorState is what the metrics read under the coordinators' locks. Concurrent scrapes share it.
type coordinatorState struct {
	groups       []groups.Group
	transactions httpapi.TransactionStats
}

func (m Metrics) Coordinators() (stats httpapi.CoordinatorStats, inTime bool) {
	live := m.view.source.Live()
	if live == nil {
		return stats, true
	}
	state, inTime := m.view.coordinators.get(coordinatorsTimeout, func() coordinatorState {
		return coordinatorState{groups: live.groups(), transactions: live.transactionStats()}
	})
	if !inTime {
		return stats, false
	}

	consumed := map[httpapi.PartitionID]bool{}
	for _, g := range state.groups {
		for _, p := range g.Partitions {
			consumed[httpapi.PartitionID{Topic: p.Topic, Partition: p.Partition}] = true
		}
	}
	starts := live.logStarts(consumed)
	for _, g := range state.groups {
		stats.Groups = append(stats.Groups, httpapi.Group{Group: g, LogStarts: starts})
	}
	stats.Transactions = state.transactions
	return stats, true
}

// groups returns the groups that this broker coordinates, with their offsets.
func (l *Live) groups() []groups.Group {
	count := l.Node.Image().PartitionCount
	var shards [][]groups.Group
	for _, partition := range l.Groups.Runtime().Partitions() {
		// Shards that are loading or being unloaded have no metrics.
		_ = l.Groups.Runtime().Do(partition, func(s *groupcoord.Shard, _ *coord.Output) {
			shards = append(shards, s.Groups(count))
		})
	}
	all := slices.Concat(shards...)
	addShareOffsets(l.Groups, all)
	remaining := maxUnreadRows
	for i := range all {
		remaining -= all[i].Complete(count, remaining)
	}
	return all
}

func (l *Live) transactionStats() httpapi.TransactionStats {
	now := l.Node.Clock().NowMillis()
	stats := httpapi.TransactionStats{IDs: map[string]int{}}
	for _, s := range l.Transactions.Stats() {
		stats.Open += s.Open
		if s.Open > 0 {
			stats.OldestOpenSeconds = max(stats.OldestOpenSeconds, float64(now-s.OldestStartMillis)/1000)
		}
		for state, n := range s.IDs {
			stats.IDs[state.String()] += n
		}
	}
	return stats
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
