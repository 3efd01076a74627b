package metadata

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/kbroker/kbroker/internal/config"
)

// maxDefaultReplicas is the maximum default replication factor.
const maxDefaultReplicas = 3

const defaultReplicationFactor = "default.replication.factor"

// DefaultReplicas returns the replication factor for a request that doesn't specify one: default.replication.factor if
// that is set, and otherwise the number of registered brokers, up to three. Brokers that are down are included, so that
// topics created during an outage still get the full replication factor.
func DefaultReplicas(img *Image, static *config.Static) int {
	if static.IsSet(defaultReplicationFactor) {
		return static.Int(defaultReplicationFactor)
	}
	return min(max(len(img.brokers), 1), maxDefaultReplicas)
}

// defaultMinISR returns the default min.insync.replicas for a replication factor. It is 2 for three or more replicas:
// every acknowledged record is then on two replicas, and one replica may be down.
func defaultMinISR(replicas int) int {
	if replicas >= maxDefaultReplicas {
		return 2
	}
	return 1
}

// resourceChoices is the private resource type that records which configs were set explicitly by an operator. Kafka
// doesn't use this number, and clients don't see it. Older kbroker versions preserve these records.
const resourceChoices int8 = 1

var clusterChoices, clusterDefaults = ConfigResource{Type: resourceChoices}, ConfigResource{Type: ResourceBroker}

// pendingClusterMinISR returns the value to which the cluster-wide min.insync.replicas should be raised once the
// cluster has three brokers. That value is this broker's static config if it is set, and otherwise the default for the
// number of brokers. ok is false if no change is needed, or if an operator set the current value.
//
// Only the value 1 is ever raised. kbroker itself sets 1 when it bootstraps a cluster with fewer than three brokers, so
// any other value is assumed to be an operator's choice.
func pendingClusterMinISR(img *Image, static *config.Static) (want string, ok bool) {
	_, chosen := img.Configs(clusterChoices)[MinInsyncReplicas]
	if chosen || len(img.brokers) < maxDefaultReplicas || img.Configs(clusterDefaults)[MinInsyncReplicas] != "1" {
		return "", false
	}
	want = strconv.Itoa(InitialMinISR(len(img.brokers), static))
	return want, want != "1"
}

// InitialMinISR returns the min.insync.replicas for a new cluster with the given number of brokers.
func InitialMinISR(brokers int, static *config.Static) int {
	return cmp.Or(ExplicitMinISR(static), defaultMinISR(brokers))
}

// firstBrokersMinISR lets the explicit value of a cluster's first broker replace the 1 that the forming node has
// assumed (FormatCluster.MinISRChosen). A dedicated controller rarely has the brokers' settings, and until a broker
// registers, no client can have relied on the 1.
func firstBrokersMinISR(img *Image, explicit int) []Record {
	_, chosen := img.Configs(clusterChoices)[MinInsyncReplicas]
	isAssumed := chosen && img.Configs(clusterDefaults)[MinInsyncReplicas] == "1"
	isUnused := len(img.brokers) == 0 && img.NumTopics() == 0
	if explicit <= 1 || !isAssumed || !isUnused {
		return nil
	}
	return []Record{ConfigRecord{Resource: clusterDefaults, Key: MinInsyncReplicas, Value: new(strconv.Itoa(explicit))}}
}

// ExplicitMinISR returns the min.insync.replicas that a node's static configs set, or 0 if they set none.
func ExplicitMinISR(static *config.Static) int {
	if !static.IsSet(MinInsyncReplicas) {
		return 0
	}
	return static.Int(MinInsyncReplicas)
}

// recordMinISRChoice records that an operator dynamically set the cluster's min.insync.replicas to 1.
func (a *alteration) recordMinISRChoice(next map[string]string) []Record {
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

// matchMinISR raises the cluster-wide min.insync.replicas to match the number of brokers, unless an operator set it.
// The change must not affect existing replicated topics. If __consumer_offsets would be affected, it gets an override
// with the old value. If any other topic would be affected, the cluster-wide value is left unchanged, and each new
// topic gets a topic-level override instead (topicCreation.matchMinISR).
func matchMinISR(img *Image, env Env) []Record {
	want, ok := pendingClusterMinISR(img, env.Static)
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
