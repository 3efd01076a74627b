package handlers

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/batch/batchtest"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func createRequest(topics ...kmsg.CreateTopicsRequestTopic) *kmsg.CreateTopicsRequest {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 5000
	req.Topics = topics
	return req
}

func TestCreateTopics_META_31_CFGAPI_03_later_versions_return_the_configs_and_the_topic_ID(t *testing.T) {
	b := startAdmin(t)
	for v := int16(2); v <= 7; v++ {
		name := "t" + nodeName(int32(v))
		row := ask[*kmsg.CreateTopicsResponse](b, v, createRequest(newTopicRow(name, 2, "retention.ms", "1234567"))).Topics[0]

		what := fmt.Sprintf("CreateTopics v%d", v)
		expect.ErrorCode(t, what, row.ErrorCode, nil)
		expect.Equal(t, what+": error message", row.ErrorMessage, nil)
		expect.Equal(t, what+" has the topic ID", row.TopicID == [16]byte(b.node.Image().Topic(name).ID), v >= 7)
		_, err := b.node.Partition(name, 1)
		expect.ErrorIs(t, what+": lookup of partition 1", err, nil)
		if v < 5 {
			continue
		}

		expect.Equal(t, what+": partitions", row.NumPartitions, 2)
		expect.Equal(t, what+": replication factor", row.ReplicationFactor, 1)
		sources := map[string]int8{}
		for _, c := range row.Configs {
			sources[c.Name] = c.Source
			expect.Equal(t, what+": "+c.Name+" has a value", c.Value != nil, true)
		}
		expect.Equal(t, what+": configs", len(sources), len(config.Keys(config.Topic)))
		expect.Equal(t, what+": source of retention.ms", sources["retention.ms"], 1)
		expect.Equal(t, what+": source of segment.ms", sources["segment.ms"], 5)
		expect.Equal(t, what+": source of min.insync.replicas", sources["min.insync.replicas"], 3)
	}
}

func TestCreateTopics_META_31_rejected_topics_have_an_empty_config_list(t *testing.T) {
	b := startAdmin(t)
	for v := int16(5); v <= 7; v++ {
		for _, validate := range []bool{false, true} {
			req := createRequest(newTopicRow("bad name", 1), newTopicRow("t", 1))
			req.ValidateOnly = validate
			rows := ask[*kmsg.CreateTopicsResponse](b, v, req).Topics

			what := fmt.Sprintf("CreateTopics v%d, validate only %t", v, validate)
			expect.ErrorCode(t, what+": invalid name", rows[0].ErrorCode, kerr.InvalidTopicException)
			expect.Equal(t, what+": configs of the rejected topic", rows[0].Configs, []kmsg.CreateTopicsResponseTopicConfig{})
			expect.Equal(t, what+": partitions of the rejected topic", rows[0].NumPartitions, -1)
			expect.Equal(t, what+": replication factor of the rejected topic", rows[0].ReplicationFactor, -1)
			if rows[1].ErrorCode == 0 { // META-30: also with validateOnly
				expect.Equal(t, what+": the accepted topic has configs", len(rows[1].Configs) > 0, true)
			}
		}
	}
}

func TestAdmin_META_38_a_timeout_of_0_expires_and_changes_nothing(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")

	create := createRequest(newTopicRow("u", 1))
	create.TimeoutMillis = 0
	row := ask[*kmsg.CreateTopicsResponse](b, 7, create).Topics[0]
	expect.ErrorCode(t, "CreateTopics", row.ErrorCode, kerr.RequestTimedOut)
	expect.Equal(t, "configs of the topic", row.Configs, []kmsg.CreateTopicsResponseTopicConfig{})

	del := kmsg.NewPtrDeleteTopicsRequest()
	ref := kmsg.NewDeleteTopicsRequestTopic()
	ref.Topic = text("t")
	del.Topics, del.TopicNames, del.TimeoutMillis = append(del.Topics, ref), []string{"t"}, 0
	for _, v := range []int16{1, 6} {
		deleted := ask[*kmsg.DeleteTopicsResponse](b, v, del).Topics[0]
		expect.ErrorCode(t, fmt.Sprintf("DeleteTopics v%d", v), deleted.ErrorCode, kerr.RequestTimedOut)
	}

	grow := kmsg.NewPtrCreatePartitionsRequest()
	more := kmsg.NewCreatePartitionsRequestTopic()
	more.Topic, more.Count = "t", 5
	grow.Topics, grow.TimeoutMillis = append(grow.Topics, more), 0
	grown := ask[*kmsg.CreatePartitionsResponse](b, 3, grow).Topics[0]
	expect.ErrorCode(t, "CreatePartitions", grown.ErrorCode, kerr.RequestTimedOut)

	elect := kmsg.NewPtrElectLeadersRequest()
	of := kmsg.NewElectLeadersRequestTopic()
	of.Topic, of.Partitions = "t", []int32{0}
	elect.Topics, elect.TimeoutMillis = append(elect.Topics, of), 0
	elected := ask[*kmsg.ElectLeadersResponse](b, 2, elect)
	expect.ErrorCode(t, "ElectLeaders", elected.ErrorCode, kerr.RequestTimedOut)
	expect.ErrorCode(t, "partition of ElectLeaders", elected.Topics[0].Partitions[0].ErrorCode, kerr.RequestTimedOut)

	reassign := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	at := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	at.Topic, at.Partitions = "t", append(at.Partitions, kmsg.NewAlterPartitionAssignmentsRequestTopicPartition())
	reassign.Topics, reassign.TimeoutMillis = append(reassign.Topics, at), 0
	moved := ask[*kmsg.AlterPartitionAssignmentsResponse](b, 1, reassign)
	expect.ErrorCode(t, "AlterPartitionReassignments", moved.ErrorCode, kerr.RequestTimedOut)
	expect.ErrorCode(t, "partition of AlterPartitionReassignments", moved.Topics[0].Partitions[0].ErrorCode,
		kerr.RequestTimedOut)

	expect.Equal(t, "topics after all requests", b.node.Image().TopicNames(), []string{"t"})
	expect.Equal(t, "partitions after all requests", b.node.Image().NumPartitions(), 1)
}

func TestDeleteTopics_META_33_34_a_deleted_topic_is_unknown_in_every_version(t *testing.T) {
	b := startAdmin(t)
	for v := int16(1); v <= 6; v++ {
		b.create(1, "t")
		id := b.node.Image().Topic("t").ID
		req := kmsg.NewPtrDeleteTopicsRequest()
		req.TimeoutMillis = 5000
		req.TopicNames = []string{"t"}
		ref := kmsg.NewDeleteTopicsRequestTopic()
		ref.Topic = text("t")
		req.Topics = append(req.Topics, ref)
		row := ask[*kmsg.DeleteTopicsResponse](b, v, req).Topics[0]

		what := fmt.Sprintf("DeleteTopics v%d", v)
		expect.ErrorCode(t, what, row.ErrorCode, nil)
		expect.Equal(t, what+": error message", row.ErrorMessage, nil)
		expect.Equal(t, what+": topic name", row.Topic, new("t"))
		expect.Equal(t, what+" has the topic ID", row.TopicID == [16]byte(id), v >= 6)
		if _, err := b.node.Partition("t", 0); err == nil {
			t.Errorf("%s: lookup of the deleted partition: got no error, want one", what)
		}

		again := ask[*kmsg.DeleteTopicsResponse](b, v, req).Topics[0]
		expect.ErrorCode(t, what+", repeated", again.ErrorCode, kerr.UnknownTopicOrPartition)
		if v >= 5 {
			expect.Equal(t, what+", repeated: error message", again.ErrorMessage,
				new("This server does not host this topic-partition."))
		}
	}
}

func TestDeleteTopics_META_33_can_be_forbidden(t *testing.T) {
	b := startAdmin(t, "delete.topic.enable", "false")
	b.create(1, "t")
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis, req.TopicNames = 5000, []string{"t"}
	for v, code := range map[int16]*kerr.Error{1: kerr.InvalidRequest, 2: kerr.InvalidRequest,
		3: kerr.TopicDeletionDisabled, 5: kerr.TopicDeletionDisabled} {
		row := ask[*kmsg.DeleteTopicsResponse](b, v, req).Topics[0]
		expect.ErrorCode(t, fmt.Sprintf("DeleteTopics v%d while deletion is disabled", v), row.ErrorCode, code)
	}
	expect.Equal(t, "the topic exists", b.node.Image().Topic("t") != nil, true)
}

func TestCreatePartitions_META_35_new_partitions_are_served(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	for v := int16(0); v <= 3; v++ {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.TimeoutMillis = 5000
		for name, count := range map[string]int32{"t": int32(v) + 2, "missing": 4} {
			row := kmsg.NewCreatePartitionsRequestTopic()
			row.Topic, row.Count = name, count
			req.Topics = append(req.Topics, row)
		}

		for _, row := range ask[*kmsg.CreatePartitionsResponse](b, v, req).Topics {
			var want *kerr.Error
			if row.Topic == "missing" {
				want = kerr.UnknownTopicOrPartition
			}
			what := fmt.Sprintf("CreatePartitions v%d of topic %s", v, row.Topic)
			expect.ErrorCode(t, what, row.ErrorCode, want)
			expect.Equal(t, what+": error message", row.ErrorMessage, nil)
		}
		_, err := b.node.Partition("t", int32(v)+1)
		expect.ErrorIs(t, fmt.Sprintf("lookup of the partition that v%d has added", v), err, nil)
	}
}

// fill appends batches of one record each.
func (b *adminBroker) fill(topic string, records int) {
	b.t.Helper()
	p, err := b.node.Partition(topic, 0)
	testkit.Check(b.t, err)
	for range records {
		r := batch.NewBuilder()
		r.Append(1, []byte("k"), []byte("v"))
		if _, err := p.Append(replica.AppendRequest{Batch: batchtest.Parse(r.Build()), Acks: -1,
			Origin: storage.OriginClient}); err != nil {
			b.t.Fatal(err)
		}
	}
}

func deleteRecordsRequest(topic string, partition int32, before int64) *kmsg.DeleteRecordsRequest {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = 5000
	row := kmsg.NewDeleteRecordsRequestTopic()
	row.Topic = topic
	p := kmsg.NewDeleteRecordsRequestTopicPartition()
	p.Partition, p.Offset = partition, before
	row.Partitions = append(row.Partitions, p)
	req.Topics = append(req.Topics, row)
	return req
}

func TestDeleteRecords_DREC_01_DREC_02_DREC_03_advances_the_log_start_offset_if_it_may(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.create(1, metadata.ConsumerOffsetsTopic)
	for name, policy := range map[string]string{"compacted": "compact", "both": "compact,delete", "kept": ""} {
		req := createRequest(newTopicRow(name, 1, "cleanup.policy", policy))
		expect.ErrorCode(t, "creation of topic "+name, ask[*kmsg.CreateTopicsResponse](b, 7, req).Topics[0].ErrorCode, nil)
	}
	b.fill("t", 4)

	for _, c := range []struct {
		what   string
		topic  string
		p      int32
		before int64
		code   *kerr.Error
		low    int64
	}{
		{"before 2", "t", 0, 2, nil, 2},
		{"below the log start", "t", 0, 1, nil, 2},
		{"at the log start", "t", 0, 2, nil, 2},
		{"above the high watermark", "t", 0, 9, kerr.OffsetOutOfRange, -1},
		{"-2", "t", 0, -2, kerr.OffsetOutOfRange, -1},
		{"everything", "t", 0, -1, nil, 4},
		{"unknown partition", "t", 4, 0, kerr.UnknownTopicOrPartition, -1},
		{"unknown topic", "missing", 0, 0, kerr.UnknownTopicOrPartition, -1},
		{"internal", metadata.ConsumerOffsetsTopic, 0, 0, kerr.InvalidTopicException, -1},
		{"compacted", "compacted", 0, -1, kerr.PolicyViolation, -1},
		{"compacted and deleted", "both", 0, -1, nil, 0},
		{"no policy", "kept", 0, -1, nil, 0},
	} {
		for v := int16(0); v <= 2; v++ {
			if v > 0 && c.what == "before 2" {
				continue
			}
			row := ask[*kmsg.DeleteRecordsResponse](b, v, deleteRecordsRequest(c.topic, c.p, c.before)).Topics[0].Partitions[0]
			what := fmt.Sprintf("DeleteRecords v%d, %s", v, c.what)
			expect.ErrorCode(t, what, row.ErrorCode, c.code)
			expect.Equal(t, what+": low watermark", row.LowWatermark, c.low)
		}
	}
}

// A topic or partition that is listed more than once has one entry in the response. The last offset applies.
func TestDeleteRecords_DREC_01_a_partition_that_is_listed_twice_has_one_entry(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	b.fill("t", 4)
	for v := int16(0); v <= 2; v++ {
		req := deleteRecordsRequest("t", 0, 4)
		req.Topics = append(req.Topics, deleteRecordsRequest("missing", 0, 0).Topics[0],
			deleteRecordsRequest("t", 1, 0).Topics[0], deleteRecordsRequest("t", 0, 3).Topics[0])
		req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: "none"})
		resp := ask[*kmsg.DeleteRecordsResponse](b, v, req)

		what := fmt.Sprintf("DeleteRecords v%d", v)
		expect.RequireEqual(t, what+": topics", len(resp.Topics), 2)
		expect.RequireEqual(t, what+": first topic", resp.Topics[0].Topic, "t")
		expect.RequireEqual(t, what+": second topic", resp.Topics[1].Topic, "missing")
		expect.RequireEqual(t, what+": partitions of topic t", resp.Topics[0].Partitions,
			[]kmsg.DeleteRecordsResponseTopicPartition{{Partition: 0, LowWatermark: 3}, {Partition: 1, LowWatermark: 0}})
	}
}

func TestDescribeLogDirs_ADM_01_02_returns_the_sizes_of_the_requested_partitions(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	b.create(1, "u")
	b.fill("t", 1)
	for v := int16(1); v <= 5; v++ {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		row := kmsg.NewDescribeLogDirsRequestTopic()
		row.Topic, row.Partitions = "t", []int32{0, 1, 1, 9}
		req.Topics = []kmsg.DescribeLogDirsRequestTopic{row}
		resp := ask[*kmsg.DescribeLogDirsResponse](b, v, req)

		what := fmt.Sprintf("DescribeLogDirs v%d", v)
		expect.ErrorCode(t, what, resp.ErrorCode, nil)
		expect.RequireEqual(t, what+": directories", len(resp.Dirs), 1)
		dir := resp.Dirs[0]
		expect.Equal(t, what+": path", dir.Dir, "/data")
		expect.Equal(t, what+": the directory is cordoned", dir.IsCordoned, false)
		if v >= 4 {
			expect.Equal(t, what+": total bytes", dir.TotalBytes, 1000)
			expect.Equal(t, what+": usable bytes", dir.UsableBytes, 500)
		}
		expect.RequireEqual(t, what+": topics", len(dir.Topics), 1)
		partitions := dir.Topics[0].Partitions
		expect.RequireEqual(t, what+": partitions", len(partitions), 2)
		if partitions[0].Size == 0 {
			t.Errorf("%s: size of the partition with a record: got 0, want more", what)
		}
		expect.Equal(t, what+": size of the empty partition", partitions[1].Size, 0)

		req.Topics = []kmsg.DescribeLogDirsRequestTopic{}
		none := ask[*kmsg.DescribeLogDirsResponse](b, v, req)
		expect.RequireEqual(t, what+" of no topics: directories", len(none.Dirs), 1)
		expect.Equal(t, what+" of no topics: topics", none.Dirs[0].Topics, nil, cmpopts.EquateEmpty())

		req.Topics = nil
		all := ask[*kmsg.DescribeLogDirsResponse](b, v, req)
		expect.Equal(t, what+" of all topics: topics", len(all.Dirs[0].Topics), 2)
	}
}

func TestElectLeaders_REPL_17_needless_and_invalid_elections_are_rejected(t *testing.T) {
	b := startAdmin(t)
	b.create(2, "t")
	for v := int16(0); v <= 2; v++ {
		req := kmsg.NewPtrElectLeadersRequest()
		req.TimeoutMillis = 5000
		all := ask[*kmsg.ElectLeadersResponse](b, v, req)
		what := fmt.Sprintf("ElectLeaders v%d", v)
		expect.ErrorCode(t, what+" of all partitions", all.ErrorCode, nil)
		expect.RequireEqual(t, what+" of all partitions: topics", len(all.Topics), 1)
		expect.Equal(t, what+" of all partitions: partitions", all.Topics[0].Partitions, nil, cmpopts.EquateEmpty())

		row := kmsg.NewElectLeadersRequestTopic()
		row.Topic, row.Partitions = "t", []int32{0, 4}
		req.Topics = append(req.Topics, row)
		some := ask[*kmsg.ElectLeadersResponse](b, v, req).Topics[0].Partitions
		expect.ErrorCode(t, what+" if the preferred replica leads", some[0].ErrorCode, kerr.ElectionNotNeeded)
		expect.ErrorCode(t, what+" of an unknown partition", some[1].ErrorCode, kerr.UnknownTopicOrPartition)
		if v == 0 {
			continue
		}

		req.ElectionType = 7
		unknown := ask[*kmsg.ElectLeadersResponse](b, v, req)
		what += " of an unknown type"
		expect.ErrorCode(t, what, unknown.ErrorCode, kerr.InvalidRequest)
		partition := unknown.Topics[0].Partitions[1]
		expect.ErrorCode(t, what+": partition", partition.ErrorCode, kerr.InvalidRequest)
		expect.Equal(t, what+": error message", partition.ErrorMessage, new("Unknown election type 7"))
	}
}

func TestReassignments_ADM_04_REPL_17_a_single_broker_accepts_only_the_current_assignment(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	list := ask[*kmsg.ListPartitionReassignmentsResponse](b, 0, kmsg.NewPtrListPartitionReassignmentsRequest())
	expect.ErrorCode(t, "ListPartitionReassignments", list.ErrorCode, nil)
	expect.Equal(t, "its error message", list.ErrorMessage, nil)
	expect.Equal(t, "reassignments", list.Topics, nil, cmpopts.EquateEmpty())

	for v := int16(0); v <= 1; v++ {
		for _, c := range []struct {
			replicas []int32
			code     *kerr.Error
		}{{nil, kerr.NoReassignmentInProgress}, {[]int32{1}, nil}, {[]int32{4711}, kerr.InvalidReplicaAssignment}} {
			req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
			req.TimeoutMillis = 5000
			row := kmsg.NewAlterPartitionAssignmentsRequestTopic()
			p := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
			p.Replicas = c.replicas
			row.Topic, row.Partitions = "t", append(row.Partitions, p)
			req.Topics = append(req.Topics, row)
			resp := ask[*kmsg.AlterPartitionAssignmentsResponse](b, v, req)

			what := fmt.Sprintf("AlterPartitionReassignments v%d to the replicas %v", v, c.replicas)
			expect.ErrorCode(t, what, resp.ErrorCode, nil)
			expect.ErrorCode(t, what+": partition", resp.Topics[0].Partitions[0].ErrorCode, c.code)
			if v >= 1 {
				expect.Equal(t, what+": AllowReplicationFactorChange", resp.AllowReplicationFactorChange, true)
			}
		}
	}
}

func TestAdmin_ADM_05_SASL_13_requests_for_unknown_or_disabled_things_have_their_own_errors(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	b.fill("t", 1)

	features := kmsg.NewPtrUpdateFeaturesRequest()
	update := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	update.Feature, update.MaxVersionLevel, update.UpgradeType = "no.such.feature", 1, 1
	features.FeatureUpdates = append(features.FeatureUpdates, update)
	updated := ask[*kmsg.UpdateFeaturesResponse](b, 2, features)
	expect.ErrorCode(t, "UpdateFeatures of an unknown feature", updated.ErrorCode, kerr.InvalidUpdateVersion)

	producers := kmsg.NewPtrDescribeProducersRequest()
	for _, name := range []string{"t", "missing", "a b"} {
		row := kmsg.NewDescribeProducersRequestTopic()
		row.Topic, row.Partitions = name, []int32{0, 9}
		producers.Topics = append(producers.Topics, row)
	}
	rows := ask[*kmsg.DescribeProducersResponse](b, 0, producers).Topics
	unknown, invalid := kerr.UnknownTopicOrPartition, kerr.InvalidTopicException
	for i, codes := range [][]*kerr.Error{{nil, unknown}, {unknown, unknown}, {invalid, invalid}} {
		for n, code := range codes {
			row := rows[i].Partitions[n]
			expect.ErrorCode(t, fmt.Sprintf("DescribeProducers of %s-%d", rows[i].Topic, row.Partition), row.ErrorCode, code)
		}
	}

	for v := int16(0); v <= 1; v++ {
		resp := ask[*kmsg.SASLHandshakeResponse](b, v, kmsg.NewPtrSASLHandshakeRequest())
		expect.ErrorCode(t, fmt.Sprintf("SaslHandshake v%d without SASL", v), resp.ErrorCode, kerr.IllegalSaslState)
	}
	for v := int16(0); v <= 2; v++ {
		resp := ask[*kmsg.SASLAuthenticateResponse](b, v, kmsg.NewPtrSASLAuthenticateRequest())
		expect.ErrorCode(t, fmt.Sprintf("SaslAuthenticate v%d without SASL", v), resp.ErrorCode, kerr.IllegalSaslState)
	}

	create, del, describe := kmsg.NewPtrCreateACLsRequest(), kmsg.NewPtrDeleteACLsRequest(),
		kmsg.NewPtrDescribeACLsRequest()
	acl, filter := kmsg.NewCreateACLsRequestCreation(), kmsg.NewDeleteACLsRequestFilter()
	acl.ResourceType, acl.ResourcePatternType, acl.Operation, acl.PermissionType = 2, 3, 3, 3
	filter.ResourceType, filter.ResourcePatternType, filter.Operation, filter.PermissionType = 1, 1, 1, 1
	describe.ResourceType, describe.ResourcePatternType, describe.Operation, describe.PermissionType = 1, 1, 1, 1
	create.Creations, del.Filters = append(create.Creations, acl), append(del.Filters, filter)
	described := ask[*kmsg.DescribeACLsResponse](b, 3, describe)
	expect.ErrorCode(t, "DescribeACLs without an authorizer", described.ErrorCode, kerr.SecurityDisabled)
	created := ask[*kmsg.CreateACLsResponse](b, 3, create).Results[0]
	expect.ErrorCode(t, "CreateACLs without an authorizer", created.ErrorCode, kerr.SecurityDisabled)
	deleted := ask[*kmsg.DeleteACLsResponse](b, 3, del).Results[0]
	expect.ErrorCode(t, "DeleteACLs without an authorizer", deleted.ErrorCode, kerr.SecurityDisabled)

	move := kmsg.NewPtrAlterReplicaLogDirsRequest()
	for _, dir := range []string{"/no/such/directory", "/data"} { // the last directory of a partition applies
		d := kmsg.NewAlterReplicaLogDirsRequestDir()
		row := kmsg.NewAlterReplicaLogDirsRequestDirTopic()
		d.Dir, row.Topic, row.Partitions = dir, "t", []int32{0}
		d.Topics = append(d.Topics, row)
		move.Dirs = append(move.Dirs, d)
	}
	moved := ask[*kmsg.AlterReplicaLogDirsResponse](b, 2, move).Topics[0].Partitions
	expect.RequireEqual(t, "entries for a partition that is moved twice", len(moved), 1)
	expect.ErrorCode(t, "move to the current directory", moved[0].ErrorCode, nil)
	move.Dirs = move.Dirs[:1]
	moved = ask[*kmsg.AlterReplicaLogDirsResponse](b, 2, move).Topics[0].Partitions
	expect.ErrorCode(t, "move to an unknown directory", moved[0].ErrorCode, kerr.LogDirNotFound)
}

func TestDeleteTopics_META_33_a_dedicated_controller_can_forbid_it(t *testing.T) {
	b := startAdmin(t)
	b.create(1, "t")
	register := func(incarnation byte, forbids bool) {
		_, err := b.node.Do(t.Context(), metadata.RegisterController{Controller: metadata.ControllerInfo{ID: 9,
			Internal: "c:9093", Incarnation: metadata.IncarnationID{incarnation}, ForbidsTopicDeletion: forbids}})
		expect.RequireNoError(t, "registering the controller", err)
	}
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.TimeoutMillis, req.TopicNames = 5000, []string{"t"}

	register(1, true)
	for v, code := range map[int16]*kerr.Error{2: kerr.InvalidRequest, 5: kerr.TopicDeletionDisabled} {
		row := ask[*kmsg.DeleteTopicsResponse](b, v, req).Topics[0]
		expect.ErrorCode(t, fmt.Sprintf("DeleteTopics v%d while the controller forbids it", v), row.ErrorCode, code)
	}

	register(2, false)
	row := ask[*kmsg.DeleteTopicsResponse](b, 5, req).Topics[0]
	expect.ErrorCode(t, "DeleteTopics after the controller's restart", row.ErrorCode, nil)
}
