package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Reassignment is the new list of a partition's replicas. If Replicas is nil, it cancels the current reassignment.
type Reassignment struct {
	Partition int32
	Replicas  []int32
}

// TopicReassignment lists reassignments of a topic's partitions.
type TopicReassignment struct {
	Topic      string
	Partitions []Reassignment
}

// AlterReassignments moves replicas to other brokers (KIP-455). Its result is []TopicElections, one for each topic of
// the request.
//
// New replicas are added to the old ones first. Once they are in sync, the replicas that the new list omits are
// removed. A change to fewer replicas waits until all of the new list are in sync, and a different order takes effect
// immediately. If another reassignment is in progress, the new one starts from the original replicas: replicas that
// only the earlier one added are removed immediately, unless too few others have their records.
type AlterReassignments struct {
	Topics []TopicReassignment
	// KeepReplicationFactor rejects a change of the replication factor (KIP-860). If a reassignment is in progress, the
	// number of its target replicas counts as the current replication factor.
	KeepReplicationFactor bool
}

// Decide returns the records that store the new assignments.
func (op AlterReassignments) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	e := newElections(img, env)
	results := make([]TopicElections, 0, len(op.Topics))
	changed := map[changedPartition]bool{}
	for _, t := range op.Topics {
		result, topic := TopicElections{Topic: t.Topic}, img.Topic(t.Topic)
		for _, to := range t.Partitions {
			next, differs, r := op.reassign(e, topic, t.Topic, to)
			if r == nil && differs && !changed[changedPartition{topic.ID, to.Partition}] {
				changed[changedPartition{topic.ID, to.Partition}] = true
				d.Records = append(d.Records, PartitionRecord{TopicID: topic.ID, Partition: to.Partition, PartitionInfo: next})
			}
			result.Partitions = append(result.Partitions, PartitionOutcome{Partition: to.Partition, Err: r})
		}
		results = append(results, result)
	}
	d.Result = results
	return d, nil
}

func (op AlterReassignments) reassign(e *elections, topic *TopicInfo, name string,
	to Reassignment) (next PartitionInfo, differs bool, r *APIError) {
	if topic == nil {
		return next, false, NewAPIError(kerr.UnknownTopicOrPartition, "Unable to find a topic named %s.", name)
	}
	if to.Partition < 0 || int(to.Partition) >= len(topic.Partitions) {
		return next, false, NewAPIError(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", name, to.Partition)
	}
	p := topic.Partitions[to.Partition]
	e.selectPartition(topic, to.Partition)
	if to.Replicas == nil {
		if next, r = e.cancelled(topic, to.Partition); r != nil {
			return next, false, r
		}
		next, differs = e.resolve(topic, to.Partition, next, electAny, noRestarts())
		return next, differs, nil
	}
	if r := checkAssignment(e.img, to.Replicas, 0); r != nil {
		return next, false, r
	}
	if factor := len(p.Replicas) - len(p.Removing); op.KeepReplicationFactor && len(to.Replicas) != factor {
		return next, false, NewAPIError(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d",
			factor,
			len(to.Replicas))
	}
	next, differs = e.resolve(topic, to.Partition, e.reassigned(p, to.Replicas), electAny, noRestarts())
	return next, differs, nil
}

// originalReplicas returns the replicas that the partition had before the current reassignment, if there is one.
func (p *PartitionInfo) originalReplicas() []int32 {
	if len(p.Adding) == 0 {
		return p.Replicas
	}
	return keepIDs(p.Replicas, func(id int32) bool { return !slices.Contains(p.Adding, id) })
}

// reassigned returns the partition's state after a reassignment to the target replicas has started.
func (e *elections) reassigned(p *PartitionInfo, target []int32) PartitionInfo {
	next := *p
	original := p.originalReplicas()
	next.Replicas = unionIDs(target, original)
	next.Adding = keepIDs(target, func(id int32) bool { return !slices.Contains(original, id) })
	next.Removing = keepIDs(original, func(id int32) bool { return !slices.Contains(target, id) })
	next.ISR, next.ELR, next.Offline = withinIDs(p.ISR, next.Replicas), withinIDs(p.ELR, next.Replicas),
		withinIDs(p.Offline, next.Replicas)
	if e.losesAllCopies(p, &next) || e.losesNeededCopy(p, &next) || e.leavesOneCopy(p, &next) {
		// Keep the replicas that the previous reassignment added, until others have caught up.
		next.Replicas = unionIDs(next.Replicas, p.Replicas)
		next.Removing = keepIDs(next.Replicas, func(id int32) bool { return !slices.Contains(target, id) })
		next.ISR, next.ELR, next.Offline = p.ISR, p.ELR, p.Offline
	}
	slices.Sort(next.Adding)
	slices.Sort(next.Removing)
	return next
}

// cancelled returns the partition with the replicas that it had before the current reassignment. If only the replicas
// that were being added are eligible to lead, the cancellation requires an unclean election.
func (e *elections) cancelled(t *TopicInfo, partition int32) (PartitionInfo, *APIError) {
	p := t.Partitions[partition]
	next := *p
	if !p.Reassigning() {
		return next, &APIError{Kafka: kerr.NoReassignmentInProgress}
	}
	next.Replicas = p.originalReplicas()
	next.Adding, next.Removing = nil, nil
	next.ISR, next.ELR, next.Offline = withinIDs(p.ISR, next.Replicas), withinIDs(p.ELR, next.Replicas),
		withinIDs(p.Offline, next.Replicas)
	if e.losesAllCopies(p, &next) {
		if !e.unclean {
			return next, NewAPIError(kerr.InvalidReplicaAssignment,
				"Unable to revert partition assignment for %s:%d because it would require an unclean leader election.", t.Name,
				partition)
		}
		if !slices.ContainsFunc(next.Replicas, func(id int32) bool { return e.live(&next, id) }) {
			return next, NewAPIError(kerr.InvalidReplicaAssignment,
				"Unable to revert partition assignment for %s:%d because none of its original replicas is available.", t.Name,
				partition)
		}
	}
	if !e.unclean && e.losesNeededCopy(p, &next) {
		return next, NewAPIError(kerr.InvalidReplicaAssignment,
			"Unable to revert partition assignment for %s:%d because too few of its original replicas are in sync and intact. "+
				"Wait for them, or reassign the partition to other brokers.", t.Name, partition)
	}
	if len(next.Replicas) == 1 && e.leavesOneCopy(p, &next) { // it is verified first; see awaitsRepair
		return e.reassigned(p, next.Replicas), nil
	}
	return next, nil
}

// leavesOneCopy reports whether the change from old to next would remove all in-sync replicas but one, whose storage
// may be bad without anyone knowing.
func (e *elections) leavesOneCopy(old, next *PartitionInfo) bool {
	return len(old.ISR) > 1 && len(next.ISR) == 1 && !e.env.Observed.older(next.ISR[0])
}

// losesNeededCopy reports whether the change from old to next would remove a replica that has all committed records,
// and leave them on fewer than min.insync.replicas. A replica that is being added acknowledges writes like any other.
// If all that stay in sync are damaged, any replica may be needed.
func (e *elections) losesNeededCopy(old, next *PartitionInfo) bool {
	intact := len(keepIDs(next.ISR, func(id int32) bool { return !e.damaged(id) }))
	if intact == 0 && len(next.ISR) > 0 {
		return !containsIDs(next.Replicas, old.Replicas)
	}
	return !containsIDs(next.Replicas, slices.Concat(old.ISR, old.ELR, old.LastKnownELR)) &&
		intact < next.EffectiveMinISR(e.minISR)
}
