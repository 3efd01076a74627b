package metadata

import "strconv"

// maxPartitionsGrownAtATime is the maximum number of partitions that one GrowInternalTopics operation adds replicas to.
const maxPartitionsGrownAtATime = 200

// maxInternalReplicas is the highest replication factor to which internal topics are raised automatically. A higher one
// requires a manual reassignment.
const maxInternalReplicas = 3

// GrowInternalTopics raises the replication factor of internal topics as brokers join, up to the configured value or
// three, whichever is lower. This is needed because internal topics are created with no more replicas than there are
// brokers. Replicas are added by reassignment, and the preferred leaders are balanced. Once the new replicas of all
// partitions are in sync, the topic's min.insync.replicas is raised too (raisedMinISR). The cluster-wide
// min.insync.replicas is raised as the number of brokers grows (matchMinISR). Other topics grow only if their requested
// replication factor was recorded (wanted_replicas.go). The result is a topicGrowth.
type GrowInternalTopics struct{}

// topicGrowth is the result of GrowInternalTopics.
type topicGrowth struct {
	// Partitions is how many partitions get more replicas.
	Partitions int
	// More is set if other partitions may still need more replicas.
	More bool
}

// internalTopics lists the coordinators' topics. Each entry has the prefix of the topic's broker configs, and the name
// of the config for its min.insync.replicas, if there is one.
func internalTopics() [3]struct{ name, prefix, minISR string } {
	return [3]struct{ name, prefix, minISR string }{
		{ConsumerOffsetsTopic, "offsets.topic", ""},
		{TransactionStateTopic, "transaction.state.log", "transaction.state.log.min.isr"},
		{ShareGroupStateTopic, "share.coordinator.state.topic", "share.coordinator.state.topic.min.isr"},
	}
}

// Decide returns the records that add the new replicas.
func (op GrowInternalTopics) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	var growth topicGrowth
	e := newElections(img, env)
	cordoned := cordonedBrokers(img, env)
	for _, target := range growthTargets(img, env.Static) {
		t, factor := target.topic, min(target.replicas, usableBrokers(img))
		if !IsInternalTopic(t.Name) && minReplicationFactor(t, nil) >= target.replicas {
			d.Records = append(d.Records, forgetWantedReplicas(t.ID))
		}
		place, r := newPlacement(img, 1, cordoned)
		if r != nil {
			continue // no broker can take a replica
		}
		for n, p := range t.Partitions {
			if len(p.Replicas) >= factor {
				continue
			}
			grown := place.grown(placementStart(t.ID)+n, p.Replicas, factor)
			if p.Reassigning() || p.Leader == noBroker || len(grown) == len(p.Replicas) {
				continue
			}
			if growth.Partitions == maxPartitionsGrownAtATime {
				growth.More = true
				break
			}
			next, changed := e.resolve(t, int32(n), e.reassigned(p, grown), electAny, noRestarts())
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

// raisedMinISR returns the records that raise an internal topic's min.insync.replicas. It does so when the given
// changes finish increasing the topic's replication factor. The new value never exceeds the configured one, and is
// always low enough for one replica to be down. Topics that haven't gained replicas are left unchanged, because an
// operator may have lowered their min.insync.replicas.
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
		before, after := minReplicationFactor(t, nil), minReplicationFactor(t, next)
		want := defaultMinISR(after)
		switch {
		case internal.minISR != "":
			want = min(env.Static.Int(internal.minISR), after-1)
		case env.Static.GrowsTopics(): // the topic gets no higher value than if all brokers had started together
			want = min(want, InitialMinISR(after, env.Static))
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

// minReplicationFactor returns the smallest replica count among a topic's partitions, excluding replicas that are being
// added. next holds the partitions that are about to change.
func minReplicationFactor(t *TopicInfo, next map[int32]PartitionInfo) (smallest int) {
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
