package handlers

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeLogDirs (key 35) lists this broker's log directories and the sizes of the partitions in them. A null topic
// list means all topics. Partitions that aren't on this broker are omitted.
//
//	v3  top-level error   v4  the directory's capacity   v5  whether it is cordoned (KIP-1066)
func (h *Handlers) describeLogDirs(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeLogDirsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeLogDirsResponse)
	if !h.mayCluster(r, kmsg.ACLOperationDescribe) {
		// Versions before 3 have no top-level error code, so their clients see only an empty list.
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		r.Reply(resp)
		return
	}
	interbroker.SetDiskLimit(resp, h.DiskLimit)
	img := h.Metadata.Image()
	dirs := h.LogDirs()
	found := make([]map[string][]kmsg.DescribeLogDirsResponseDirTopicPartition, len(dirs))
	add := func(topic string, n int32) {
		p, err := h.Partitions.Partition(topic, n)
		if err != nil {
			return
		}
		at := slices.IndexFunc(dirs, func(d LogDir) bool { return containsPartition(d.Path, p.Dir()) })
		if at < 0 {
			return
		}
		row := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		row.Partition, row.Size = n, p.Size()
		if found[at] == nil {
			found[at] = map[string][]kmsg.DescribeLogDirsResponseDirTopicPartition{}
		}
		found[at][topic] = append(found[at][topic], row)
	}
	if req.Topics == nil {
		for _, name := range img.TopicNames() {
			for n := range img.Topic(name).Partitions {
				add(name, int32(n))
			}
		}
	}
	requested := requestedPartitions(img, req.Topics)
	for topic, partitions := range requested {
		for _, n := range partitions {
			add(topic, n)
		}
	}
	for i, d := range dirs {
		for _, f := range d.Futures {
			if req.Topics != nil && !slices.Contains(requested[f.Topic], f.Partition) {
				continue
			}
			row := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
			row.Partition, row.Size, row.OffsetLag, row.IsFuture = f.Partition, f.Size, f.Lag, true
			if found[i] == nil {
				found[i] = map[string][]kmsg.DescribeLogDirsResponseDirTopicPartition{}
			}
			found[i][f.Topic] = append(found[i][f.Topic], row)
		}
	}
	for i, dir := range dirs {
		row := kmsg.NewDescribeLogDirsResponseDir()
		row.Dir, row.TotalBytes, row.UsableBytes, row.IsCordoned = dir.Path, dir.TotalBytes, dir.FreeBytes, dir.Cordoned
		if dir.Err != nil {
			row.ErrorCode, row.TotalBytes, row.UsableBytes = h.code(dir.Err), -1, -1
			resp.Dirs = append(resp.Dirs, row)
			continue
		}
		for _, topic := range slices.Sorted(maps.Keys(found[i])) {
			t := kmsg.NewDescribeLogDirsResponseDirTopic()
			t.Topic, t.Partitions = topic, found[i][topic]
			row.Topics = append(row.Topics, t)
		}
		resp.Dirs = append(resp.Dirs, row)
	}
	r.Reply(resp)
}

// requestedPartitions returns the requested partitions that exist, without duplicates.
func requestedPartitions(img *metadata.Image, topics []kmsg.DescribeLogDirsRequestTopic) map[string][]int32 {
	wanted := make(map[string][]int32, len(topics))
	for _, t := range topics {
		if img.Topic(t.Topic) == nil {
			continue
		}
		for _, n := range t.Partitions {
			if img.Partition(t.Topic, n) != nil {
				wanted[t.Topic] = append(wanted[t.Topic], n)
			}
		}
	}
	for topic, partitions := range wanted {
		slices.Sort(partitions)
		wanted[topic] = slices.Compact(partitions)
	}
	return wanted
}

// containsPartition reports whether a partition's directory is in a log directory.
func containsPartition(dir, partitionDir string) bool {
	partitionDir = filepath.Clean(partitionDir)
	return filepath.Clean(dir) == filepath.Dir(partitionDir) || filepath.Clean(dir) == partitionDir
}
