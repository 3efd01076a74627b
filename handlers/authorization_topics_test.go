package handlers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shownText formats a nullable string.
func shownText(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}

// metadataRows formats each topic of a response, sorted: name, error, number of partitions, whether there is an ID, and
// the authorized operations.
func metadataRows(resp *kmsg.MetadataResponse) (rows []string) {
	for _, t := range resp.Topics {
		rows = append(rows, fmt.Sprintf("%s: %d, %d partitions, id %v, operations %d", shownText(t.Topic), t.ErrorCode,
			len(t.Partitions), t.TopicID != [16]byte{}, t.AuthorizedOperations))
	}
	slices.Sort(rows)
	return rows
}

func TestMetadata_META_19_ACL_06_unauthorized_topics_stay_hidden(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(2, "mine", "other")
	ids := map[string]metadata.TopicID{}
	for _, topic := range ask[*kmsg.MetadataResponse](b, 12, metadataOf("mine", "other")).Topics {
		ids[*topic.Topic] = topic.TopicID
	}
	may := allow("read topic mine", "describe topic none", "describe topic bad!name")
	b.h.Authorizer = may

	named := metadataOf("mine", "other", "none", "none2", "bad!name")
	named.IncludeTopicAuthorizedOperations = true
	expect.Equal(t, "topics requested by name", metadataRows(ask[*kmsg.MetadataResponse](b, 12, named)), []string{
		"bad!name: 17, 0 partitions, id false, operations 256",
		"mine: 0, 2 partitions, id true, operations 264",
		"none2: 29, 0 partitions, id false, operations -2147483648",
		"none: 3, 0 partitions, id false, operations 256",
		"other: 29, 0 partitions, id false, operations -2147483648",
	})

	all := kmsg.NewPtrMetadataRequest()
	expect.Equal(t, "all topics", metadataRows(ask[*kmsg.MetadataResponse](b, 12, all)),
		[]string{"mine: 0, 2 partitions, id true, operations -2147483648"})
	expect.Equal(t, "all topics in v0", metadataRows(ask[*kmsg.MetadataResponse](b, 0, metadataOf())),
		[]string{"mine: 0, 2 partitions, id false, operations -2147483648"})

	byID := kmsg.NewPtrMetadataRequest()
	for _, id := range []metadata.TopicID{ids["mine"], ids["other"], {1}} {
		row := kmsg.NewMetadataRequestTopic()
		row.TopicID = id
		byID.Topics = append(byID.Topics, row)
	}
	expect.Equal(t, "topics requested by ID", metadataRows(ask[*kmsg.MetadataResponse](b, 12, byID)), []string{
		"mine: 0, 2 partitions, id true, operations -2147483648",
		"null: 100, 0 partitions, id true, operations -2147483648",
		"null: 29, 0 partitions, id true, operations -2147483648",
	})
}

func TestMetadata_META_06_ACL_08_auto_creation_needs_a_permission(t *testing.T) {
	t.Parallel()
	b := startAdmin(t, "auto.create.topics.enable", "true", "offsets.topic.num.partitions", "3",
		"offsets.topic.replication.factor", "1")
	may := allow("create topic mine", "describe topic *")
	b.h.Authorizer = may
	use := func(names ...string) []string {
		req := metadataOf(names...)
		req.AllowAutoTopicCreation = true
		return metadataRows(ask[*kmsg.MetadataResponse](b, 9, req))
	}
	const notChecked = ", id false, operations -2147483648"

	expect.Equal(t, "topics of which one may be created", use("mine", "other", "bad!name"), []string{
		"bad!name: 29, 0 partitions" + notChecked,
		"mine: 0, 1 partitions" + notChecked,
		"other: 29, 0 partitions" + notChecked,
	})
	expect.Equal(t, "the unauthorized topic exists", b.node.Image().Topic("other") != nil, false)

	req := metadataOf("__consumer_offsets")
	req.AllowAutoTopicCreation = true
	internal := ask[*kmsg.MetadataResponse](b, 9, req).Topics[0]
	expect.ErrorCode(t, "auto-creation of an internal topic", internal.ErrorCode, kerr.TopicAuthorizationFailed)
	expect.Equal(t, "IsInternal", internal.IsInternal, true)

	may.set("create cluster", "describe topic other")
	expect.Equal(t, "topics with the permission on the cluster", use("other", "hidden"),
		[]string{"hidden: 29, 0 partitions" + notChecked, "other: 0, 1 partitions" + notChecked})

	// No permission is needed for topics that the broker creates for itself.
	may.set()
	expect.ErrorIs(t, "SeedTopic", b.h.SeedTopic(t.Context(), config.SeedTopic{Name: "seeded", Partitions: 2}), nil)
	expect.Equal(t, "the seed topic exists", b.node.Image().Topic("seeded") != nil, true)
	_, err := b.h.ensureInternalTopic(t.Context(), "__consumer_offsets")
	expect.ErrorIs(t, "creation of a coordinator's topic", err, nil)
}

func TestMetadata_META_17_21_ACL_06_authorized_operations_of_the_cluster_follow_the_ACLs(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	may := allow("create cluster")
	b.h.Authorizer = may
	operations := func() [2]int32 {
		req := metadataOf()
		req.IncludeClusterAuthorizedOperations = true
		describe := kmsg.NewPtrDescribeClusterRequest()
		describe.IncludeClusterAuthorizedOperations = true
		return [2]int32{ask[*kmsg.MetadataResponse](b, 10, req).AuthorizedOperations,
			ask[*kmsg.DescribeClusterResponse](b, 2, describe).ClusterAuthorizedOperations}
	}

	const what = "authorized operations in Metadata and DescribeCluster"
	expect.Equal(t, what+" without Describe", operations(), [2]int32{0, 0})
	may.set("alter cluster", "create cluster")
	expect.Equal(t, what+" with Create, Alter and Describe", operations(), [2]int32{416, 416})
}

func TestDescribeTopicPartitions_META_23_ACL_06_unauthorized_topics_are_on_every_page(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(2, "a", "c", "e")
	b.h.Authorizer = allow("describe topic a", "describe topic e", "describe topic none")
	describe := func(limit int32, cursor string, names ...string) (rows []string) {
		req := describePartitions(limit, names...)
		if cursor != "" {
			c := kmsg.NewDescribeTopicPartitionsRequestCursor()
			c.Topic = cursor
			req.Cursor = &c
		}
		resp := ask[*kmsg.DescribeTopicPartitionsResponse](b, 0, req)
		for _, row := range resp.Topics {
			rows = append(rows, fmt.Sprintf("%s: %d, %d partitions, operations %d", *row.Topic, row.ErrorCode,
				len(row.Partitions), row.AuthorizedOperations))
		}
		if resp.NextCursor != nil {
			rows = append(rows, fmt.Sprintf("next: %s-%d", resp.NextCursor.Topic, resp.NextCursor.Partition))
		}
		return rows
	}
	rejected := []string{"c: 29, 0 partitions, operations -2147483648", "zz: 29, 0 partitions, operations -2147483648"}
	named := []string{"a", "c", "e", "none", "zz"}

	expect.Equal(t, "all requested topics", describe(10, "", named...), slices.Concat([]string{
		"a: 0, 2 partitions, operations 256", "e: 0, 2 partitions, operations 256", "none: 3, 0 partitions, operations 256",
	}, rejected))
	expect.Equal(t, "a page that ends within a topic", describe(1, "", named...),
		slices.Concat([]string{"a: 0, 1 partitions, operations 256"}, rejected, []string{"next: a-1"}))
	expect.Equal(t, "a page that ends with a topic", describe(2, "", named...),
		slices.Concat([]string{"a: 0, 2 partitions, operations 256"}, rejected, []string{"next: e-0"}))
	expect.Equal(t, "a page that starts at a denied topic", describe(2, "c", named...),
		slices.Concat([]string{"e: 0, 2 partitions, operations 256"}, rejected, []string{"next: none-0"}))
	expect.Equal(t, "all topics", describe(10, ""),
		[]string{"a: 0, 2 partitions, operations 256", "e: 0, 2 partitions, operations 256"})
	expect.Equal(t, "the first page of all topics", describe(2, ""),
		[]string{"a: 0, 2 partitions, operations 256", "next: e-0"})
}

func TestCreateTopics_ACL_08_META_31_needs_a_permission_on_the_topic_or_the_cluster(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "old")
	may := allow("create topic new*")
	b.h.Authorizer = may
	create := func(version int16, timeoutMillis int32, names ...string) (rows []string) {
		req := createRequest()
		req.TimeoutMillis = timeoutMillis
		for _, name := range names {
			req.Topics = append(req.Topics, newTopicRow(name, 2))
		}
		for _, row := range ask[*kmsg.CreateTopicsResponse](b, version, req).Topics {
			if row.Configs == nil && version >= 5 {
				t.Errorf("configs of topic %q in v%d: got null, which breaks the Java client; want a list", row.Topic, version)
			}
			rows = append(rows, fmt.Sprintf("%s: %d %s, %d partitions, %v settings, %d", row.Topic, row.ErrorCode,
				shownText(row.ErrorMessage), row.NumPartitions, len(row.Configs) > 0, row.ConfigErrorCode))
		}
		slices.Sort(rows)
		return rows
	}
	const denied = ": 29 Authorization failed., -1 partitions, false settings, 0"
	const wrong = ", -1 partitions, false settings, 0"

	expect.Equal(t, "allowed, denied and invalid topics",
		create(7, 5000, "new1", "old", "other", "", "new-twice", "twice", "twice", "__cluster_metadata"), []string{
			denied,
			"__cluster_metadata: 42 Creation of internal topic __cluster_metadata is prohibited." + wrong,
			"new-twice: 0 null, -1 partitions, false settings, 29",
			"new1: 0 null, -1 partitions, false settings, 29",
			"old" + denied,
			"other" + denied,
			"twice: 42 Duplicate topic name." + wrong,
		})
	expect.Equal(t, "the allowed topic exists", b.node.Image().Topic("new1") != nil, true)
	expect.Equal(t, "the denied topic exists", b.node.Image().Topic("other") != nil, false)

	expect.Equal(t, "an allowed topic in v4", create(4, 5000, "new2"),
		[]string{"new2: 0 null, -1 partitions, false settings, 0"})
	expect.Equal(t, "a denied topic with a timeout of 0", create(7, 0, "other"), []string{"other" + denied})
	expect.Equal(t, "a denied and an allowed topic with a timeout of 0", create(7, 0, "other", "new3"), []string{
		"new3: 7 null, -1 partitions, false settings, 0",
		"other: 7 null, -1 partitions, false settings, 0",
	})

	may.set("create cluster", "describe_configs topic other")
	expect.Equal(t, "topics with the permission on the cluster", create(7, 5000, "other", "another"), []string{
		"another: 0 null, -1 partitions, false settings, 29",
		"other: 0 null, 2 partitions, true settings, 0",
	})
}

func TestDeleteTopics_ACL_08_META_33_needs_a_permission_on_the_topic_or_the_cluster(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "mine", "seen", "hidden", "seen-id", "hidden-id", "mine-id")
	id := func(name string) metadata.TopicID { return b.node.Image().Topic(name).ID }
	may := allow("delete topic mine*", "describe topic seen*", "describe topic none*")
	b.h.Authorizer = may
	remove := func(version int16, timeoutMillis int32, ids []metadata.TopicID, names ...string) (rows []string) {
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TimeoutMillis, req.TopicNames = timeoutMillis, names
		for _, name := range names {
			row := kmsg.NewDeleteTopicsRequestTopic()
			row.Topic = &name
			req.Topics = append(req.Topics, row)
		}
		for _, id := range ids {
			row := kmsg.NewDeleteTopicsRequestTopic()
			row.TopicID = id
			req.Topics = append(req.Topics, row)
		}
		for _, row := range ask[*kmsg.DeleteTopicsResponse](b, version, req).Topics {
			rows = append(rows, fmt.Sprintf("%s, id %v: %d %s", shownText(row.Topic), row.TopicID != [16]byte{}, row.ErrorCode,
				shownText(row.ErrorMessage)))
		}
		slices.Sort(rows)
		return rows
	}
	all := []metadata.TopicID{id("mine-id"), id("seen-id"), id("hidden-id"), {1}}
	const denied, missing = ": 29 Topic authorization failed.", ": 3 This server does not host this topic-partition."

	expect.Equal(t, "denied topics with a timeout of 0", remove(6, 0, all[1:2], "hidden"),
		[]string{"hidden, id false: 7 null", "null, id true: 7 null"})
	expect.Equal(t, "topics in v6",
		remove(6, 5000, all, "mine", "seen", "hidden", "none", "secret", "hidden-twice", "hidden-twice"), []string{
			"hidden, id false" + denied,
			"hidden-twice, id false: 42 Duplicate topic name.",
			"mine, id true: 0 null",
			"mine-id, id true: 0 null",
			"none, id false" + missing,
			"null, id true: 100 This server does not host this topic ID.",
			"null, id true" + denied,
			"secret, id false" + denied,
			"seen, id false" + denied,
			"seen-id, id true" + denied,
		})
	expect.Equal(t, "remaining topics", b.node.Image().TopicNames(), []string{"hidden", "hidden-id", "seen", "seen-id"})

	expect.Equal(t, "topics in v1", remove(1, 5000, nil, "hidden", "none"),
		[]string{"hidden, id false: 29 null", "none, id false: 3 null"})
	may.set("delete cluster")
	expect.Equal(t, "topics with the permission on the cluster", remove(5, 5000, nil, "hidden", "none"),
		[]string{"hidden, id false: 0 null", "none, id false" + missing})
}

func TestCreatePartitions_ACL_06_META_35_needs_a_permission_on_the_topic(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "mine", "other")
	b.h.Authorizer = allow("alter topic mine")
	grow := func(timeoutMillis int32, names ...string) (rows []string) {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.TimeoutMillis = timeoutMillis
		for _, name := range names {
			row := kmsg.NewCreatePartitionsRequestTopic()
			row.Topic, row.Count = name, 2
			req.Topics = append(req.Topics, row)
		}
		for _, row := range ask[*kmsg.CreatePartitionsResponse](b, 3, req).Topics {
			rows = append(rows, fmt.Sprintf("%s: %d %s", row.Topic, row.ErrorCode, shownText(row.ErrorMessage)))
		}
		return rows
	}

	expect.Equal(t, "allowed, denied and duplicate topics", grow(5000, "other", "mine", "none", "twice", "twice"),
		[]string{
			"mine: 0 null",
			"twice: 42 Duplicate topic name.",
			"other: 29 null",
			"none: 29 null",
		})
	expect.Equal(t, "partitions of the denied topic", len(b.node.Image().Topic("other").Partitions), 1)
	expect.Equal(t, "a denied topic with a timeout of 0", grow(0, "other"), []string{"other: 29 null"})
	expect.Equal(t, "a denied and an allowed topic with a timeout of 0", grow(0, "other", "mine"),
		[]string{"other: 7 null", "mine: 7 null"})
}

func TestDeleteRecords_ACL_06_needs_a_permission_on_the_topic(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "mine", "other")
	b.fill("mine", 3)
	b.fill("other", 3)
	b.h.Authorizer = allow("delete topic mine")
	req := deleteRecordsRequest("other", 0, 2)
	for _, name := range []string{"mine", "none", "__consumer_offsets"} {
		req.Topics = append(req.Topics, deleteRecordsRequest(name, 0, 2).Topics...)
	}

	var rows []string
	for _, topic := range ask[*kmsg.DeleteRecordsResponse](b, 2, req).Topics {
		row := topic.Partitions[0]
		rows = append(rows, fmt.Sprintf("%s: %d at %d", topic.Topic, row.ErrorCode, row.LowWatermark))
	}
	expect.Equal(t, "error codes and low watermarks", rows, []string{
		"other: 29 at -1",
		"mine: 0 at 2",
		"none: 29 at -1",
		"__consumer_offsets: 29 at -1",
	})
	expect.Equal(t, "log start offset of the denied topic", logStart(t, b.node, "other", 0), 0)
}

func TestDescribeProducers_ACL_06_ADM_08_needs_a_permission_on_the_topic(t *testing.T) {
	t.Parallel()
	b := startAdmin(t)
	b.create(1, "mine", "other")
	b.h.Authorizer = allow("read topic mine")
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, name := range []string{"mine", "other", "none", "bad!name"} {
		row := kmsg.NewDescribeProducersRequestTopic()
		row.Topic, row.Partitions = name, []int32{0}
		req.Topics = append(req.Topics, row)
	}

	var codes []int16
	resp := ask[*kmsg.DescribeProducersResponse](b, 0, req)
	for _, topic := range resp.Topics {
		codes = append(codes, topic.Partitions[0].ErrorCode)
	}
	expect.Equal(t, "error codes", codes, []int16{0, topicDenied, topicDenied, kerr.InvalidTopicException.Code})
	expect.Equal(t, "error message of the denied topic", resp.Topics[1].Partitions[0].ErrorMessage,
		new("Topic authorization failed."))
}
