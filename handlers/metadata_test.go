package handlers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func names(resp *kmsg.MetadataResponse) []string {
	var list []string
	for _, t := range resp.Topics {
		list = append(list, *t.Topic)
	}
	slices.Sort(list)
	return list
}

func TestMetadata_META_01_02_09_null_means_all_topics_and_empty_means_none_from_v1_on(t *testing.T) {
	b := startAdmin(t)
	b.create(3, "b")
	b.create(1, "a")
	for v := int16(0); v <= 13; v++ {
		all := kmsg.NewPtrMetadataRequest()
		if v == 0 {
			all.Topics = []kmsg.MetadataRequestTopic{}
		}
		resp := ask[*kmsg.MetadataResponse](b, v, all)

		what := fmt.Sprintf("Metadata v%d of all topics", v)
		expect.Equal(t, what+": topics", names(resp), []string{"a", "b"})
		expect.RequireEqual(t, what+": brokers", len(resp.Brokers), 1)
		expect.Equal(t, what+": node ID", resp.Brokers[0].NodeID, 1)
		for _, topic := range resp.Topics {
			for n, p := range topic.Partitions {
				want := kmsg.MetadataResponseTopicPartition{Partition: int32(n), Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}
				expect.Equal(t, fmt.Sprintf("%s: %s-%d", what, *topic.Topic, n), p, want, cmpopts.EquateEmpty(),
					cmpopts.IgnoreFields(want, "LeaderEpoch"))
			}
		}

		if v > 0 {
			none := ask[*kmsg.MetadataResponse](b, v, metadataOf())
			expect.Equal(t, fmt.Sprintf("Metadata v%d of no topics: topics", v), names(none), nil, cmpopts.EquateEmpty())
			expect.Equal(t, fmt.Sprintf("Metadata v%d of no topics: brokers", v), len(none.Brokers), 1)
		}
	}
}

func TestMetadata_META_03_04_has_the_controller_and_the_cluster_ID(t *testing.T) {
	b := startAdmin(t)
	resp := ask[*kmsg.MetadataResponse](b, 12, metadataOf())
	expect.Equal(t, "controller", resp.ControllerID, 1)
	expect.Equal(t, "cluster ID", resp.ClusterID, new("testtesttesttesttesttQ"))
}

func TestMetadata_META_05_08_unknown_and_invalid_names_do_not_affect_other_topics(t *testing.T) {
	b := startAdmin(t, "auto.create.topics.enable", "false")
	b.create(1, "t")
	invalid := kerr.InvalidTopicException
	want := map[string]*kerr.Error{
		"t": nil, "missing": kerr.UnknownTopicOrPartition, "": invalid, "..": invalid, "a/b": invalid, "thé": invalid,
	}
	req := metadataOf("t", "t", "missing", "", "..", "a/b", "thé")
	resp := ask[*kmsg.MetadataResponse](b, 9, req)
	expect.Equal(t, "topics, with one entry for the duplicate", len(resp.Topics), len(want))
	for _, row := range resp.Topics {
		expect.ErrorCode(t, fmt.Sprintf("topic %q", *row.Topic), row.ErrorCode, want[*row.Topic])
	}
}

func TestMetadata_META_06_07_auto_creation_responds_with_the_leader(t *testing.T) {
	b := startAdmin(t, "num.partitions", "2")
	for _, v := range []int16{0, 3, 4, 13} {
		req := metadataOf(fmt.Sprint("auto", v))
		req.AllowAutoTopicCreation = true // versions below 4 don't have the field and always allow it
		row := ask[*kmsg.MetadataResponse](b, v, req).Topics[0]

		what := fmt.Sprintf("auto-creation by Metadata v%d", v)
		expect.ErrorCode(t, what, row.ErrorCode, nil)
		expect.RequireEqual(t, what+": partitions", len(row.Partitions), 2)
		expect.Equal(t, what+": leader of partition 0", row.Partitions[0].Leader, 1)
		expect.Equal(t, what+": leader of partition 1", row.Partitions[1].Leader, 1)
		_, err := b.node.Partition(*row.Topic, 1)
		expect.ErrorIs(t, what+": lookup of partition 1", err, nil)
	}

	row := ask[*kmsg.MetadataResponse](b, 4, metadataOf("not.allowed")).Topics[0]
	expect.ErrorCode(t, "a new topic if the request doesn't allow auto-creation", row.ErrorCode,
		kerr.UnknownTopicOrPartition)

	// META-26
	b.create(1, "co.llides")
	bad := metadataOf("not/a/name", metadata.ClusterMetadataTopic, "co_llides")
	bad.AllowAutoTopicCreation = true
	for i, code := range []*kerr.Error{
		kerr.InvalidTopicException, kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition,
	} {
		row := ask[*kmsg.MetadataResponse](b, 9, bad).Topics[i]
		expect.ErrorCode(t, "auto-creation of "+*row.Topic, row.ErrorCode, code)
	}
	expect.Equal(t, "the colliding topic exists", b.node.Image().Topic("co_llides") != nil, false)
}

// The controller may be another process, without the brokers' configs.
func TestMetadata_META_06_auto_creation_uses_the_configs_of_the_broker(t *testing.T) {
	b := startAdmin(t)
	static, err := config.NewStatic(config.Setting{Name: "num.partitions", Value: "3"})
	testkit.Check(t, err)
	b.h.Static = static
	req := metadataOf("auto")
	req.AllowAutoTopicCreation = true
	expect.Equal(t, "partitions of the new topic", len(ask[*kmsg.MetadataResponse](b, 9, req).Topics[0].Partitions), 3)
}

func TestMetadata_META_06_auto_creation_can_be_disabled(t *testing.T) {
	b := startAdmin(t, "auto.create.topics.enable", "false")
	req := metadataOf("auto")
	req.AllowAutoTopicCreation = true
	row := ask[*kmsg.MetadataResponse](b, 9, req).Topics[0]
	expect.ErrorCode(t, "a new topic while auto-creation is disabled", row.ErrorCode, kerr.UnknownTopicOrPartition)
	expect.Equal(t, "topics", b.node.Image().NumTopics(), 0)
}

func TestMetadata_META_07_15_internal_topics_are_created_with_their_configs(t *testing.T) {
	b := startAdmin(t, "offsets.topic.num.partitions", "4")
	req := metadataOf(metadata.ConsumerOffsetsTopic)
	req.AllowAutoTopicCreation = true
	row := ask[*kmsg.MetadataResponse](b, 9, req).Topics[0]
	expect.ErrorCode(t, "auto-creation of the offsets topic", row.ErrorCode, nil)
	expect.Equal(t, "IsInternal", row.IsInternal, true)
	expect.RequireEqual(t, "partitions of the offsets topic", len(row.Partitions), 4)
	expect.Equal(t, "replicas of its first partition", len(row.Partitions[0].Replicas), 1)
	resource := metadata.ConfigResource{Type: metadata.ResourceTopic, Name: metadata.ConsumerOffsetsTopic}
	expect.Equal(t, "cleanup.policy of the offsets topic", b.node.Image().Configs(resource)["cleanup.policy"], "compact")

	topic, err := b.h.ensureInternalTopic(t.Context(), metadata.ConsumerOffsetsTopic)
	expect.RequireNoError(t, "ensureInternalTopic of the existing offsets topic", err)
	expect.Equal(t, "name of the topic that it returns", topic.Name, metadata.ConsumerOffsetsTopic)

	topic, err = b.h.ensureInternalTopic(t.Context(), metadata.TransactionStateTopic)
	expect.RequireNoError(t, "ensureInternalTopic of the transaction state topic", err)
	expect.Equal(t, "partitions of the transaction state topic", len(topic.Partitions), 50)
}

func TestMetadata_META_10_12_13_14_topic_IDs_and_leader_epochs_depend_on_the_version(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	id := b.node.Image().Topic("t").ID
	byID := func(ids ...[16]byte) *kmsg.MetadataRequest {
		req := metadataOf()
		for _, id := range ids {
			row := kmsg.NewMetadataRequestTopic()
			row.TopicID = id
			req.Topics = append(req.Topics, row)
		}
		return req
	}

	for v := int16(0); v <= 13; v++ {
		row := ask[*kmsg.MetadataResponse](b, v, metadataOf("t")).Topics[0]
		expect.Equal(t, fmt.Sprintf("Metadata v%d has the topic ID", v), row.TopicID == [16]byte(id), v >= 10)
		wantEpoch := int32(0)
		if v < 7 {
			wantEpoch = -1
		}
		expect.Equal(t, fmt.Sprintf("Metadata v%d: leader epoch", v), row.Partitions[0].LeaderEpoch, wantEpoch)
	}

	for _, v := range []int16{12, 13} {
		rows := ask[*kmsg.MetadataResponse](b, v, byID([16]byte{5}, id)).Topics
		what := fmt.Sprintf("Metadata v%d by topic ID", v)
		expect.RequireEqual(t, what+": topics", len(rows), 2)
		expect.ErrorCode(t, what+": the unknown topic", rows[0].ErrorCode, kerr.UnknownTopicID)
		expect.Equal(t, what+": name of the unknown topic", rows[0].Topic, nil)
		expect.Equal(t, what+": ID of the unknown topic", rows[0].TopicID, [16]byte{5})
		expect.ErrorCode(t, what+": the known topic", rows[1].ErrorCode, nil)
		expect.Equal(t, what+": name of the known topic", rows[1].Topic, new("t"))
	}

	for _, v := range []int16{10, 11} {
		resp := ask[*kmsg.MetadataResponse](b, v, byID(id))
		what := fmt.Sprintf("Metadata v%d by topic ID", v)
		expect.RequireEqual(t, what+": topics", len(resp.Topics), 1)
		expect.ErrorCode(t, what, resp.Topics[0].ErrorCode, kerr.InvalidRequest)
		expect.Equal(t, what+": topic name", resp.Topics[0].Topic, new(""))
		expect.Equal(t, what+": controller", resp.ControllerID, -1)
		expect.Equal(t, what+": brokers", resp.Brokers, nil, cmpopts.EquateEmpty())
	}

	unnamed := ask[*kmsg.MetadataResponse](b, 12, byID([16]byte{})).Topics[0]
	expect.ErrorCode(t, "a topic with neither name nor ID", unnamed.ErrorCode, kerr.InvalidRequest)

	del := kmsg.NewPtrDeleteTopicsRequest()
	del.TimeoutMillis = 5000
	row := kmsg.NewDeleteTopicsRequestTopic()
	row.TopicID = id
	del.Topics = append(del.Topics, row)
	expect.ErrorCode(t, "deletion by topic ID", ask[*kmsg.DeleteTopicsResponse](b, 6, del).Topics[0].ErrorCode, nil)
	b.create(1, "t")
	recreated := ask[*kmsg.MetadataResponse](b, 12, metadataOf("t")).Topics[0]
	expect.Equal(t, "the recreated topic has the old ID", recreated.TopicID == [16]byte(id), false)
	expect.Equal(t, "partitions of the recreated topic", len(recreated.Partitions), 1)
	old := ask[*kmsg.MetadataResponse](b, 12, byID(id)).Topics[0]
	expect.ErrorCode(t, "the old topic ID", old.ErrorCode, kerr.UnknownTopicID)
}

func TestMetadata_META_17_18_authorized_operations_are_returned_on_request(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	for v := int16(8); v <= 13; v++ {
		req := metadataOf("t")
		plain := ask[*kmsg.MetadataResponse](b, v, req)
		what := fmt.Sprintf("Metadata v%d: authorized operations", v)
		expect.Equal(t, what+" of the topic, not requested", plain.Topics[0].AuthorizedOperations, operationsOmitted)
		expect.Equal(t, what+" of the cluster, not requested", plain.AuthorizedOperations, operationsOmitted)

		req.IncludeTopicAuthorizedOperations, req.IncludeClusterAuthorizedOperations = true, true
		wantCluster := operationsOmitted
		if v <= 10 {
			wantCluster = 8096
		}
		requested := ask[*kmsg.MetadataResponse](b, v, req)
		expect.Equal(t, what+" of the topic", requested.Topics[0].AuthorizedOperations, 3576)
		expect.Equal(t, what+" of the cluster", requested.AuthorizedOperations, wantCluster)
	}
}

func TestMetadata_CONN_15_CONN_16_endpoints_are_those_of_the_listener(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	resp := ask[*kmsg.MetadataResponse](b, 9, metadataOf("t"))
	expect.Equal(t, "host of the broker", resp.Brokers[0].Host, "host-of-PLAINTEXT")
	expect.Equal(t, "port of the broker", resp.Brokers[0].Port, 9001)

	other := b.dial("OTHER")
	for v, code := range map[int16]*kerr.Error{0: kerr.LeaderNotAvailable, 5: kerr.LeaderNotAvailable,
		6: kerr.ListenerNotFound, 13: kerr.ListenerNotFound} {
		resp := requestOn[*kmsg.MetadataResponse](b, other, v, metadataOf("t"))
		p := resp.Topics[0].Partitions[0]
		what := fmt.Sprintf("Metadata v%d on a listener without endpoints", v)
		expect.ErrorCode(t, what, p.ErrorCode, code)
		expect.Equal(t, what+": leader", p.Leader, -1)
		expect.Equal(t, what+": brokers", resp.Brokers, nil, cmpopts.EquateEmpty())
		if v >= 5 { // META-16
			expect.Equal(t, what+": offline replicas", p.OfflineReplicas, []int32{1})
		}
	}
}

func TestDescribeCluster_META_03_04_21_22_describes_the_brokers_and_rejects_other_endpoint_types(t *testing.T) {
	b := startAdmin(t)
	for v := int16(0); v <= 2; v++ {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations = true
		resp := ask[*kmsg.DescribeClusterResponse](b, v, req)

		what := fmt.Sprintf("DescribeCluster v%d", v)
		expect.ErrorCode(t, what, resp.ErrorCode, nil)
		expect.Equal(t, what+": error message", resp.ErrorMessage, nil)
		expect.Equal(t, what+": cluster ID", resp.ClusterID, "testtesttesttesttesttQ")
		expect.Equal(t, what+": controller", resp.ControllerID, 1)
		expect.Equal(t, what+": authorized operations", resp.ClusterAuthorizedOperations, 8096)
		expect.Equal(t, what+": brokers", resp.Brokers,
			[]kmsg.DescribeClusterResponseBroker{{NodeID: 1, Host: "host-of-PLAINTEXT", Port: 9001}})
		if v > 0 {
			expect.Equal(t, what+": endpoint type", resp.EndpointType, 1)
		}
	}

	for kind, want := range map[int8]struct {
		code *kerr.Error
		text string
	}{
		2: {kerr.MismatchedEndpointType,
			"The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER"},
		0: {kerr.UnsupportedEndpointType, "Unsupported endpoint type 0"},
		3: {kerr.UnsupportedEndpointType, "Unsupported endpoint type 3"},
	} {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.EndpointType = kind
		resp := ask[*kmsg.DescribeClusterResponse](b, 1, req)

		what := fmt.Sprintf("DescribeCluster of endpoint type %d", kind)
		expect.ErrorCode(t, what, resp.ErrorCode, want.code)
		expect.Equal(t, what+": error message", resp.ErrorMessage, &want.text)
		expect.Equal(t, what+": brokers", resp.Brokers, nil, cmpopts.EquateEmpty())
		expect.Equal(t, what+": controller", resp.ControllerID, -1)
		expect.Equal(t, what+": endpoint type", resp.EndpointType, 1)
	}
}

func describePartitions(limit int32, topics ...string) *kmsg.DescribeTopicPartitionsRequest {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.ResponsePartitionLimit = limit
	for _, name := range topics {
		topic := kmsg.NewDescribeTopicPartitionsRequestTopic()
		topic.Topic = name
		req.Topics = append(req.Topics, topic)
	}
	return req
}

func TestDescribeTopicPartitions_META_23_pages_follow_the_limit_and_the_cursor(t *testing.T) {
	b := startAdmin(t, "max.request.partition.size.limit", "3")
	b.create(2, "a")
	b.create(3, "b")
	b.create(1, "c")
	for name, c := range map[string]struct {
		limit  int32
		topics []string
		want   string
	}{
		"all, limit 2":            {2, nil, "[a0 a1] [b0 b1] [b2 c0]"},
		"named, limit 2":          {2, []string{"b", "a"}, "[a0 a1] [b0 b1] [b2]"},
		"limit 0 works as 1":      {0, []string{"a"}, "[a0] [a1]"},
		"negative too":            {-7, []string{"a"}, "[a0] [a1]"},
		"the broker's own limit":  {1000, nil, "[a0 a1 b0] [b1 b2 c0]"},
		"named twice":             {3, []string{"a", "a"}, "[a0 a1]"},
		"missing, in its place":   {3, []string{"c", "abc", "a"}, "[a0 a1 abc! c0]"},
		"invalid":                 {3, []string{"a b"}, "[a b!]"},
		"cursor at a topic's end": {2, []string{"a", "c"}, "[a0 a1] [c0]"},
	} {
		t.Run(name, func(t *testing.T) {
			req, pages := describePartitions(c.limit, c.topics...), ""
			for range 20 {
				resp := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req)
				var page []string
				for _, topic := range resp.Topics {
					expect.Equal(t, "authorized operations of "+*topic.Topic, topic.AuthorizedOperations, topicOperations)
					if topic.ErrorCode != 0 {
						page = append(page, *topic.Topic+"!")
					}
					for _, p := range topic.Partitions {
						page = append(page, fmt.Sprint(*topic.Topic, p.Partition))
						what := fmt.Sprintf("%s-%d", *topic.Topic, p.Partition)
						expect.Equal(t, "leader of "+what, p.LeaderID, 1)
						// null breaks Kafka's tools.
						expect.Equal(t, "ELR of "+what, p.EligibleLeaderReplicas, []int32{})
						expect.Equal(t, "last known ELR of "+what, p.LastKnownELR, []int32{})
					}
				}
				pages += " " + fmt.Sprint(page)
				if resp.NextCursor == nil {
					break
				}
				req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: resp.NextCursor.Topic,
					Partition: resp.NextCursor.Partition}
			}
			expect.Equal(t, "pages", pages[1:], c.want)
		})
	}
	expect.Equal(t, "the missing topic exists after it was described", b.node.Image().Topic("abc") != nil, false)
}

func TestDescribeTopicPartitions_META_23_invalid_cursors_are_rejected_and_stale_ones_accepted(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	for _, cursor := range []kmsg.DescribeTopicPartitionsRequestCursor{{Topic: "zzz"}, {Topic: "t", Partition: -1}} {
		req := describePartitions(10, "t")
		req.Cursor = &cursor
		rows := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req).Topics
		what := fmt.Sprintf("cursor at %s, partition %d", cursor.Topic, cursor.Partition)
		expect.RequireEqual(t, what+": topics", len(rows), 1)
		expect.ErrorCode(t, what, rows[0].ErrorCode, kerr.InvalidRequest)
		expect.Equal(t, what+": authorized operations", rows[0].AuthorizedOperations, operationsOmitted)
	}

	beyond := describePartitions(10, "t")
	beyond.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: "t", Partition: 77}
	rows := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, beyond).Topics
	expect.RequireEqual(t, "cursor beyond the last partition: topics", len(rows), 1)
	expect.ErrorCode(t, "cursor beyond the last partition", rows[0].ErrorCode, nil)
	expect.Equal(t, "cursor beyond the last partition: partitions", rows[0].Partitions, nil, cmpopts.EquateEmpty())

	gone := kmsg.NewPtrDescribeTopicPartitionsRequest() // all topics; the cursor's topic may be deleted
	gone.ResponsePartitionLimit = 10
	gone.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: "s", Partition: 1}
	rows = ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, gone).Topics
	expect.RequireEqual(t, "cursor at a deleted topic: topics", len(rows), 1)
	expect.Equal(t, "cursor at a deleted topic: partitions", len(rows[0].Partitions), 2)
}
