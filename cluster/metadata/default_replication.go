package metadata

import (
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
)

// maxDefaultReplicas is the most replicas that a topic gets by default.
const maxDefaultReplicas = 3

const defaultReplicationFactor = "default.replication.factor"

// DefaultReplicas is how many replicas a topic gets if the request doesn't say: default.replication.factor if that is
// set, else one for each registered broker, at most three. Brokers that are down count, so that they also get replicas
// of topics that are created meanwhile.
func DefaultReplicas(img *Image, static *config.Static) int {
	if static.IsSet(defaultReplicationFactor) {
		return static.Int(defaultReplicationFactor)
	}
	return min(max(len(img.brokers), 1), maxDefaultReplicas)
}

// matchingMinISR returns the min.insync.replicas for a number of replicas. With three and more it is 2: every
// acknowledged record has two copies, and one replica may be down.
func matchingMinISR(replicas int) int {
	if replicas >= maxDefaultReplicas {
		return 2
	}
	return 1
}

// resourceChoices is the resource type under which the cluster stores which settings somebody chose. Kafka doesn't use
// this number, and no client sees it. Versions of kbroker that don't know it keep these records.
const resourceChoices int8 = 1

var clusterChoices, clusterDefaults = ConfigResource{Type: resourceChoices}, ConfigResource{Type: ResourceBroker}

// unmatchedMinISR returns the min.insync.replicas that the cluster should have but hasn't: what this broker was started
// with, else what matches the number of brokers. ok is false if the cluster has it already, or if somebody chose
// another value. Any value but the 1 that a small cluster is formatted with counts as chosen.
func unmatchedMinISR(img *Image, static *config.Static) (want string, ok bool) {
	_, chosen := img.Configs(clusterChoices)[MinInsyncReplicas]
	if chosen || len(img.brokers) < maxDefaultReplicas || img.Configs(clusterDefaults)[MinInsyncReplicas] != "1" {
		return "", false
	}
	want = strconv.Itoa(InitialMinISR(len(img.brokers), static))
	return want, want != "1"
}

// InitialMinISR is the min.insync.replicas of a new cluster of that many brokers.
func InitialMinISR(brokers int, static *config.Static) int {
	if static.IsSet(MinInsyncReplicas) {
		return static.Int(MinInsyncReplicas)
	}
	return matchingMinISR(brokers)
}

// noteMinISRChoice records that somebody set the cluster's min.insync.replicas to 1 at run time.
func (a *alteration) noteMinISRChoice(next map[string]string) []Record {
	if a.resource != clusterDefaults || next[MinInsyncReplicas] != "1" {
		return nil
	}
	for _, c := range a.changes {
		if _, noted := a.img.Configs(clusterChoices)[MinInsyncReplicas]; c.Key == MinInsyncReplicas && !noted {
			return []Record{ConfigRecord{Resource: clusterChoices, Key: MinInsyncReplicas, Value: c.Value}}
		}
	}
	return nil
}

// matchMinISR raises the cluster's min.insync.replicas to match the number of brokers, unless somebody chose it.
// Existing topics must not change by that: if one with several replicas would, the cluster's setting stays, and each
// new topic gets a setting of its own (topicCreation.matchMinISR). Only __consumer_offsets gets its own setting here.
func matchMinISR(img *Image, env Env) []Record {
	want, ok := unmatchedMinISR(img, env.Static)
	if !ok {
		return nil
	}
	var records []Record
	for t := range img.Topics() {
		resource := ConfigResource{Type: ResourceTopic, Name: t.Name}
		if _, own := img.Configs(resource)[MinInsyncReplicas]; own || !t.replicated() {
			continue
		}
		if t.Name != ConsumerOffsetsTopic {
			return nil
		}
		is := "1"
		records = append(records, ConfigRecord{Resource: resource, Key: MinInsyncReplicas, Value: &is})
	}
	return append(records, ConfigRecord{Resource: clusterDefaults, Key: MinInsyncReplicas, Value: &want})
}

// replicated reports whether any partition of the topic has more than one replica.
func (t *TopicInfo) replicated() bool {
	return slices.ContainsFunc(t.Partitions, func(p *PartitionInfo) bool { return len(p.Replicas)-len(p.Adding) > 1 })
}
