package handlers

import (
	"fmt"
	"slices"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/config"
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

func TestMetadata_META_19_ACL_06_what_stays_hidden(t *testing.T) {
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
	wantRows(t, "by name", metadataRows(ask[*kmsg.MetadataResponse](b, 12, named)),
		"bad!name: 17, 0 partitions, id false, operations 256", "mine: 0, 2 partitions, id true, operations 264",
		"none2: 29, 0 partitions, id false, operations -2147483648", "none: 3, 0 partitions, id false, operations 256",
		"other: 29, 0 partitions, id false, operations -2147483648")

	all := kmsg.NewPtrMetadataRequest()
	wantRows(t, "all", metadataRows(ask[*kmsg.MetadataResponse](b, 12, all)),
		"mine: 0, 2 partitions, id true, operations -2147483648")
	wantRows(t, "all of v0", metadataRows(ask[*kmsg.MetadataResponse](b, 0, metadataOf())),
		"mine: 0, 2 partitions, id false, operations -2147483648")

	byID := kmsg.NewPtrMetadataRequest()
	for _, id := range []metadata.TopicID{ids["mine"], ids["other"], {1}} {
		row := kmsg.NewMetadataRequestTopic()
		row.TopicID = id
		byID.Topics = append(byID.Topics, row)
	}
	wantRows(t, "by id", metadataRows(ask[*kmsg.MetadataResponse](b, 12, byID)),
		"mine: 0, 2 partitions, id true, operations -2147483648", "null: 100, 0 partitions, id true, operations -2147483648",
		"null: 29, 0 partitions, id true, operations -2147483648")
}

func TestMetadata_META_06_ACL_08_creation_on_first_use_needs_a_right(t *testing.T) {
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
	wantRows(t, "one of three", use("mine", "other", "bad!name"), "bad!name: 29, 0 partitions"+notChecked,
		"mine: 0, 1 partitions"+notChecked, "other: 29, 0 partitions"+notChecked)
	if b.node.Image().Topic("other") != nil {
		t.Error("a topic was created without a right")
	}
	req := metadataOf("__consumer_offsets")
	req.AllowAutoTopicCreation = true
	if row := ask[*kmsg.MetadataResponse](b, 9, req).Topics[0]; row.ErrorCode != topicDenied || !row.IsInternal {
		t.Errorf("an internal topic: %+v", row)
	}
	may.set("create cluster", "describe topic other")
	wantRows(t, "by the right on the cluster", use("other", "hidden"), "hidden: 29, 0 partitions"+notChecked,
		"other: 0, 1 partitions"+notChecked)

	// No permission is needed for topics that the broker creates for itself.
	may.set()
	if err := b.h.SeedTopic(t.Context(), config.SeedTopic{Name: "seeded", Partitions: 2}); err != nil ||
		b.node.Image().Topic("seeded") == nil {
		t.Error("a topic that the broker starts with:", err)
	}
	if _, err := b.h.ensureInternalTopic(t.Context(), "__consumer_offsets"); err != nil {
		t.Error("a coordinator's topic:", err)
	}
}

func TestMetadata_META_17_21_ACL_06_authorized_operations_of_the_cluster(t *testing.T) {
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
	if got := operations(); got != [2]int32{} {
		t.Errorf("who may not describe the cluster is told %d, want 0", got)
	}
	may.set("alter cluster", "create cluster")
	if got := operations(); got != [2]int32{416, 416} {
		t.Errorf("operations %d, want 416: create, alter, describe", got)
	}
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
	wantRows(t, "all that are named", describe(10, "", named...), append([]string{"a: 0, 2 partitions, operations 256",
		"e: 0, 2 partitions, operations 256", "none: 3, 0 partitions, operations 256"}, rejected...)...)
	wantRows(t, "a page that ends within a topic", describe(1, "", named...),
		append([]string{"a: 0, 1 partitions, operations 256"}, append(rejected, "next: a-1")...)...)
	wantRows(t, "a page that ends with a topic", describe(2, "", named...),
		append([]string{"a: 0, 2 partitions, operations 256"}, append(rejected, "next: e-0")...)...)
	wantRows(t, "from a refused topic on", describe(2, "c", named...),
		append([]string{"e: 0, 2 partitions, operations 256"}, append(rejected, "next: none-0")...)...)
	wantRows(t, "all topics", describe(10, ""), "a: 0, 2 partitions, operations 256", "e: 0, 2 partitions, operations 256")
	wantRows(t, "the first page of all", describe(2, ""), "a: 0, 2 partitions, operations 256", "next: e-0")
}

func TestCreateTopics_ACL_08_META_31(t *testing.T) {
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
				t.Errorf("%s: the settings are null, which breaks the Java client", row.Topic)
			}
			rows = append(rows, fmt.Sprintf("%s: %d %s, %d partitions, %v settings, %d", row.Topic, row.ErrorCode,
				shownText(row.ErrorMessage), row.NumPartitions, len(row.Configs) > 0, row.ConfigErrorCode))
		}
		slices.Sort(rows)
		return rows
	}
	const refused = ": 29 Authorization failed., -1 partitions, false settings, 0"
	const wrong = ", -1 partitions, false settings, 0"
	wantRows(t, "beside others",
		create(7, 5000, "new1", "old", "other", "", "new-twice", "twice", "twice", "__cluster_metadata"), refused,
		"__cluster_metadata: 42 Creation of internal topic __cluster_metadata is prohibited."+wrong,
		"new-twice: 0 null, -1 partitions, false settings, 29", "new1: 0 null, -1 partitions, false settings, 29",
		"old"+refused, "other"+refused, "twice: 42 Duplicate topic name."+wrong)
	if img := b.node.Image(); img.Topic("new1") == nil || img.Topic("other") != nil {
		t.Error("not exactly the topic that the client may create was created")
	}
	wantRows(t, "an older version", create(4, 5000, "new2"), "new2: 0 null, -1 partitions, false settings, 0")
	wantRows(t, "no time, and nothing to do", create(7, 0, "other"), "other"+refused)
	wantRows(t, "no time", create(7, 0, "other", "new3"), "new3: 7 null, -1 partitions, false settings, 0",
		"other: 7 null, -1 partitions, false settings, 0")
	may.set("create cluster", "describe_configs topic other")
	wantRows(t, "by the right on the cluster", create(7, 5000, "other", "another"),
		"another: 0 null, -1 partitions, false settings, 29", "other: 0 null, 2 partitions, true settings, 0")
}

func TestDeleteTopics_ACL_08_META_33(t *testing.T) {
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
	const refused, missing = ": 29 Topic authorization failed.", ": 3 This server does not host this topic-partition."
	wantRows(t, "no time", remove(6, 0, all[1:2], "hidden"), "hidden, id false: 7 null", "null, id true: 7 null")
	wantRows(t, "v6", remove(6, 5000, all, "mine", "seen", "hidden", "none", "secret", "hidden-twice", "hidden-twice"),
		"hidden, id false"+refused, "hidden-twice, id false: 42 Duplicate topic name.", "mine, id true: 0 null",
		"mine-id, id true: 0 null", "none, id false"+missing, "null, id true: 100 This server does not host this topic ID.",
		"null, id true"+refused, "secret, id false"+refused, "seen, id false"+refused, "seen-id, id true"+refused)
	img := b.node.Image()
	if !slices.Equal(img.TopicNames(), []string{"hidden", "hidden-id", "seen", "seen-id"}) {
		t.Errorf("the topics left are %q", img.TopicNames())
	}
	wantRows(t, "v1", remove(1, 5000, nil, "hidden", "none"), "hidden, id false: 29 null", "none, id false: 3 null")
	may.set("delete cluster")
	wantRows(t, "by the right on the cluster", remove(5, 5000, nil, "hidden", "none"), "hidden, id false: 0 null",
		"none, id false"+missing)
}

func TestCreatePartitions_ACL_06_META_35(t *testing.T) {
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
	wantRows(t, "beside others", grow(5000, "other", "mine", "none", "twice", "twice"), "mine: 0 null",
		"twice: 42 Duplicate topic name.", "other: 29 null", "none: 29 null")
	if n := len(b.node.Image().Topic("other").Partitions); n != 1 {
		t.Errorf("the other topic has %d partitions", n)
	}
	wantRows(t, "no time, and nothing to do", grow(0, "other"), "other: 29 null")
	wantRows(t, "no time", grow(0, "other", "mine"), "other: 7 null", "mine: 7 null")
}

func TestDeleteRecords_ACL_06(t *testing.T) {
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
	wantRows(t, "rows", rows, "other: 29 at -1", "mine: 0 at 2", "none: 29 at -1", "__consumer_offsets: 29 at -1")
	if p, err := b.node.Partition("other", 0); err != nil {
		t.Error(err)
	} else if start, _, _ := p.Offsets(); start != 0 {
		t.Errorf("the other log begins at %d", start)
	}
}

func TestDescribeProducers_ACL_06_ADM_08(t *testing.T) {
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
	if !slices.Equal(codes, []int16{0, topicDenied, topicDenied, kerr.InvalidTopicException.Code}) {
		t.Errorf("errors %v", codes)
	}
	wantText(t, "the refusal", resp.Topics[1].Partitions[0].ErrorMessage, "Topic authorization failed.")
}
