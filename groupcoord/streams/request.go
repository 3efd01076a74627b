package streams

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Check validates a request independently of its group.
func Check(r *kmsg.StreamsGroupHeartbeatRequest) *metadata.Refusal {
	if r.Topology != nil {
		if kafkaErr := checkTopology(r.Topology); kafkaErr != nil {
			return kafkaErr
		}
	}
	if problem := checkFields(r); problem != "" {
		return metadata.Refuse(kerr.InvalidRequest, "%s", problem)
	}
	return nil
}

func checkFields(r *kmsg.StreamsGroupHeartbeatRequest) string {
	if r.Topology != nil {
		for i := range r.Topology.Subtopologies {
			if len(r.Topology.Subtopologies[i].SourceTopicRegex) > 0 {
				return "Patterns for source topics aren't supported yet." // not in Kafka either
			}
		}
	}
	if modern.Blank(r.MemberID) {
		return "The member id is empty."
	}
	if problem := modern.ValidateHeartbeat(r.Group, r.InstanceID, r.RackID, r.MemberEpoch,
		r.RebalanceTimeoutMillis); problem != "" {
		return problem
	}
	reports, has := 0, 0
	for _, ids := range [][]kmsg.TaskIDs{r.ActiveTasks, r.StandbyTasks, r.WarmupTasks} {
		has += len(ids)
		if ids != nil {
			reports++
		}
	}
	switch {
	case r.MemberEpoch == modern.JoinEpoch && (has > 0 || reports != int(numRoles)):
		return "A member that joins must report that it has no tasks."
	case r.MemberEpoch == modern.JoinEpoch && r.Topology == nil:
		return "A member that joins must name its topology."
	case r.MemberEpoch != modern.JoinEpoch && r.Topology != nil:
		return "Only a member that joins can name a topology."
	case reports != 0 && reports != int(numRoles):
		return "A member that reports tasks must report those of all three kinds."
	}
	return ""
}
