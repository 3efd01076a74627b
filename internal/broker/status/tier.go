package status

import (
	"cmp"
	"errors"

	"github.com/kbroker/kbroker/cluster"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/storage"
)

// tierStatus returns the node's tiered storage status, or nil if the node has no tiered storage.
func tierStatus(node *cluster.Node) *httpapi.TierStatus {
	s, ok := node.TierStatus()
	if !ok {
		return nil
	}
	reads, _ := node.RemoteReadStats()
	return summarizeTier(node.Image(), s, reads)
}

func summarizeTier(img *metadata.Image, s tier.Status, reads object.Stats) *httpapi.TierStatus {
	status := &httpapi.TierStatus{Partitions: img.NumTieredPartitions(), Segments: img.NumRemoteSegments(),
		CheckProblem: tier.CheckProblem(img), Warnings: s.Warnings,
		Topics: []httpapi.TierTopic{}, Counters: httpapi.TierCounters{
			Copy:        httpapi.TierRequests{Total: s.CopyRequests, Failed: s.CopyErrors},
			Read:        httpapi.TierRequests{Total: reads.Downloads, Failed: reads.Errors},
			Delete:      httpapi.TierRequests{Total: s.DeleteRequests, Failed: s.DeleteErrors},
			State:       httpapi.TierRequests{Total: s.StateRequests, Failed: s.StateErrors},
			CopiedBytes: s.CopyBytes, DownloadedBytes: reads.DownloadedBytes, FetchedBytes: reads.FetchedBytes,
			DeleteLagBytes: s.DeleteLagBytes, DeleteLagSegments: s.DeleteLagSegments,
			CacheBytes: reads.CacheBytes, QueuedReads: reads.Queued,
		}}
	if err := cmp.Or(s.Err, reads.Err); err != nil {
		status.Error = err.Error()
	}
	replicas, unreadable := map[storage.TopicPartition]tier.PartitionStatus{}, map[storage.TopicPartition]int{}
	for _, p := range s.Partitions {
		replicas[p.Partition] = p
	}
	if !errors.Is(s.Err, tier.ErrWrongStore) { // in the wrong store every object is missing, and none is lost
		for _, u := range reads.Unreadable {
			unreadable[u.Partition]++
		}
	}
	for _, name := range img.TopicNames() {
		partitions := img.Topic(name).Partitions
		if !partitions[0].Remote.Active() {
			continue
		}
		t := httpapi.TierTopic{Name: name}
		for n, info := range partitions {
			tp := storage.TopicPartition{Topic: name, Partition: int32(n)}
			p := replicas[tp]
			status.Bytes += info.Remote.Bytes
			// The background check and client fetches may have found the same unreadable segments, so use the larger count
			// instead of the sum.
			t.UnreadableSegments += max(unreadable[tp], s.Missing[tp])
			if p.Leader {
				t.RemoteBytes, t.RemoteSegments = t.RemoteBytes+p.RemoteBytes, t.RemoteSegments+p.RemoteSegments
				t.CopyLagBytes, t.CopyLagSegments = t.CopyLagBytes+p.CopyLagBytes, t.CopyLagSegments+p.CopyLagSegments
				t.UncopiedMillis = max(t.UncopiedMillis, p.UncopiedMillis)
			}
			if p.Err != nil {
				t.Error = p.Err.Error()
			}
		}
		status.Topics = append(status.Topics, t)
	}
	return status
}
