package metadata

import "strconv"

// maxPartitionsGrownAtATime is how many partitions one GrowInternalTopics may give more replicas.
const maxPartitionsGrownAtATime = 200

// maxInternalReplicas is the most replicas that internal topics grow to by themselves. For more, reassign them.
const maxInternalReplicas = 3

// GrowInternalTopics gives internal topics more replicas as brokers join, up to their configured number, at most three:
// on first use they are created with no more replicas than there are brokers. New replicas are added as by a
// reassignment, and the preferred leaders are spread. Once a topic has its new replicas in sync everywhere, its
// min.insync.replicas rises, too (raisedMinISR). The cluster's own rises with the number of brokers (matchMinISR). The
// result is a topicGrowth.
type GrowInternalTopics struct{}

// topicGrowth is the result of GrowInternalTopics.
type topicGrowth struct {
	// Partitions is how many partitions get more replicas.
	Partitions int
	// More is set if there may be other partitions to grow.
	More bool
}

// internalTopics lists the coordinators' topics, each with the prefix of its settings and the setting for its
// min.insync.replicas, if there is one.
func internalTopics() [3]struct{ name, prefix, minISR string } {
	return [3]struct{ name, prefix, minISR string }{
		{ConsumerOffsetsTopic, "offsets.topic", ""},
		{TransactionStateTopic, "transaction.state.log", "transaction.state.log.min.isr"},
		{ShareGroupStateTopic, "share.coordinator.state.topic", "share.coordinator.state.topic.min.isr"},
	}
}

// Decide makes the records of the new replicas.
func (op GrowInternalTopics) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	var growth topicGrowth
	e := newElections(img, env)
	cordoned := cordonedBrokers(img, env)
	for _, internal := range internalTopics() {
		t := img.Topic(internal.name)
		if t == nil {
			continue
		}
		factor := min(env.Static.Int(internal.prefix+".replication.factor"), maxInternalReplicas, usableBrokers(img))
		place, r := newPlacement(img, 1, cordoned)
		if r != nil {
			continue // no broker can take a replica
		}
		for n, p := range t.Partitions {
			if len(p.Replicas) >= factor {
				continue
			}
			target := place.grown(placementStart(t.ID)+n, p.Replicas, factor)
			if p.Reassigning() || p.Leader == noBroker || len(target) == len(p.Replicas) {
				continue
			}
			if growth.Partitions == maxPartitionsGrownAtATime {
				growth.More = true
				break
			}
			next, changed := e.settle(t, p, e.reassigned(p, target), electAny, noLosses())
			if changed {
				d.Records = append(d.Records, PartitionRecord{TopicID: t.ID, Partition: int32(n), PartitionInfo: next})
				growth.Partitions++
			}
		}
	}
	d.Records = append(d.Records, matchMinISR(img, env)...)
	d.Result = growth
	return d, nil
}

// raisedMinISR raises min.insync.replicas of internal topics for which changes, an ISR change, complete the new
// replicas of every partition. It goes up to the configured value, but always allows one replica to be down. For a
// topic that hasn't grown it changes nothing: an operator may have lowered the value.
func raisedMinISR(img *Image, env Env, changes []Record) (records []Record) {
	for _, internal := range internalTopics() {
		t := img.Topic(internal.name)
		if t == nil {
			continue
		}
		next := map[int32]PartitionInfo{}
		grown := false
		for _, r := range changes {
			if p, ok := r.(PartitionRecord); ok && p.TopicID == t.ID {
				next[p.Partition] = p.PartitionInfo
				grown = grown || len(t.Partitions[p.Partition].Adding) > len(p.Adding)
			}
		}
		if !grown {
			continue
		}
		before, after := settledReplicas(t, nil), settledReplicas(t, next)
		want := matchingMinISR(after)
		if internal.minISR != "" {
			want = min(env.Static.Int(internal.minISR), after-1)
		}
		resource := ConfigResource{Type: ResourceTopic, Name: t.Name}
		is, err := strconv.Atoi(img.Configs(resource)[MinInsyncReplicas])
		if err != nil || after <= before || is >= want {
			continue
		}
		value := strconv.Itoa(want)
		records = append(records, ConfigRecord{Resource: resource, Key: MinInsyncReplicas, Value: &value})
	}
	return records
}

// settledReplicas is the smallest number of replicas of a topic's partitions, without those that are being added. next
// has the partitions that are about to change.
func settledReplicas(t *TopicInfo, next map[int32]PartitionInfo) (smallest int) {
	for n, p := range t.Partitions {
		if changed, ok := next[int32(n)]; ok {
			p = &changed
		}
		if count := len(p.Replicas) - len(p.Adding); n == 0 || count < smallest {
			smallest = count
		}
	}
	return smallest
}
