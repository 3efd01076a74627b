package handlers

import (
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// highWatermark is the special DeleteRecords offset that deletes all committed records.
const highWatermark = -1

// DeleteRecords (key 21) advances the log start offset of partitions (KIP-107). v2 is flexible. The fields are the same
// in all versions. As in Kafka, if a partition is listed twice, the offset in its last entry is used. The response has
// one entry per topic, and omits topics that were listed without partitions. The response is sent when all live
// replicas have deleted the records, or the timeout expires.
func (h *Handlers) deleteRecords(r *wire.Request) {
	req := r.Body.(*kmsg.DeleteRecordsRequest)
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	img := h.Metadata.Image()
	permissions := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDelete}
	before := map[storage.TopicPartition]int64{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			before[storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
		}
	}
	rows := map[string]int{}
	var deletions []pendingDeletion
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			offset, ok := before[tp]
			if !ok {
				continue
			}
			delete(before, tp)
			at, ok := rows[t.Topic]
			if !ok {
				at = len(resp.Topics)
				rows[t.Topic] = at
				topic := kmsg.NewDeleteRecordsResponseTopic()
				topic.Topic = t.Topic
				resp.Topics = append(resp.Topics, topic)
			}
			row := kmsg.NewDeleteRecordsResponseTopicPartition()
			row.Partition, row.LowWatermark = p.Partition, invalidLowWatermark
			if !permissions.may(t.Topic) {
				row.ErrorCode = kerr.TopicAuthorizationFailed.Code
			} else {
				deletions = append(deletions, pendingDeletion{before: offset, topic: at, row: len(resp.Topics[at].Partitions)})
			}
			resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, row)
		}
	}
	changes := h.changesBy(r)
	changes.RecordsLevel = h.DeleteRecordsLevel
	h.concurrently(len(deletions), replica.MaxConcurrentDeletions, func(i int) {
		d := &deletions[i]
		row := &resp.Topics[d.topic].Partitions[d.row]
		part, deleted, err := h.deleteRecordsOf(img, resp.Topics[d.topic].Topic, row.Partition, d.before)
		if deleted.Advanced {
			changes.RecordsDeleted(resp.Topics[d.topic].Topic, row.Partition, deleted.Before)
		}
		row.ErrorCode = h.code(err)
		if err != nil {
			return
		}
		row.LowWatermark = deleted.LowWatermark
		if deleted.LowWatermark < deleted.Before {
			d.part, d.before = part, deleted.Before
		}
	})
	pending := slices.DeleteFunc(deletions, func(d pendingDeletion) bool { return d.part == nil })
	if len(pending) == 0 {
		r.Reply(resp)
		return
	}
	p := &parkedDeletion{h: h, r: r, resp: resp, pending: pending}
	p.park(time.Duration(max(req.TimeoutMillis, 0)) * time.Millisecond)
}

func (h *Handlers) deleteRecordsOf(img *metadata.Image, topic string, partition int32, before int64) (Partition,
	replica.DeletedRecords, error) {
	none := replica.DeletedRecords{}
	switch {
	case img.Partition(topic, partition) == nil:
		return nil, none, kerr.UnknownTopicOrPartition
	case metadata.IsInternalTopic(topic):
		return nil, none, kerr.InvalidTopicException
	}
	p, err := h.Partitions.Partition(topic, partition)
	if err != nil {
		return nil, none, err
	}
	policy, _ := config.Lookup(config.Topic, "cleanup.policy")
	policies := h.layers(img, topic).Resolve(policy).Value
	if policies != nil && !allowsDeleteRecords(h.Static.KafkaVersion(), config.SplitList(*policies)) {
		return nil, none, kerr.PolicyViolation
	}
	if before < highWatermark {
		return nil, none, kerr.OffsetOutOfRange
	}
	deleted, err := p.DeleteRecords(before)
	return p, deleted, err
}

// allowsDeleteRecords reports whether a cleanup.policy allows DeleteRecords. A topic that is only compacted keeps the
// latest record of every key forever. Before 4.2, Kafka also rejects the request if the policy is empty.
func allowsDeleteRecords(release config.KafkaVersion, policies []string) bool {
	if slices.Contains(policies, "delete") {
		return true
	}
	return release >= config.Kafka42 && !slices.Contains(policies, "compact")
}
