package metadata

import (
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
)

// If config.Static.GrowsTopics, a new topic whose replication factor is capped keeps the requested one until it has
// that many replicas. It is stored as a config of a private resource type, whose name is the topic ID in hexadecimal.
const wantedReplicasKey = "replicas"

func wantedReplicasOf(topic TopicID) ConfigResource {
	return resourceWantedReplicas.named(hex.EncodeToString(topic[:]))
}

func wantReplicas(topic TopicID, replicas int16) Record {
	value := strconv.Itoa(int(replicas))
	return ConfigRecord{Resource: wantedReplicasOf(topic), Key: wantedReplicasKey, Value: &value}
}

func forgetWantedReplicas(topic TopicID) Record {
	return ConfigRecord{Resource: wantedReplicasOf(topic), Key: wantedReplicasKey}
}

// growthTarget is a topic that gains replicas as brokers join, up to a replication factor.
type growthTarget struct {
	topic    *TopicInfo
	replicas int
}

// growthTargets returns the internal topics, and those with a recorded replication factor.
func growthTargets(img *Image, static *config.Static) (targets []growthTarget) {
	for _, internal := range internalTopics() {
		if t := img.Topic(internal.name); t != nil {
			configured := static.Int(internal.prefix + ".replication.factor")
			targets = append(targets, growthTarget{t, min(configured, maxInternalReplicas)})
		}
	}
	for _, name := range img.namesOf(resourceWantedReplicas) {
		var id TopicID
		decoded, _ := hex.DecodeString(name) // an invalid name matches no topic
		copy(id[:], decoded)
		replicas, err := strconv.Atoi(img.Configs(wantedReplicasOf(id))[wantedReplicasKey])
		if t := img.TopicByID(id); t != nil && err == nil {
			targets = append(targets, growthTarget{t, replicas})
		}
	}
	return targets
}

// TopicsGrowing reports whether GrowInternalTopics has yet to add replicas on the active brokers, or those replicas are
// still catching up.
func TopicsGrowing(img *Image, static *config.Static) bool {
	return slices.ContainsFunc(growthTargets(img, static), func(t growthTarget) bool {
		return minReplicationFactor(t.topic, nil) < min(t.replicas, usableBrokers(img))
	})
}
