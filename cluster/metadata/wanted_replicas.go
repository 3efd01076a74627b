package metadata

import (
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
)

// If config.Static.GrowsTopics, a new topic whose replication factor is capped keeps the requested one until it has
// that many replicas. It is stored as a config of a private resource type, whose name is the topic ID in hexadecimal.
const wantedReplicasKey = "replicas"

type wantedReplicas struct {
	topic    TopicID
	replicas int
}

var wantedReplicasTable = &table[wantedReplicas]{kind: resourceWantedReplicas, holds: hasKey(wantedReplicasKey),
	encode: func(w wantedReplicas) string { return strconv.Itoa(w.replicas) },
	decode: func(c storedConfig) (wantedReplicas, bool) {
		topic, ok := parseID(c.name)
		replicas, err := strconv.Atoi(c.text)
		return wantedReplicas{topic, replicas}, ok && err == nil
	}}

func wantedReplicasOf(topic TopicID) ConfigResource {
	return resourceWantedReplicas.named(encodeID(topic))
}

func wantReplicas(topic TopicID, replicas int16) Record {
	return wantedReplicasTable.set(encodeID(topic), wantedReplicasKey, wantedReplicas{topic, int(replicas)})
}

func forgetWantedReplicas(topic TopicID) Record {
	return wantedReplicasTable.remove(encodeID(topic), wantedReplicasKey)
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
		wanted, ok := wantedReplicasTable.get(img, name, wantedReplicasKey)
		if t := img.TopicByID(wanted.topic); ok && t != nil {
			targets = append(targets, growthTarget{t, wanted.replicas})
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
