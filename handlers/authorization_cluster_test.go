package handlers

import (
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// resources are config resources of each type, both existing and missing.
var resources = []metadata.ConfigResource{
	{Type: metadata.ResourceTopic, Name: "t"}, {Type: metadata.ResourceTopic, Name: "none"},
	{Type: metadata.ResourceTopic, Name: "bad!name"}, {Type: metadata.ResourceGroup, Name: "g"},
	{Type: metadata.ResourceGroup}, {Type: metadata.ResourceBroker, Name: "1"}, {Type: metadata.ResourceBroker, Name: "9"},
	{Type: metadata.ResourceBroker}, {Type: metadata.ResourceBrokerLogger, Name: "1"},
	{Type: metadata.ResourceClientMetrics, Name: "m"},
}

func resourceRow(kind kmsg.ConfigResourceType, name string, code int16, message *string) string {
	return fmt.Sprintf("%s %q: %d %s", kind, name, code, shownText(message))
}

const (
	topicRefusal   = "29 Topic authorization failed."
	groupRefusal   = "30 Group authorization failed."
	clusterRefusal = "31 Cluster authorization failed."
)

func TestDescribeConfigs_ACL_06_CFGAPI_04(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "t")
	may := allow()
	b.h.Authorizer = may
	describe := func() (rows []string) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, res := range resources {
			req.Resources = append(req.Resources, describeRequest(res.Type, res.Name).Resources...)
		}
		for _, row := range ask[*kmsg.DescribeConfigsResponse](b, 4, req).Resources {
			if row.ErrorCode != 0 && len(row.Configs) > 0 {
				t.Errorf("%s %s is refused, but its settings are there", row.ResourceType, row.ResourceName)
			}
			rows = append(rows, resourceRow(row.ResourceType, row.ResourceName, row.ErrorCode, row.ErrorMessage))
		}
		return rows
	}
	wantRows(t, "without any right", describe(), `TOPIC "t": `+topicRefusal, `TOPIC "none": `+topicRefusal,
		`TOPIC "bad!name": `+topicRefusal, `GROUP_CONFIG "g": `+groupRefusal, `GROUP_CONFIG "": `+groupRefusal,
		`BROKER "1": `+clusterRefusal, `BROKER "9": `+clusterRefusal, `BROKER "": `+clusterRefusal,
		`BROKER_LOGGER "1": `+clusterRefusal, `CLIENT_METRICS "m": `+clusterRefusal)
	may.set("alter_configs topic t", "describe_configs group g")
	if got := describe(); got[0] != `TOPIC "t": 0 ` || got[1] != `TOPIC "none": `+topicRefusal ||
		got[3] != `GROUP_CONFIG "g": 0 ` || got[5] != `BROKER "1": `+clusterRefusal {
		t.Errorf("with rights on a topic and a group: %q", got)
	}
}

func TestAlterConfigs_ACL_06_CFGAPI_11(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "t")
	may := allow()
	b.h.Authorizer = may
	// alter sets configs of all resources, with both AlterConfigs and IncrementalAlterConfigs.
	alter := func(keys ...string) (replaced, changed []string) {
		old, incremental := kmsg.NewPtrAlterConfigsRequest(), kmsg.NewPtrIncrementalAlterConfigsRequest()
		for _, res := range resources {
			r := kmsg.NewAlterConfigsRequestResource()
			r.ResourceType, r.ResourceName = kmsg.ConfigResourceType(res.Type), res.Name
			i := kmsg.NewIncrementalAlterConfigsRequestResource()
			i.ResourceType, i.ResourceName = r.ResourceType, r.ResourceName
			for _, key := range keys {
				r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: key, Value: text("7")})
				i.Configs = append(i.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: text("7")})
			}
			old.Resources, incremental.Resources = append(old.Resources, r), append(incremental.Resources, i)
		}
		for _, row := range ask[*kmsg.AlterConfigsResponse](b, 2, old).Resources {
			replaced = append(replaced, resourceRow(row.ResourceType, row.ResourceName, row.ErrorCode, row.ErrorMessage))
		}
		for _, row := range ask[*kmsg.IncrementalAlterConfigsResponse](b, 1, incremental).Resources {
			changed = append(changed, resourceRow(row.ResourceType, row.ResourceName, row.ErrorCode, row.ErrorMessage))
		}
		return replaced, changed
	}
	want := func(logger string) []string {
		return []string{`TOPIC "t": ` + topicRefusal, `TOPIC "none": ` + topicRefusal, `TOPIC "bad!name": ` + topicRefusal,
			`GROUP_CONFIG "g": ` + groupRefusal, `GROUP_CONFIG "": ` + groupRefusal, `BROKER "1": 31 null`,
			`BROKER "9": 31 null`, `BROKER "": 31 null`, logger, `CLIENT_METRICS "m": ` + clusterRefusal}
	}
	replaced, changed := alter("retention.ms")
	wantRows(t, "AlterConfigs", replaced, want(`BROKER_LOGGER "1": 42 Unknown resource type 8`)...)
	wantRows(t, "IncrementalAlterConfigs", changed, want(`BROKER_LOGGER "1": 31 null`)...)

	// A duplicate key is reported even to an unauthorized client.
	replaced, changed = alter("retention.ms", "retention.ms")
	for _, row := range append(replaced, changed...) {
		if want := "42 Error due to duplicate config keys"; len(row) < len(want) || row[len(row)-len(want):] != want {
			t.Errorf("a key that comes twice: %s", row)
		}
	}

	may.set("alter_configs topic t")
	replaced, changed = alter("retention.ms")
	if replaced[0] != `TOPIC "t": 0 null` || changed[0] != `TOPIC "t": 0 null` ||
		changed[1] != `TOPIC "none": `+topicRefusal {
		t.Errorf("with a right on a topic: %q and %q", replaced, changed)
	}
	if got := b.node.Image().Configs(resources[0])["retention.ms"]; got != "7" {
		t.Errorf("the topic keeps records for %q", got)
	}
	if got, set := b.node.Image().Configs(resources[7])["retention.ms"]; set {
		t.Errorf("the cluster has the setting, too: %q", got)
	}
}

func TestAdmin_ACL_06_what_needs_a_right_on_the_cluster(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(2, "t")
	may := allow("all topic *", "all group *")
	b.h.Authorizer = may

	elect := kmsg.NewPtrElectLeadersRequest()
	elect.TimeoutMillis = 5000
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}
	elected := ask[*kmsg.ElectLeadersResponse](b, 2, elect)
	wantCode(t, "ElectLeaders", elected.ErrorCode, clusterDenied)
	wantCode(t, "ElectLeaders, a row", elected.Topics[0].Partitions[1].ErrorCode, clusterDenied)
	wantText(t, "ElectLeaders", elected.Topics[0].Partitions[1].ErrorMessage, "Cluster authorization failed.")
	elect.Topics = []kmsg.ElectLeadersRequestTopic{}
	wantCode(t, "ElectLeaders of nothing", ask[*kmsg.ElectLeadersResponse](b, 1, elect).ErrorCode, clusterDenied)

	reassign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	reassign.TimeoutMillis = 5000
	wantCode(t, "reassigning nothing", ask[*kmsg.AlterPartitionAssignmentsResponse](b, 0, reassign).ErrorCode,
		clusterDenied)
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic = "t"
	topic.Partitions = append(topic.Partitions, kmsg.NewAlterPartitionAssignmentsRequestTopicPartition())
	reassign.Topics = append(reassign.Topics, topic)
	reassigned := ask[*kmsg.AlterPartitionAssignmentsResponse](b, 1, reassign)
	wantCode(t, "AlterPartitionReassignments", reassigned.ErrorCode, clusterDenied)
	wantCode(t, "AlterPartitionReassignments, a row", reassigned.Topics[0].Partitions[0].ErrorCode, clusterDenied)

	move := kmsg.NewPtrAlterReplicaLogDirsRequest()
	move.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/x",
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0, 1}}}}}
	for _, row := range ask[*kmsg.AlterReplicaLogDirsResponse](b, 2, move).Topics[0].Partitions {
		wantCode(t, "AlterReplicaLogDirs", row.ErrorCode, clusterDenied)
	}

	dirs := kmsg.NewPtrDescribeLogDirsRequest()
	for _, version := range []int16{1, 3} {
		resp := ask[*kmsg.DescribeLogDirsResponse](b, version, dirs)
		if len(resp.Dirs) > 0 || version >= 3 && resp.ErrorCode != clusterDenied {
			t.Errorf("DescribeLogDirs v%d: %+v", version, resp)
		}
	}

	may.set("describe cluster")
	wantCode(t, "DescribeLogDirs with the right", ask[*kmsg.DescribeLogDirsResponse](b, 5, dirs).ErrorCode, 0)
	wantCode(t, "ListPartitionReassignments with the right",
		ask[*kmsg.ListPartitionReassignmentsResponse](b, 0, kmsg.NewPtrListPartitionReassignmentsRequest()).ErrorCode, 0)
	may.set("alter cluster")
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	wantCode(t, "ElectLeaders with the right",
		ask[*kmsg.ElectLeadersResponse](b, 2, elect).Topics[0].Partitions[0].ErrorCode, kerr.ElectionNotNeeded.Code)
}
