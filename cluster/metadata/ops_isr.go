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
	if _, r := registered(img, op.BrokerID, op.BrokerEpoch); r != nil {
		return Decision{}, r
	}
	var d Decision
	e := newElections(img, env)
	results := make([]AlteredPartition, 0, len(op.Partitions))
	altered := map[changedPartition]bool{}
	for _, a := range op.Partitions {
		row, key := AlteredPartition{TopicID: a.TopicID, Partition: a.Partition}, changedPartition{a.TopicID, a.Partition}
		t, p, r := op.check(img, a)
		switch {
		case r == nil && altered[key]:
			r = NewAPIError(kerr.InvalidUpdateVersion, "Duplicate partition in the request.")
		case r == nil:
			altered[key] = true
			next := *p
			next.ISR = nil
			for _, m := range a.ISR {
				next.ISR = append(next.ISR, m.BrokerID)
			}
			next.Recovering = next.Recovering && !a.Recovered
			settled, changed := e.resolve(t, a.Partition, next, electAny, noLosses())
			if !changed {
				// A request that changes nothing means that the leader is withdrawing an earlier request. Bumping the partition
				// epoch ensures that a delayed copy of that request is rejected.
				settled.PartitionEpoch++
			}
			d.Records = append(d.Records, PartitionRecord{TopicID: a.TopicID, Partition: a.Partition, PartitionInfo: settled})
			d.Records = append(d.Records, img.expiredUncompared(key, &settled)...)
			if settled.Leader != op.BrokerID {
				r = NewAPIError(kerr.NewLeaderElected, "The change completed a reassignment; broker %d is the new leader.",
					settled.Leader)
			} else {
				row.Info = &settled
			}
		}
		row.Err = r
		results = append(results, row)
	}
	d.Result = results
	d.Records = append(d.Records, raisedMinISR(img, env, d.Records)...)
	return d, nil
}

// check rejects an invalid change (Kafka's ReplicationControlManager.validateAlterPartitionData).
func (op AlterPartitions) check(img *Image, a AlterPartition) (*TopicInfo, *PartitionInfo, *APIError) {
	t := img.TopicByID(a.TopicID)
	switch {
	case t == nil:
		return nil, nil, NewAPIError(kerr.UnknownTopicID, "Unknown topic ID.")
	case a.Partition < 0 || int(a.Partition) >= len(t.Partitions):
		return nil, nil, NewAPIError(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", t.Name, a.Partition)
	}
	p := t.Partitions[a.Partition]
	switch {
	case a.LeaderEpoch > p.LeaderEpoch || a.PartitionEpoch > p.PartitionEpoch:
		return nil, nil, NewAPIError(kerr.NotController,
			"The request has a newer leader epoch or partition epoch for %s-%d than this controller knows.", t.Name, a.Partition)
	case a.LeaderEpoch < p.LeaderEpoch:
		return nil, nil, NewAPIError(kerr.FencedLeaderEpoch, "The leader epoch of %s-%d is %d, but the request has %d",
			t.Name, a.Partition, p.LeaderEpoch, a.LeaderEpoch)
	case op.BrokerID != p.Leader:
		return nil, nil, NewAPIError(kerr.InvalidRequest, "Only the leader of %s-%d, broker %d, may change its ISR", t.Name,
			a.Partition, p.Leader)
	case a.PartitionEpoch < p.PartitionEpoch:
		return nil, nil, NewAPIError(kerr.InvalidUpdateVersion,
			"The partition epoch of %s-%d is %d, but the request has %d", t.Name, a.Partition,
			p.PartitionEpoch, a.PartitionEpoch)
	}
	leads := false
	for i, m := range a.ISR {
		twice := slices.ContainsFunc(a.ISR[:i], func(other ISRMember) bool { return other.BrokerID == m.BrokerID })
		if twice || !slices.Contains(p.Replicas, m.BrokerID) {
			return nil, nil, NewAPIError(kerr.InvalidRequest,
				"The proposed ISR of %s-%d contains broker %d, which is listed twice or is not a replica", t.Name,
				a.Partition, m.BrokerID)
		}
		leads = leads || m.BrokerID == p.Leader
	}
	switch {
	case !leads:
		return nil, nil, NewAPIError(kerr.InvalidRequest, "The proposed ISR of %s-%d does not contain the leader", t.Name,
			a.Partition)
	case p.Recovering && !a.Recovered && len(a.ISR) > 1:
		return nil, nil, NewAPIError(kerr.InvalidRequest, "The ISR of %s-%d must contain only the leader while it recovers",
			t.Name, a.Partition)
	}
	for _, m := range a.ISR {
		switch b := img.Broker(m.BrokerID); {
		case b == nil || !b.Active():
			return nil, nil, NewAPIError(kerr.IneligibleReplica,
				"Broker %d cannot be in the ISR: it is unregistered, fenced or shutting down", m.BrokerID)
		case slices.Contains(p.Offline, m.BrokerID):
			return nil, nil, NewAPIError(kerr.IneligibleReplica, "The replica of %s-%d on broker %d is offline", t.Name,
				a.Partition,
				m.BrokerID)
		case m.BrokerEpoch != -1 && m.BrokerEpoch != b.Epoch:
			return nil, nil, NewAPIError(kerr.IneligibleReplica,
				"Broker %d cannot be in the ISR: its broker epoch is %d, but the request has %d", m.BrokerID,
				b.Epoch, m.BrokerEpoch)
		}
	}
	return t, p, nil
}
