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

	var records []Record
	e := newElections(img, env)
	elected := map[changedPartition]bool{}
	elect := func(name string, partition int32) *APIError {
		topic := img.Topic(name)
		switch {
		case topic == nil:
			return NewAPIError(kerr.UnknownTopicOrPartition, "No such topic as %s", name)
		case partition < 0 || int(partition) >= len(topic.Partitions):
			return NewAPIError(kerr.UnknownTopicOrPartition, "No such partition as %s-%d", name, partition)
		}
		key := changedPartition{topic.ID, partition}
		if elected[key] {
			return nil // the request names the partition twice
		}

		next, rejection := e.electLeader(topic, partition, op.Type)
		if rejection != nil {
			return rejection
		}
		elected[key] = true
		records = e.appendResolved(records, next)
		return nil
	}

	var results []TopicElections
	if op.Topics == nil {
		for _, name := range img.TopicNames() {
			result := TopicElections{Topic: name}
			for n := range int32(len(img.Topic(name).Partitions)) {
				if err := elect(name, n); err == nil || err.Kafka != kerr.ElectionNotNeeded {
					result.Partitions = append(result.Partitions, PartitionOutcome{Partition: n, Err: err})
				}
			}
			results = append(results, result)
		}
	}
	for _, t := range op.Topics {
		result := TopicElections{Topic: t.Topic}
		for _, n := range t.Partitions {
			result.Partitions = append(result.Partitions, PartitionOutcome{Partition: n, Err: elect(t.Topic, n)})
		}
		results = append(results, result)
	}
	return Decision{Records: records, Result: results}, nil
}

// electLeader runs an election that an operator requested for one partition.
func (e *elections) electLeader(t *TopicInfo, partition int32, kind ElectionType) (PartitionInfo, *APIError) {
	p := t.Partitions[partition]
	how, needed := electUnclean, leaderless(p)
	if kind == PreferredElection {
		how, needed = electPreferred, unbalanced(p)
	}
	if !needed {
		return *p, NewAPIError(kerr.ElectionNotNeeded, "Leader election not needed for topic partition.")
	}

	next, changed := e.resolve(t, partition, *p, how, noRestarts())
	switch {
	case changed && next.Leader != noBroker:
		return next, nil
	case kind == PreferredElection:
		return *p, NewAPIError(kerr.PreferredLeaderNotAvailable, "The preferred leader was not available.")
	case len(e.unheard(p)) > 0:
		return *p, NewAPIError(kerr.EligibleLeadersNotAvailable, "The controller doesn't know yet whether the replica on "+
			"%s is running, and it may have more records. Retry in a few seconds.", describeBrokers(e.unheard(p)))
	default:
		return *p, NewAPIError(kerr.EligibleLeadersNotAvailable, "Eligible topic partition leaders are not available.")
	}
}

// maxElectionsAtATime is the maximum number of elections in one BalanceLeaders operation (Kafka's
// QuorumController.MAX_ELECTIONS_PER_IMBALANCE).
const maxElectionsAtATime = 1000

// BalanceLeaders moves leadership back to the preferred replicas if those are in sync, and elects leaders for
// partitions without one, where possible (auto.leader.rebalance.enable). It takes no partition from its leader for a
// broker in Observations.Delayed. Its result is a leaderBalance.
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
		if leaderless(p) {
			how = electAny // which may be an unclean election, if the topic allows that
		} else if env.Observed.delayed(p.Replicas[0]) {
			continue
		}
		next, changed := e.resolve(t, n, *p, how, noRestarts())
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
