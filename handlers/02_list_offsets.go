package handlers

import (
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/wire"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListOffsets, v1 to v11, and v0 if --kafka-version is older than 4.0. v2 added the isolation level, and v4 added
// leader epochs. v6 is flexible. v10 added a timeout, which applies only to lookups in tiered storage
// (list_offsets_parked.go).

// offsetNotAvailableSince is the first version that supports OFFSET_NOT_AVAILABLE (KIP-207).
const offsetNotAvailableSince = 5

// listOffsetsTimeoutSince is the first version that has a timeout (KIP-1075).
const listOffsetsTimeoutSince = 10

// consumerReplica is the replica ID of a consumer. For any other replica ID, the latest offset is the log end offset
// instead of the high watermark.
const consumerReplica = -1

// minVersionOfTimestamp returns the first version that supports a special timestamp (rule LOFF-07 in kafka-rules.md).
func minVersionOfTimestamp(timestamp int64) int16 {
	switch timestamp {
	case offsetspec.MaxTimestamp:
		return 7
	case offsetspec.EarliestLocal:
		return 8
	case offsetspec.LatestTiered:
		return 9
	case offsetspec.EarliestPendingUpload:
		return 11
	}
	if timestamp < offsetspec.EarliestPendingUpload {
		return 1<<15 - 1
	}
	return 1
}

func (h *Handlers) listOffsets(r *wire.Request) {
	req := r.Body.(*kmsg.ListOffsetsRequest)
	if r.Version == 0 {
		h.listOffsetsV0(r, req)
		return
	}
	resp := kmsg.NewPtrListOffsetsResponse()
	lookups := &offsetLookups{h: h, r: r, resp: resp}
	type name struct {
		topic     string
		partition int32
	}
	rows := 0
	for i := range req.Topics {
		rows += len(req.Topics[i].Partitions)
	}
	times := make(map[name]int, rows)
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			times[name{req.Topics[i].Topic, req.Topics[i].Partitions[j].Partition}]++
		}
	}
	rowsOf := map[string]int{} // as in Kafka, the response has one entry for each topic that has partitions
	permissions := topicPermissions{h: h, r: r, op: kmsg.ACLOperationDescribe}
	var rejected []kmsg.ListOffsetsResponseTopic
	for i := range req.Topics {
		t := &req.Topics[i]
		if !permissions.may(t.Topic) {
			rejected = append(rejected, unauthorizedListOffsets(t))
			continue
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := kmsg.NewListOffsetsResponseTopicPartition()
			rp.Partition, rp.Timestamp, rp.Offset, rp.LeaderEpoch = p.Partition, -1, -1, -1
			switch n := times[name{t.Topic, p.Partition}]; {
			case n == 0:
				continue
			// A partition that the request lists more than once gets a single response entry (LOFF-08).
			case n > 1:
				rp.ErrorCode = kerr.InvalidRequest.Code
				times[name{t.Topic, p.Partition}] = 0
			case r.Version >= 2 && req.IsolationLevel != int8(replica.ReadUncommitted) &&
				req.IsolationLevel != int8(replica.ReadCommitted):
				rp.ErrorCode = kerr.InvalidRequest.Code
			}
			at, ok := rowsOf[t.Topic]
			if !ok {
				at = len(resp.Topics)
				rowsOf[t.Topic] = at
				rt := kmsg.NewListOffsetsResponseTopic()
				rt.Topic = t.Topic
				rt.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, 0, len(t.Partitions)-j)
				resp.Topics = append(resp.Topics, rt)
			}
			n := len(resp.Topics[at].Partitions)
			resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, rp)
			if rp.ErrorCode == 0 {
				lookups.add(offsetLookup{topic: t.Topic, partition: p.Partition, row: [2]int{at, n},
					find: func(row *kmsg.ListOffsetsResponseTopicPartition) error {
						return h.listOffset(r.Version, t.Topic, p, replica.Isolation(req.IsolationLevel), req.ReplicaID, row)
					}})
			}
		}
	}
	resp.Topics = append(resp.Topics, rejected...)
	if r.Version < listOffsetsTimeoutSince {
		req.TimeoutMillis = 0 // ignore kmsg's default: this version has no timeout field
	}
	lookups.respond(req.TimeoutMillis)
}

// unauthorizedListOffsets returns the entry of a topic that the client isn't authorized to describe. As in Kafka, a
// partition that the request lists more than once is repeated in the response.
func unauthorizedListOffsets(t *kmsg.ListOffsetsRequestTopic) kmsg.ListOffsetsResponseTopic {
	topic := kmsg.NewListOffsetsResponseTopic()
	topic.Topic = t.Topic
	for i := range t.Partitions {
		row := kmsg.NewListOffsetsResponseTopicPartition()
		row.Partition, row.ErrorCode = t.Partitions[i].Partition, kerr.TopicAuthorizationFailed.Code
		row.Timestamp, row.Offset, row.LeaderEpoch = -1, -1, -1
		topic.Partitions = append(topic.Partitions, row)
	}
	return topic
}

// listOffset looks up the offset of one partition and stores it in rp.
func (h *Handlers) listOffset(version int16, topic string, p *kmsg.ListOffsetsRequestTopicPartition,
	iso replica.Isolation, replicaID int32, rp *kmsg.ListOffsetsResponseTopicPartition) error {
	if version < minVersionOfTimestamp(p.Timestamp) {
		return kerr.UnsupportedVersion
	}
	part, err := h.Partitions.Partition(topic, p.Partition)
	if err == nil {
		err = checkEpoch(part, p.CurrentLeaderEpoch)
	}
	if err == nil && replicaID != debugReplica { // see rule LOFF-09 in kafka-rules.md
		err = part.Serving()
	}
	if err == nil && replicaID == consumerReplica {
		err = part.StartKnown()
	}
	if err != nil {
		return err
	}
	start, highWatermark, lastStable := part.OffsetsNoSync()
	found := storage.TimestampOffset{Offset: -1, TimestampMillis: -1, LeaderEpoch: -1}
	var unknown error // set if the high watermark isn't known yet (LOFF-11)
	if replicaID == consumerReplica {
		unknown = part.OffsetsKnown()
	}
	timestamp := p.Timestamp
	if timestamp == offsetspec.EarliestLocal && part.RemoteLog() == nil {
		timestamp = offsetspec.Earliest
	}
	switch timestamp {
	case offsetspec.Latest:
		err = unknown
		found.Offset = highWatermark
		if iso == replica.ReadCommitted {
			found.Offset = lastStable
		}
		if replicaID != consumerReplica {
			found.Offset = part.LogEndOffset()
		}
		found.LeaderEpoch = part.LeaderEpoch()
	case offsetspec.Earliest:
		found.Offset, err = earliestOffset(part, replicaID)
		found.LeaderEpoch = part.EpochOf(found.Offset)
	case offsetspec.EarliestLocal, offsetspec.LatestTiered, offsetspec.EarliestPendingUpload:
		if found.Offset = tierBoundary(part, p.Timestamp, start); found.Offset >= 0 {
			found.LeaderEpoch = part.EpochOf(found.Offset)
		}
	case offsetspec.MaxTimestamp:
		found, err = part.MaxTimestampNoSync()
		if err == nil && iso == replica.ReadCommitted && found.Offset >= lastStable {
			found = storage.TimestampOffset{Offset: -1, TimestampMillis: -1, LeaderEpoch: -1}
		}
		if err == nil && found.Offset < 0 {
			err = unknown
		}
	default:
		if found, err = part.OffsetForTimestampNoSync(p.Timestamp, iso); err == nil && found.Offset < 0 {
			err = unknown
		}
	}
	if err == nil {
		rp.Offset, rp.Timestamp, rp.LeaderEpoch = found.Offset, found.TimestampMillis, found.LeaderEpoch
	}
	return err
}

// earliestOffset returns the log start offset. Only consumers have to wait while it is in doubt.
func earliestOffset(part Partition, replicaID int32) (int64, error) {
	if replicaID == consumerReplica {
		return part.EarliestOffset()
	}
	start, _, _ := part.OffsetsNoSync()
	return start, nil
}

// tierBoundary returns the offset for one of the special timestamps of tiered storage, or -1 if there is none
// (LOFF-06).
func tierBoundary(part Partition, timestamp, logStart int64) int64 {
	switch remote := part.RemoteLog(); {
	case timestamp == offsetspec.EarliestLocal:
		return part.LocalLogStartOffset()
	case remote == nil:
		return -1
	case timestamp == offsetspec.LatestTiered:
		return remote.End - 1
	case part.LocalLogStartOffset() >= part.LogEndOffset():
		return -1
	default:
		return max(remote.End, logStart)
	}
}

// checkEpoch validates the client's current leader epoch. An epoch of -1 is not checked, and lower values get
// FENCED_LEADER_EPOCH. (Fetch, in contrast, accepts any negative epoch.)
func checkEpoch(part Partition, currentLeaderEpoch int32) error {
	if currentLeaderEpoch < -1 {
		return replica.ErrFencedLeaderEpoch
	}
	return part.CheckEpoch(currentLeaderEpoch)
}
