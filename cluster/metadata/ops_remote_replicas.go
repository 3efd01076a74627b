package metadata

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
)

// When tiering is enabled for an existing topic, the logs of a partition's replicas may start at different offsets.
// Until the oldest records are copied, only some replicas have them. The operations in this file keep those replicas,
// and let them copy the records.

func holdResource(topic TopicID) ConfigResource {
	return resourceTieredStorage.named("hold/" + TopicDir(topic))
}

func holdRecord(topic TopicID, partition int32, value *string) ConfigRecord {
	return ConfigRecord{holdResource(topic), strconv.Itoa(int(partition)), value}
}

// ReplicasHeld reports whether a partition's leader has requested HoldReplicas.
func (i *Image) ReplicasHeld(topic TopicID, partition int32) bool {
	_, held := i.Configs(holdResource(topic))[strconv.Itoa(int(partition))]
	return held
}

// HoldsReplicas reports whether the reassignments of a topic must wait before they remove replicas.
func (i *Image) HoldsReplicas(t *TopicInfo) bool {
	return len(t.Partitions) > 0 && t.Partitions[0].Remote.Active() && len(i.Configs(holdResource(t.ID))) > 0
}

// HoldReplicas records whether a partition has uncopied records that some of its replicas lack. While any partition of
// a topic does, no reassignment of that topic completes. It fails like AdvanceRemoteLogStart, and has no result.
type HoldReplicas struct {
	RemoteLogChange
	Hold bool `json:"Hold"`
}

// Decide returns the record of the hold, and those of the reassignments that its end completes.
func (op HoldReplicas) Decide(img *Image, env Env) (Decision, error) {
	if _, _, err := op.record(img); err != nil || img.ReplicasHeld(op.TopicID, op.Partition) == op.Hold {
		return Decision{}, err
	}
	if op.Hold {
		return Decision{Records: []Record{holdRecord(op.TopicID, op.Partition, new(""))}}, nil
	}
	records := []Record{holdRecord(op.TopicID, op.Partition, nil)}
	released, _, err := img.Apply(img.Index, records)
	if err != nil {
		return Decision{}, err
	}
	e, t := newElections(released, env), released.TopicByID(op.TopicID)
	for n, p := range t.Partitions {
		if p.Reassigning() {
			records = e.reconsider(records, t, int32(n))
		}
	}
	return Decision{Records: records}, nil
}

// HandOverTieredPartition moves the leadership to an in-sync replica that has uncopied records which the leader lacks.
// It fails like AdvanceRemoteLogStart, and with INELIGIBLE_REPLICA if that replica can't lead. It has no result.
type HandOverTieredPartition struct {
	RemoteLogChange
	Leader int32 `json:"Leader"`
}

// Decide returns the record that sets the leader.
func (op HandOverTieredPartition) Decide(img *Image, env Env) (Decision, error) {
	if _, _, err := op.record(img); err != nil {
		return Decision{}, err
	}
	t := img.TopicByID(op.TopicID)
	next := *t.Partitions[op.Partition]
	e := newElections(img, env)
	e.loadTopicConfig(t)
	if !slices.Contains(next.ISR, op.Leader) || !e.mayLead(&next, op.Leader) {
		return Decision{}, NewAPIError(kerr.IneligibleReplica, "Broker %d cannot lead %s-%d.", op.Leader, t.Name,
			op.Partition)
	}
	next.Leader = op.Leader
	next.LeaderEpoch++
	next.PartitionEpoch++
	return Decision{Records: []Record{PartitionRecord{TopicID: t.ID, Partition: op.Partition, PartitionInfo: next}}}, nil
}

// awaitsObjectCheck reports whether only CompleteTieredReassignment may complete a partition's reassignment. A leader
// of an older version never sends it.
func (e *elections) awaitsObjectCheck(old, next *PartitionInfo) bool {
	return len(next.Removing) > 0 && !old.Remote.Empty() && !e.objectsChecked && !e.env.Observed.older(old.Leader)
}

// CompleteTieredReassignment lets a reassignment remove replicas of a partition that has remote segments. The leader
// sends it once it has checked the objects of the records that no remaining replica has on disk. It fails with
// INVALID_UPDATE_VERSION if the partition has changed since, and has no result.
type CompleteTieredReassignment struct {
	RemoteLogChange
	PartitionEpoch int32 `json:"PartitionEpoch"`
}

// Decide returns the record that completes the reassignment, unless it waits for something else.
func (op CompleteTieredReassignment) Decide(img *Image, env Env) (Decision, error) {
	t := img.TopicByID(op.TopicID)
	if t == nil || op.Partition < 0 || int(op.Partition) >= len(t.Partitions) {
		return Decision{}, &APIError{Kafka: kerr.UnknownTopicOrPartition}
	}
	if p := t.Partitions[op.Partition]; p.LeaderEpoch != op.LeaderEpoch || p.PartitionEpoch != op.PartitionEpoch {
		return Decision{}, NewAPIError(kerr.InvalidUpdateVersion, "Partition %s-%d has changed.", t.Name, op.Partition)
	}
	e := newElections(img, env)
	e.objectsChecked = true
	return Decision{Records: e.reconsider(nil, t, op.Partition)}, nil
}
