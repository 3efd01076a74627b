package handlers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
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

func TestDescribeConfigs_ACL_06_CFGAPI_04_each_resource_needs_its_permission(t *testing.T) {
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
			if row.ErrorCode != 0 {
				expect.Equal(t, fmt.Sprintf("configs of the rejected %s %q", row.ResourceType, row.ResourceName), len(row.Configs),
					0)
			}
			rows = append(rows, resourceRow(row.ResourceType, row.ResourceName, row.ErrorCode, row.ErrorMessage))
		}
		return rows
	}

	expect.Equal(t, "resources without permissions", describe(), []string{
		`TOPIC "t": ` + topicRefusal,
		`TOPIC "none": ` + topicRefusal,
		`TOPIC "bad!name": ` + topicRefusal,
		`GROUP_CONFIG "g": ` + groupRefusal,
		`GROUP_CONFIG "": ` + groupRefusal,
		`BROKER "1": ` + clusterRefusal,
		`BROKER "9": ` + clusterRefusal,
		`BROKER "": ` + clusterRefusal,
		`BROKER_LOGGER "1": ` + clusterRefusal,
		`CLIENT_METRICS "m": ` + clusterRefusal,
	})

	may.set("alter_configs topic t", "describe_configs group g")
	got := describe()
	expect.Equal(t, "a topic with a permission", got[0], `TOPIC "t": 0 `)
	expect.Equal(t, "another topic", got[1], `TOPIC "none": `+topicRefusal)
	expect.Equal(t, "a group with a permission", got[3], `GROUP_CONFIG "g": 0 `)
	expect.Equal(t, "a broker without a permission on the cluster", got[5], `BROKER "1": `+clusterRefusal)
}

func TestAlterConfigs_ACL_06_CFGAPI_11_each_resource_needs_its_permission(t *testing.T) {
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
	expect.Equal(t, "AlterConfigs without permissions", replaced, want(`BROKER_LOGGER "1": 42 Unknown resource type 8`))
	expect.Equal(t, "IncrementalAlterConfigs without permissions", changed, want(`BROKER_LOGGER "1": 31 null`))

	// A duplicate key is reported even to an unauthorized client.
	replaced, changed = alter("retention.ms", "retention.ms")
	for _, row := range append(replaced, changed...) {
		if want := "42 Error due to duplicate config keys"; !strings.HasSuffix(row, want) {
			t.Errorf("resource with a duplicate key: got %q, want the error %q", row, want)
		}
	}

	may.set("alter_configs topic t")
	replaced, changed = alter("retention.ms")
	expect.Equal(t, "AlterConfigs of a topic with a permission", replaced[0], `TOPIC "t": 0 null`)
	expect.Equal(t, "IncrementalAlterConfigs of that topic", changed[0], `TOPIC "t": 0 null`)
	expect.Equal(t, "IncrementalAlterConfigs of another topic", changed[1], `TOPIC "none": `+topicRefusal)
	expect.Equal(t, "retention.ms of the topic", b.node.Image().Configs(resources[0])["retention.ms"], "7")
	if got, set := b.node.Image().Configs(resources[7])["retention.ms"]; set {
		t.Errorf("retention.ms of the cluster: got %q, want it unset", got)
	}
}

func TestAdmin_ACL_06_elections_reassignments_and_log_directories_need_a_permission_on_the_cluster(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(2, "t")
	may := allow("all topic *", "all group *")
	b.h.Authorizer = may

	elect := kmsg.NewPtrElectLeadersRequest()
	elect.TimeoutMillis = 5000
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0, 1}}}
	elected := ask[*kmsg.ElectLeadersResponse](b, 2, elect)
	expect.ErrorCode(t, "ElectLeaders", elected.ErrorCode, kerr.ClusterAuthorizationFailed)
	row := elected.Topics[0].Partitions[1]
	expect.ErrorCode(t, "partition of ElectLeaders", row.ErrorCode, kerr.ClusterAuthorizationFailed)
	expect.Equal(t, "error message of the partition", row.ErrorMessage, new("Cluster authorization failed."))
	elect.Topics = []kmsg.ElectLeadersRequestTopic{}
	elected = ask[*kmsg.ElectLeadersResponse](b, 1, elect)
	expect.ErrorCode(t, "ElectLeaders without topics", elected.ErrorCode, kerr.ClusterAuthorizationFailed)

	reassign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	reassign.TimeoutMillis = 5000
	reassigned := ask[*kmsg.AlterPartitionAssignmentsResponse](b, 0, reassign)
	expect.ErrorCode(t, "AlterPartitionReassignments without topics", reassigned.ErrorCode,
		kerr.ClusterAuthorizationFailed)
	topic := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	topic.Topic = "t"
	topic.Partitions = append(topic.Partitions, kmsg.NewAlterPartitionAssignmentsRequestTopicPartition())
	reassign.Topics = append(reassign.Topics, topic)
	reassigned = ask[*kmsg.AlterPartitionAssignmentsResponse](b, 1, reassign)
	expect.ErrorCode(t, "AlterPartitionReassignments", reassigned.ErrorCode, kerr.ClusterAuthorizationFailed)
	expect.ErrorCode(t, "partition of AlterPartitionReassignments", reassigned.Topics[0].Partitions[0].ErrorCode,
		kerr.ClusterAuthorizationFailed)

	move := kmsg.NewPtrAlterReplicaLogDirsRequest()
	move.Dirs = []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/x",
		Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{0, 1}}}}}
	for _, row := range ask[*kmsg.AlterReplicaLogDirsResponse](b, 2, move).Topics[0].Partitions {
		expect.ErrorCode(t, fmt.Sprintf("AlterReplicaLogDirs of partition %d", row.Partition), row.ErrorCode,
			kerr.ClusterAuthorizationFailed)
	}

	dirs := kmsg.NewPtrDescribeLogDirsRequest()
	for _, version := range []int16{1, 3} {
		resp := ask[*kmsg.DescribeLogDirsResponse](b, version, dirs)
		expect.Equal(t, fmt.Sprintf("directories in DescribeLogDirs v%d", version), resp.Dirs, nil, cmpopts.EquateEmpty())
		if version >= 3 {
			expect.ErrorCode(t, fmt.Sprintf("DescribeLogDirs v%d", version), resp.ErrorCode, kerr.ClusterAuthorizationFailed)
		}
	}

	may.set("describe cluster")
	expect.ErrorCode(t, "DescribeLogDirs with the permission", ask[*kmsg.DescribeLogDirsResponse](b, 5, dirs).ErrorCode,
		nil)
	expect.ErrorCode(t, "ListPartitionReassignments with the permission",
		ask[*kmsg.ListPartitionReassignmentsResponse](b, 0, kmsg.NewPtrListPartitionReassignmentsRequest()).ErrorCode, nil)
	may.set("alter cluster")
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	expect.ErrorCode(t, "ElectLeaders with the permission",
		ask[*kmsg.ElectLeadersResponse](b, 2, elect).Topics[0].Partitions[0].ErrorCode, kerr.ElectionNotNeeded)
}
