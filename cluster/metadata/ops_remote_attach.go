package metadata

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/config"
)

// AttachRemoteLogs atomically adds objects that were found in the store to a topic. It creates the topic, or the
// partitions that it lacks. Restoring from tiered storage and reattaching objects after a rollback both use it. It
// fails with INVALID_UPDATE_VERSION if a partition has changed since the caller examined it. It has no result.
type AttachRemoteLogs struct {
	StoreID string  `json:"StoreID"`
	TopicID TopicID `json:"TopicID"`
	Name    string  `json:"Name"`
	// Configs replace the topic's configs, unless the map is empty.
	Configs map[string]string `json:"Configs"`
	// Partitions is the minimum number of partitions. New ones get ReplicationFactor replicas, or one on every broker.
	Partitions        int32         `json:"Partitions"`
	ReplicationFactor int           `json:"ReplicationFactor"`
	Logs              []AttachedLog `json:"Logs"`
}

// AttachedLog is the change of one partition in AttachRemoteLogs.
type AttachedLog struct {
	Partition int32 `json:"Partition"`
	// OldLeaderEpoch and OldVersion are what an existing partition must still have. For a new one, OldLeaderEpoch is -1.
	OldLeaderEpoch int32 `json:"OldLeaderEpoch"`
	OldVersion     int64 `json:"OldVersion"`
	// LeaderEpoch, Version and Start are the new values, unless the partition has higher ones. A new leader epoch makes
	// the leader compare its log with the remote log.
	LeaderEpoch int32 `json:"LeaderEpoch"`
	Version     int64 `json:"Version"`
	Start       int64 `json:"Start"`
	// Segments are appended to the remote log.
	Segments []RemoteSegment `json:"Segments"`
}

// NeedsSync returns true: replicas delete the local records that the attached objects hold.
func (AttachRemoteLogs) NeedsSync() bool { return true }

// Decide returns the records of the topic and its remote logs.
func (op AttachRemoteLogs) Decide(img *Image, env Env) (Decision, error) {
	if op.StoreID != img.RemoteStoreID() {
		return Decision{}, NewAPIError(kerr.InvalidUpdateVersion, "The cluster's directory in tiered storage has changed.")
	}
	records, partitions, r := op.topicRecords(img, env)
	if r != nil {
		return Decision{}, r
	}
	existing := 0
	if t := img.TopicByID(op.TopicID); t != nil {
		existing = len(t.Partitions)
	}
	changed := make([]bool, len(partitions))
	var remoteRecords []Record
	for _, l := range op.Logs {
		n := int(l.Partition)
		if n < 0 || n >= len(partitions) || !l.expects(&partitions[n], n < existing) {
			return Decision{}, NewAPIError(kerr.InvalidUpdateVersion, "Partition %s-%d has changed meanwhile.", op.Name, n)
		}
		p := &partitions[n]
		if changed[n] = l.LeaderEpoch > p.LeaderEpoch; changed[n] {
			p.LeaderEpoch = l.LeaderEpoch
			p.PartitionEpoch++
		}
		remoteRecords = append(remoteRecords, l.record(op.TopicID, p.Remote))
	}
	for n, p := range partitions {
		if changed[n] || n >= existing {
			records = append(records, PartitionRecord{TopicID: op.TopicID, Partition: int32(n), PartitionInfo: p})
		}
	}
	records = append(records, remoteRecords...)
	next, _, err := img.Apply(img.Index, records)
	if err != nil {
		return Decision{}, NewAPIError(kerr.InvalidRequest, "Cannot attach the objects of %s: %v", op.Name, err)
	}
	if next.NumRemoteSegments() > MaxRemoteSegments {
		return Decision{}, ErrTooManyRemoteSegments()
	}
	return Decision{Records: records}, nil
}

func (l AttachedLog) expects(p *PartitionInfo, exists bool) bool {
	if !exists {
		return l.OldLeaderEpoch < 0
	}
	return l.OldLeaderEpoch == p.LeaderEpoch && (p.Remote == nil || l.OldVersion == p.Remote.Version)
}

func (l AttachedLog) record(topic TopicID, old *RemoteLog) RemoteLogRecord {
	if old == nil {
		old = &RemoteLog{}
	}
	r := RemoteLogRecord{TopicID: topic, Partition: l.Partition, Version: max(l.Version, old.Version),
		Start: max(l.Start, old.Start), End: old.End, Added: l.Segments}
	if n := len(l.Segments); n > 0 {
		r.End = l.Segments[n-1].End
		if old.Empty() {
			r.Start = max(r.Start, l.Segments[0].Base)
		}
	}
	return r
}

// topicRecords returns the records that create and configure the topic, and copies of its old and new partitions.
func (op AttachRemoteLogs) topicRecords(img *Image, env Env) (records []Record, all []PartitionInfo, r *APIError) {
	switch t := img.TopicByID(op.TopicID); {
	case t != nil && t.Name == op.Name:
		for _, p := range t.Partitions {
			all = append(all, *p)
		}
	case t != nil || img.Topic(op.Name) != nil || img.collidingTopic(op.Name) != "":
		return nil, nil, NewAPIError(kerr.TopicAlreadyExists, "Another topic with the name '%s' exists.", op.Name)
	case op.Partitions <= 0 || IsInternalTopic(op.Name) || op.Name == ClusterMetadataTopic:
		return nil, nil, NewAPIError(kerr.InvalidRequest, "Topic '%s' is internal or has no partitions.", op.Name)
	default:
		if r := CheckTopicName(op.Name); r != nil {
			return nil, nil, r
		}
		if r := (&topicCreation{img: img, env: env}).checkCase(op.Name); r != nil {
			return nil, nil, r
		}
		records = append(records, TopicRecord{Name: op.Name, ID: op.TopicID})
	}
	if len(op.Configs) > 0 {
		if r := checkReleaseTopicConfigs(config.LatestKafka, nil, op.Configs); r != nil {
			return nil, nil, r
		}
		records = append(records, replaceConfigs(img, ConfigResource{Type: ResourceTopic, Name: op.Name}, op.Configs)...)
	}
	added := int(op.Partitions) - len(all)
	if added <= 0 {
		return records, all, nil
	}
	if added > MaxPartitionsPerCluster-img.NumPartitions() {
		return nil, nil, NewAPIError(kerr.InvalidPartitions, "The cluster would have %d partitions; the limit is %d.",
			img.NumPartitions()+added, MaxPartitionsPerCluster)
	}
	cordoned := cordonedBrokers(img, env)
	replicas := max(min(op.ReplicationFactor, img.NumBrokers()), 1)
	placed, r := newPlacement(img, replicas, cordoned)
	if r != nil {
		return nil, nil, r
	}
	for n := len(all); n < int(op.Partitions); n++ {
		p, _ := newPartition(img, placed.place(placementStart(op.TopicID)+n, replicas))
		all = append(all, p)
	}
	return records, all, nil
}

func replaceConfigs(img *Image, resource ConfigResource, configs map[string]string) (records []Record) {
	for _, key := range mapkeys.Sorted(img.Configs(resource)) {
		if _, kept := configs[key]; !kept {
			records = append(records, ConfigRecord{resource, key, nil})
		}
	}
	for _, key := range mapkeys.Sorted(configs) {
		records = append(records, ConfigRecord{resource, key, new(configs[key])})
	}
	return records
}
