package streams

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Check validates a request independently of its group.
func Check(r *kmsg.StreamsGroupHeartbeatRequest) *metadata.APIError {
	if r.Topology != nil {
		if kafkaErr := checkTopology(r.Topology); kafkaErr != nil {
			return kafkaErr
		}
	}
	if problem := checkFields(r); problem != "" {
		return metadata.NewAPIError(kerr.InvalidRequest, "%s", problem)
	}
	return nil
}

// CheckBefore44 rejects a request that uses a feature that Kafka 4.4 added to streams groups.
func CheckBefore44(r *kmsg.StreamsGroupHeartbeatRequest) *metadata.APIError {
	var feature string
	switch {
	case r.InstanceID != nil:
		feature = "static membership (group.instance.id)"
	case r.TaskOffsets != nil || r.TaskEndOffsets != nil:
		feature = "task offsets"
	case len(r.WarmupTasks) > 0:
		feature = "warm-up tasks"
	default:
		return nil
	}
	return metadata.NewAPIError(kerr.InvalidRequest, "Streams groups do not support %s before Kafka 4.4.", feature)
}

func checkFields(r *kmsg.StreamsGroupHeartbeatRequest) string {
	if r.Topology != nil {
		for i := range r.Topology.Subtopologies {
			if len(r.Topology.Subtopologies[i].SourceTopicRegex) > 0 {
				return "Regular expressions for source topics are not supported yet." // Kafka doesn't support them either
			}
		}
	}
	if modern.Blank(r.MemberID) {
		return "MemberId can't be empty."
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
		return "ActiveTasks, StandbyTasks and WarmupTasks must be empty when (re-)joining."
	case r.MemberEpoch == modern.JoinEpoch && r.Topology == nil:
		return "Topology must be set when (re-)joining."
	case r.MemberEpoch != modern.JoinEpoch && r.Topology != nil:
		return "Topology can only be set when (re-)joining."
	case reports != 0 && reports != int(numRoles):
		return "ActiveTasks, StandbyTasks and WarmupTasks must be all set or all null."
	}
	return ""
}
