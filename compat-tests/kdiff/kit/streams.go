package kit

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
)

type (
	// Topology is what a Streams application reads and needs.
	Topology = kmsg.StreamsGroupHeartbeatRequestTopology
	// Subtopology is a part of a Topology.
	Subtopology = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
)

// Reads is a topology with one subtopology, "0", that reads topics.
func Reads(topics ...string) *Topology {
	return &Topology{Subtopologies: []Subtopology{{SubtopologyID: "0", SourceTopics: topics}}}
}

// Internal is an internal topic of a topology, with configs written as pairs of key and value.
func Internal(name string, partitions int32, configs ...string) kmsg.TopicInfo {
	t := kmsg.TopicInfo{Topic: name, NumPartitions: partitions}
	for i := 0; i+1 < len(configs); i += 2 {
		t.Configs = append(t.Configs, kmsg.TopicInfoConfig{Key: configs[i], Value: configs[i+1]})
	}
	return t
}

// BeatStreams is a heartbeat of a KIP-1071 member that changes nothing.
func BeatStreams(group, member string, epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	req.Group, req.MemberID, req.MemberEpoch = group, member, epoch
	return req
}

// JoinStreams is a first heartbeat of a process with one member.
func JoinStreams(group, member string, t *Topology) *kmsg.StreamsGroupHeartbeatRequest {
	req := BeatStreams(group, member, 0)
	req.RebalanceTimeoutMillis, req.Topology, req.ProcessID = 30000, t, new("process of "+member)
	return Runs(req)
}

// Runs sets the active tasks of subtopology 0 that a KIP-1071 member reports.
func Runs(req *kmsg.StreamsGroupHeartbeatRequest, partitions ...int32) *kmsg.StreamsGroupHeartbeatRequest {
	req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	if len(partitions) > 0 {
		req.ActiveTasks = append(req.ActiveTasks, kmsg.TaskIDs{SubtopologyID: "0", Partitions: partitions})
	}
	return req
}

// StreamsGroup names a streams group that doesn't wait before its assignments. More settings are written as pairs of
// key and value. The case is skipped if the release lacks one of them.
func StreamsGroup(t *diff.T, c *diff.Conn, name string, settings ...string) string {
	group := t.Name(name)
	known := groupConfigNames(t, c, group)
	for i := 0; i < len(settings); i += 2 {
		if !known[settings[i]] {
			t.Skip("the oracle has no group config " + settings[i])
		}
	}
	settings = append(settings, "streams.initial.rebalance.delay.ms", "0")
	if interval := "streams.assignment.interval.ms"; known[interval] {
		settings = append(settings, interval, "0")
	}
	t.Quiet(func() {
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
		for i := 0; i+1 < len(settings); i += 2 {
			s := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			s.Name, s.Value = settings[i], &settings[i+1]
			resource.Configs = append(resource.Configs, s)
		}
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = append(req.Resources, resource)
		if resp := diff.Do(c, "settings", 1, req); resp.Resources[0].ErrorCode != 0 {
			t.Fail("set-up: cannot set: %s", diff.ErrorName(resp.Resources[0].ErrorCode))
		}
	})
	t.Until("the settings hold", 10*time.Second, func() bool {
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
		resource.ConfigNames = []string{"streams.initial.rebalance.delay.ms"}
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = append(req.Resources, resource)
		resp := diff.Do(c, "settings", 4, req)
		return len(resp.Resources) == 1 && len(resp.Resources[0].Configs) == 1 && *resp.Resources[0].Configs[0].Value == "0"
	})
	t.Settle(500 * time.Millisecond) // the coordinator sees them, and new topics, a little later
	return group
}

// groupConfigNames returns the names of the group configs that the broker has.
func groupConfigNames(t *diff.T, c *diff.Conn, group string) map[string]bool {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeGroupConfig
	resource.ResourceName = group
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = append(req.Resources, resource)
	names := map[string]bool{}
	t.Quiet(func() {
		for _, described := range diff.Do(c, "group configs", 4, req).Resources {
			for _, config := range described.Configs {
				names[config.Name] = true
			}
		}
	})
	return names
}
