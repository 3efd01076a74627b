package metadata

import "github.com/twmb/franz-go/pkg/kerr"

// ElectionType selects the kind of election, with Kafka's codes (KIP-460).
type ElectionType int8

const (
	PreferredElection ElectionType = 0
	UncleanElection   ElectionType = 1
)

// PartitionsOf identifies partitions of a topic.
type PartitionsOf struct {
	Topic      string
	Partitions []int32
}

// ElectLeaders elects the preferred leader of partitions, or any leader for partitions that have none. Its result is
// []TopicElections.
type ElectLeaders struct {
	Type ElectionType
	// Topics selects the partitions. If it is nil, all partitions are selected, and the result omits those that need no
	// election.
	Topics []PartitionsOf
}

// TopicElections is the result for a topic's partitions.
type TopicElections struct {
	Topic      string
	Partitions []PartitionOutcome
}

// PartitionOutcome is the result for one partition.
type PartitionOutcome struct {
	Partition int32
	Err       *APIError `json:"Refusal"`
}

// Decide returns the records that set the new leaders.
func (op ElectLeaders) Decide(img *Image, env Env) (Decision, error) {
	if op.Type != PreferredElection && op.Type != UncleanElection {
		return Decision{}, NewAPIError(kerr.InvalidRequest, "Unknown election type %d", op.Type)
	}
	var d Decision
	var results []TopicElections
	e := newElections(img, env)
	elected := map[changedPartition]bool{}
	elect := func(topic *TopicInfo, name string, partition int32) *APIError {
		switch {
		case topic == nil:
			return NewAPIError(kerr.UnknownTopicOrPartition, "No such topic as %s", name)
		case partition < 0 || int(partition) >= len(topic.Partitions):
			return NewAPIError(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", name, partition)
		case elected[changedPartition{topic.ID, partition}]:
			return nil
		}
		next, r := e.electLeader(topic, partition, op.Type)
		if r == nil {
			elected[changedPartition{topic.ID, partition}] = true
			d.Records = e.appendResolved(d.Records, next)
		}
		return r
	}
	if op.Topics == nil {
		for _, name := range img.TopicNames() {
			result, topic := TopicElections{Topic: name}, img.Topic(name)
			for n := range topic.Partitions {
				if r := elect(topic, name, int32(n)); r == nil || r.Kafka != kerr.ElectionNotNeeded {
					result.Partitions = append(result.Partitions, PartitionOutcome{Partition: int32(n), Err: r})
				}
			}
			results = append(results, result)
		}
	}
	for _, t := range op.Topics {
		result, topic := TopicElections{Topic: t.Topic}, img.Topic(t.Topic)
		for _, n := range t.Partitions {
			result.Partitions = append(result.Partitions, PartitionOutcome{Partition: n, Err: elect(topic, t.Topic, n)})
		}
		results = append(results, result)
	}
	d.Result = results
	return d, nil
}

// electLeader runs an election that an operator requested for one partition.
func (e *elections) electLeader(t *TopicInfo, partition int32, kind ElectionType) (PartitionInfo, *APIError) {
	p := t.Partitions[partition]
	if kind == PreferredElection && p.Leader == p.Replicas[0] || kind == UncleanElection && p.Leader != noBroker {
		return *p, NewAPIError(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}
	how := electPreferred
	if kind == UncleanElection {
		how = electUnclean
	}
	next, changed := e.resolve(t, partition, *p, how, noLosses())
	switch {
	case changed && next.Leader != noBroker:
		return next, nil
	case kind == PreferredElection:
		return *p, NewAPIError(kerr.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	default:
		return *p, NewAPIError(kerr.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	}
}

// maxElectionsAtATime is the maximum number of elections in one BalanceLeaders operation (Kafka's
// QuorumController.MAX_ELECTIONS_PER_IMBALANCE).
const maxElectionsAtATime = 1000

// BalanceLeaders moves leadership back to the preferred replicas if those are in sync, and elects leaders for
// partitions without one, where possible (auto.leader.rebalance.enable). Its result is a leaderBalance.
type BalanceLeaders struct{}

// leaderBalance is the result of BalanceLeaders.
type leaderBalance struct {
	// Elected is the number of partitions whose leader changed.
	Elected int
	// More is set if there may be other partitions to balance.
	More bool
}

// Decide returns the records that set the new leaders.
func (op BalanceLeaders) Decide(img *Image, env Env) (Decision, error) {
	var d Decision
	var balance leaderBalance
	e := newElections(img, env)
	for t, n := range img.partitionsWhere(unbalanced) {
		if balance.Elected == maxElectionsAtATime {
			balance.More = true
			break
		}
		p := t.Partitions[n]
		how := electPreferred
		if p.Leader == noBroker {
			how = electAny
		}
		next, changed := e.resolve(t, n, *p, how, noLosses())
		if changed && next.Leader != p.Leader && next.Leader != noBroker {
			d.Records = e.appendResolved(d.Records, next)
			balance.Elected++
		}
	}
	d.Result = balance
	return d, nil
}

// unbalanced reports whether a partition isn't led by its preferred leader.
func unbalanced(p *PartitionInfo) bool { return p.Leader != p.Replicas[0] }
