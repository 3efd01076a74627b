package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// AlterPartitions is a broker's request for partitions that it leads: to change the ISR, or to record that an uncleanly
// elected leader has recovered (KIP-497, KIP-704). The result is []AlteredPartition, one for each partition of the
// request. If the broker has restarted or is not registered, the whole request fails with STALE_BROKER_EPOCH.
type AlterPartitions struct {
	BrokerID    int32
	BrokerEpoch int64
	Partitions  []AlterPartition
}

// AlterPartition is the requested change to one partition. The epochs are the latest that the leader knows.
type AlterPartition struct {
	TopicID        TopicID
	Partition      int32
	LeaderEpoch    int32
	PartitionEpoch int32
	ISR            []ISRMember
	// Recovered is set once a leader that was elected from outside the ISR has recovered. Until then, no other replica may
	// be in the ISR.
	Recovered bool
}

// ISRMember is a replica and the broker epoch in its last fetch (KIP-903). An epoch of -1 isn't checked.
type ISRMember struct {
	BrokerID    int32
	BrokerEpoch int64
}

// AlteredPartition is the result for one partition.
type AlteredPartition struct {
	TopicID   TopicID
	Partition int32
	// Err is set if the request was rejected, in which case nothing was changed. The exception is NEW_LEADER_ELECTED,
	// which means that the change was made and completed a reassignment, and another broker is now the leader.
	Err *APIError `json:"Refusal"`
	// Info is the new state of the partition, if Err is nil.
	Info *PartitionInfo
}

// Decide returns the records of the partitions that change. An ISR change may also complete a reassignment.
func (op AlterPartitions) Decide(img *Image, env Env) (Decision, error) {
	if _, stale := registered(img, op.BrokerID, op.BrokerEpoch); stale != nil {
		return Decision{}, stale
	}

	var records []Record
	results := make([]AlteredPartition, 0, len(op.Partitions))
	e := newElections(img, env)
	altered := map[changedPartition]bool{}
	for _, change := range op.Partitions {
		key := changedPartition{change.TopicID, change.Partition}
		result := AlteredPartition{TopicID: change.TopicID, Partition: change.Partition, Err: op.check(img, change)}
		if result.Err == nil && altered[key] {
			result.Err = NewAPIError(kerr.InvalidUpdateVersion, "Duplicate partition in the request.")
		}
		if result.Err != nil {
			results = append(results, result)
			continue
		}
		altered[key] = true

		settled := change.resolve(e)
		records = append(records, PartitionRecord{TopicID: key.id, Partition: key.partition, PartitionInfo: settled})
		records = append(records, img.expiredUncompared(key, &settled)...)

		if settled.Leader == op.BrokerID {
			result.Info = &settled
		} else {
			result.Err = NewAPIError(kerr.NewLeaderElected,
				"The change completed a reassignment; broker %d is the new leader.", settled.Leader)
		}
		results = append(results, result)
	}

	records = append(records, raisedMinISR(img, env, records)...)
	return Decision{Records: records, Result: results}, nil
}

// resolve returns the state of the partition after a valid change.
func (a AlterPartition) resolve(e *elections) PartitionInfo {
	t := e.img.TopicByID(a.TopicID)
	next := *t.Partitions[a.Partition]
	next.ISR = nil
	for _, m := range a.ISR {
		next.ISR = append(next.ISR, m.BrokerID)
	}
	if a.Recovered {
		next.Recovering = false
	}

	settled, changed := e.resolve(t, a.Partition, next, electAny, noRestarts())
	if !changed {
		// A request that changes nothing means that the leader is withdrawing an earlier request. Bumping the partition
		// epoch ensures that a delayed copy of that request is rejected.
		settled.PartitionEpoch++
	}
	return settled
}

// check rejects an invalid change (Kafka's ReplicationControlManager.validateAlterPartitionData).
func (op AlterPartitions) check(img *Image, a AlterPartition) *APIError {
	t := img.TopicByID(a.TopicID)
	switch {
	case t == nil:
		return NewAPIError(kerr.UnknownTopicID, "Unknown topic ID.")
	case a.Partition < 0 || int(a.Partition) >= len(t.Partitions):
		return NewAPIError(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", t.Name, a.Partition)
	}

	// The request must come from the current leader, and be based on the partition's current state.
	p := t.Partitions[a.Partition]
	switch {
	case a.LeaderEpoch > p.LeaderEpoch || a.PartitionEpoch > p.PartitionEpoch:
		return NewAPIError(kerr.NotController,
			"The request has a newer leader epoch or partition epoch for %s-%d than this controller knows.", t.Name, a.Partition)
	case a.LeaderEpoch < p.LeaderEpoch:
		return NewAPIError(kerr.FencedLeaderEpoch, "The leader epoch of %s-%d is %d, but the request has %d",
			t.Name, a.Partition, p.LeaderEpoch, a.LeaderEpoch)
	case op.BrokerID != p.Leader:
		return NewAPIError(kerr.InvalidRequest, "Only the leader of %s-%d, broker %d, may change its ISR",
			t.Name, a.Partition, p.Leader)
	case a.PartitionEpoch < p.PartitionEpoch:
		return NewAPIError(kerr.InvalidUpdateVersion, "The partition epoch of %s-%d is %d, but the request has %d",
			t.Name, a.Partition, p.PartitionEpoch, a.PartitionEpoch)
	}

	if invalid := a.checkISR(t.Name, p); invalid != nil {
		return invalid
	}
	return a.checkEligibility(img, t.Name, p)
}

// checkISR rejects a proposed ISR that is invalid whatever the state of the brokers.
func (a AlterPartition) checkISR(topic string, p *PartitionInfo) *APIError {
	for i, m := range a.ISR {
		twice := slices.ContainsFunc(a.ISR[:i], func(other ISRMember) bool { return other.BrokerID == m.BrokerID })
		if twice || !slices.Contains(p.Replicas, m.BrokerID) {
			return NewAPIError(kerr.InvalidRequest,
				"The proposed ISR of %s-%d contains broker %d, which is listed twice or is not a replica",
				topic, a.Partition, m.BrokerID)
		}
	}

	hasLeader := slices.ContainsFunc(a.ISR, func(m ISRMember) bool { return m.BrokerID == p.Leader })
	if !hasLeader {
		return NewAPIError(kerr.InvalidRequest, "The proposed ISR of %s-%d does not contain the leader", topic, a.Partition)
	}
	if p.Recovering && !a.Recovered && len(a.ISR) > 1 {
		return NewAPIError(kerr.InvalidRequest, "The ISR of %s-%d must contain only the leader while it recovers",
			topic, a.Partition)
	}
	return nil
}

// checkEligibility rejects a proposed ISR with a replica that can't be in sync, although the leader has seen it catch
// up: its broker has since been fenced, started to shut down, lost the directory, or restarted (KIP-841, KIP-903).
func (a AlterPartition) checkEligibility(img *Image, topic string, p *PartitionInfo) *APIError {
	for _, m := range a.ISR {
		b := img.Broker(m.BrokerID)
		switch {
		case b == nil || !b.Active():
			return NewAPIError(kerr.IneligibleReplica,
				"Broker %d cannot be in the ISR: it is unregistered, fenced or shutting down", m.BrokerID)
		case slices.Contains(p.Offline, m.BrokerID):
			return NewAPIError(kerr.IneligibleReplica, "The replica of %s-%d on broker %d is offline",
				topic, a.Partition, m.BrokerID)
		case m.BrokerEpoch != -1 && m.BrokerEpoch != b.Epoch:
			return NewAPIError(kerr.IneligibleReplica,
				"Broker %d cannot be in the ISR: its broker epoch is %d, but the request has %d",
				m.BrokerID, b.Epoch, m.BrokerEpoch)
		}
	}
	return nil
}
