package handlers

import (
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeTopicPartitions (key 75, KIP-966) describes topics by name, with pagination. An empty topic list requests all
// topics. It never auto-creates topics.
func (h *Handlers) describeTopicPartitions(r *wire.Request) {
	req := r.Body.(*kmsg.DescribeTopicPartitionsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	v := topicPages{
		h: h, r: r, img: h.Metadata.Image(), resp: resp, status: h.metadataStatus(),
		remaining: max(1, min(int(req.ResponsePartitionLimit), h.settings.maxDescribedPartitions)),
	}

	names := make([]string, 0, len(req.Topics))
	for _, t := range req.Topics {
		names = append(names, t.Topic)
	}
	slices.Sort(names)
	names = slices.Compact(names)
	all := len(names) == 0
	if all {
		names = v.img.TopicNames()
	}

	cursor := kmsg.NewDescribeTopicPartitionsRequestCursor()
	if req.Cursor != nil {
		cursor = *req.Cursor
		at, found := slices.BinarySearch(names, cursor.Topic)
		topicRequested := all || found
		if !topicRequested || cursor.Partition < 0 {
			v.rejectRequest(req.Topics)
			return
		}
		names = names[at:]
	}

	var rejected []string
	full := false
	for _, name := range names {
		if full && all {
			break // only topics that the request names are still checked for authorization (see rejectTopics)
		}
		first := int32(0)
		if name == cursor.Topic {
			first = cursor.Partition
		}
		switch {
		case all && !h.seesTopic(r, name): // omitted from the list
		case !all && !h.mayTopic(r, kmsg.ACLOperationDescribe, name):
			rejected = append(rejected, name)
		case !full:
			full = !v.topic(name, first, all)
		}
	}
	v.rejectTopics(rejected)
	r.Reply(resp)
}

// topicPages builds one page of a DescribeTopicPartitions response.
type topicPages struct {
	h         *Handlers
	r         *wire.Request
	img       *metadata.Image
	resp      *kmsg.DescribeTopicPartitionsResponse
	remaining int // partitions that still fit on the page
	reachable reachableBrokers
	status    quorum.LeaseStatus
}

// rejectTopics adds error entries for topics that the client isn't authorized to describe. As in Kafka, a page includes
// all such topics at or after the cursor, so later pages may repeat them.
func (v *topicPages) rejectTopics(names []string) {
	for _, name := range names {
		row := kmsg.NewDescribeTopicPartitionsResponseTopic()
		row.Topic, row.ErrorCode, row.AuthorizedOperations = &name, kerr.TopicAuthorizationFailed.Code, operationsOmitted
		v.resp.Topics = append(v.resp.Topics, row)
	}
}

func (v *topicPages) rejectRequest(topics []kmsg.DescribeTopicPartitionsRequestTopic) {
	for _, t := range topics {
		row := kmsg.NewDescribeTopicPartitionsResponseTopic()
		row.Topic, row.ErrorCode, row.AuthorizedOperations = &t.Topic, kerr.InvalidRequest.Code, operationsOmitted
		v.resp.Topics = append(v.resp.Topics, row)
	}
	v.r.Reply(v.resp)
}

// topic adds a topic to the page, starting at the given partition number. It returns false if the page is full.
func (v *topicPages) topic(name string, first int32, all bool) bool {
	if v.remaining == 0 {
		v.cursor(name, 0)
		return false
	}
	row := kmsg.NewDescribeTopicPartitionsResponseTopic()
	row.Topic, row.IsInternal, row.AuthorizedOperations = &name, metadata.IsInternalTopic(name),
		v.h.operations(v.r, kmsg.ACLResourceTypeTopic, name, topicOperations)
	t := v.img.Topic(name)
	if t == nil {
		if all {
			return true
		}
		row.ErrorCode = kerr.UnknownTopicOrPartition.Code
		if rejected := metadata.CheckTopicName(name); rejected != nil {
			row.ErrorCode = rejected.Kafka.Code
		}
		v.resp.Topics = append(v.resp.Topics, row)
		return true
	}
	row.TopicID = t.ID
	end := int32(min(len(t.Partitions), int(first)+v.remaining))
	for n := first; n < end; n++ {
		row.Partitions = append(row.Partitions, v.partition(n, t.Partitions[n]))
	}
	v.resp.Topics = append(v.resp.Topics, row)
	v.remaining -= len(row.Partitions)
	if int(end) < len(t.Partitions) {
		v.cursor(name, end)
		return false
	}
	return true
}

func (v *topicPages) cursor(topic string, partition int32) {
	next := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	next.Topic, next.Partition = topic, partition
	v.resp.NextCursor = &next
}

func (v *topicPages) partition(n int32, p *metadata.PartitionInfo) kmsg.DescribeTopicPartitionsResponseTopicPartition {
	row := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
	row.Partition = n
	row.LeaderID, row.LeaderEpoch = p.Leader, p.LeaderEpoch
	row.Replicas, row.ISR = p.Replicas, p.ISR
	row.OfflineReplicas = v.reachable.offline(v.h, v.img, v.r, p)
	row.EligibleLeaderReplicas, row.LastKnownELR = notNull(p.ELR), notNull(p.LastKnownELR)

	mayBeReplaced := p.Leader == v.h.NodeID && v.status != quorum.LeaseCurrent // see metadataStatus
	if !v.reachable.has(v.h, v.img, v.r, p.Leader) || mayBeReplaced {
		row.LeaderID = -1
	}
	return row
}

// notNull returns an empty list instead of nil, because the Java client fails on a null list.
func notNull(ids []int32) []int32 {
	if ids == nil {
		return []int32{}
	}
	return ids
}
