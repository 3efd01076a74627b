package cases

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// fixture holds the resources that the request of an authorization case may use.
type fixture struct {
	t     *diff.T
	topic kit.Topic // with a record
	// group and txn are unused names.
	group, txn string
}

// sendFunc sends one request. when is "without" or "with", depending on whether the user has the permissions.
type sendFunc func(c *diff.Conn, when string, s fixture)

// sendAt returns a function that sends a request at a version.
func sendAt[Q diff.Request[R], R kmsg.Response](v int16, request func(s fixture) Q, opts ...diff.Option) sendFunc {
	return func(c *diff.Conn, when string, s fixture) { diff.Do[R](c, when, v, request(s), opts...) }
}

// authorization sends a plain request of each API without and with the permissions that it needs. In a case's
// permissions, T, G and X stand for the fixture's topic, group and transactional id.
func authorization(l *diff.List) {
	for _, c := range authzCases() {
		l.AddSecure("RIGHT/"+c.name, "ACL-06", func(t *diff.T) {
			admin := t.Dial()
			s := fixture{t: t, topic: kit.NewTopic(t, admin, "t", 1), group: t.Name("g"), txn: t.Name("x")}
			kit.Fill(t, admin, s.topic, 0, kit.Values(t, "x"))
			names := strings.NewReplacer(" T", " "+s.topic.Name, " G", " "+s.group, " X", " "+s.txn)
			var needed []string
			for _, permission := range strings.Split(c.permissions, ", ") {
				needed = append(needed, names.Replace(permission))
			}
			kit.WithoutAndWith(t, needed, func(c2 *diff.Conn, when string) { c.send(c2, when, s) })
		})
	}
}

type authzCase struct {
	name, permissions string
	send              sendFunc
}

func authzCases() []authzCase {
	cases := append(recordAuthzCases(), topicAuthzCases()...)
	cases = append(cases, groupAuthzCases()...)
	cases = append(cases, newerGroupAuthzCases()...)
	cases = append(cases, transactionAuthzCases()...)
	return append(cases, clusterAuthzCases()...)
}

func recordAuthzCases() []authzCase {
	return []authzCase{
		{"produce", "write topic T", sendAt(13, func(s fixture) *kmsg.ProduceRequest {
			return kit.Produce(s.topic, 0, kit.Values(s.t, "x").Bytes())
		})},
		{"produce_by_name", "write topic T", sendAt(12, func(s fixture) *kmsg.ProduceRequest {
			return kit.Produce(s.topic, 0, kit.Values(s.t, "x").Bytes())
		})},
		{"fetch", "read topic T", sendAt(17, func(s fixture) *kmsg.FetchRequest { return kit.Fetch(s.topic, 0, 0) })},
		{"fetch_by_name", "read topic T", sendAt(12, func(s fixture) *kmsg.FetchRequest { return kit.Fetch(s.topic, 0, 0) })},
		{"list_offsets", "describe topic T",
			sendAt(10, func(s fixture) *kmsg.ListOffsetsRequest { return kit.ListOffsets(s.topic, 0, -1) })},
		{"offset_for_leader_epoch", "describe topic T",
			sendAt(4, func(s fixture) *kmsg.OffsetForLeaderEpochRequest { return kit.EpochEnd(s.topic, 0, 0) })},
		{"delete_records", "delete topic T",
			sendAt(2, func(s fixture) *kmsg.DeleteRecordsRequest { return kit.DeleteRecords(s.topic, 0, 1) })},
		{"describe_producers", "read topic T",
			sendAt(0, func(s fixture) *kmsg.DescribeProducersRequest { return kit.DescribeProducers(s.topic.Name, 0) })},
	}
}

func topicAuthzCases() []authzCase {
	return []authzCase{
		{"metadata", "describe topic T",
			sendAt(12, func(s fixture) *kmsg.MetadataRequest { return kit.Metadata(s.topic.Name) })},
		{"metadata_by_id", "describe topic T",
			sendAt(12, func(s fixture) *kmsg.MetadataRequest { return metadataByID(s.topic.ID) })},
		{"metadata_of_all", "describe topic T", sendAt(12, func(fixture) *kmsg.MetadataRequest {
			req := kit.Metadata()
			req.Topics = nil
			return req
		}, diff.Own("Topics"))},
		{"metadata_creates", "create topic G, describe topic G", sendAt(12, func(s fixture) *kmsg.MetadataRequest {
			req := kit.Metadata(s.group)
			req.AllowAutoTopicCreation = true
			return req
		}, diff.Ignore("a new topic may have no leader yet", "Topics"))},
		{"describe_topic_partitions", "describe topic T", sendAt(0, func(s fixture) *kmsg.DescribeTopicPartitionsRequest {
			return describePartitions(10, s.topic.Name)
		})},
		{"create_topics", "create topic G, describe_configs topic G",
			sendAt(7, func(s fixture) *kmsg.CreateTopicsRequest { return kit.CreateTopic(s.group, 1) })},
		{"create_topics_by_the_cluster", "create cluster",
			sendAt(7, func(s fixture) *kmsg.CreateTopicsRequest { return kit.CreateTopic(s.group, 1) })},
		{"create_partitions", "alter topic T",
			sendAt(3, func(s fixture) *kmsg.CreatePartitionsRequest { return growTo(s.topic.Name, 2) })},
		{"delete_topics", "delete topic T",
			sendAt(5, func(s fixture) *kmsg.DeleteTopicsRequest { return kit.DeleteTopic(s.topic.Name) })},
		{"describe_topic_configs", "describe_configs topic T", sendAt(4, func(s fixture) *kmsg.DescribeConfigsRequest {
			return describeConfig(kmsg.ConfigResourceTypeTopic, s.topic.Name, "cleanup.policy")
		})},
		{"alter_topic_configs", "alter_configs topic T", sendAt(1, func(s fixture) *kmsg.IncrementalAlterConfigsRequest {
			return alter(kmsg.ConfigResourceTypeTopic, s.topic.Name, opSet, "cleanup.policy=compact")
		})},
		{"replace_topic_configs", "alter_configs topic T", sendAt(2, func(s fixture) *kmsg.AlterConfigsRequest {
			return replaceConfigs(kmsg.ConfigResourceTypeTopic, s.topic.Name, "cleanup.policy=compact")
		})},
	}
}

func groupAuthzCases() []authzCase {
	member := func(s fixture) kit.Member { return kit.Member{Group: s.group, ID: "m", Generation: 1} }
	return []authzCase{
		{"find_coordinator", "describe group G",
			sendAt(4, func(s fixture) *kmsg.FindCoordinatorRequest { return kit.FindCoordinator(0, s.group) })},
		{"join_group", "read group G", sendAt(9, func(s fixture) *kmsg.JoinGroupRequest { return kit.Join(s.group, "") })},
		{"sync_group", "read group G", sendAt(5, func(s fixture) *kmsg.SyncGroupRequest { return kit.Sync(member(s)) })},
		{"heartbeat", "read group G", sendAt(4, func(s fixture) *kmsg.HeartbeatRequest { return kit.Beat(member(s)) })},
		{"leave_group", "read group G", sendAt(5, func(s fixture) *kmsg.LeaveGroupRequest { return kit.Leave(member(s)) })},
		{"offset_commit", "read group G, read topic T",
			sendAt(9, func(s fixture) *kmsg.OffsetCommitRequest { return kit.Commit(s.group, s.topic, 0, 1) })},
		{"offset_commit_without_the_topic", "read group G",
			sendAt(9, func(s fixture) *kmsg.OffsetCommitRequest { return kit.Commit(s.group, s.topic, 0, 1) })},
		{"offset_fetch", "describe group G, describe topic T",
			sendAt(9, func(s fixture) *kmsg.OffsetFetchRequest { return kit.Committed(s.group, s.topic, 0) })},
		{"offset_fetch_without_the_topic", "describe group G",
			sendAt(9, func(s fixture) *kmsg.OffsetFetchRequest { return kit.Committed(s.group, s.topic, 0) })},
		{"offset_delete", "delete group G, read topic T",
			sendAt(0, func(s fixture) *kmsg.OffsetDeleteRequest { return offsetDelete(s.group, s.topic.Name, 0) })},
		{"describe_groups", "describe group G",
			sendAt(6, func(s fixture) *kmsg.DescribeGroupsRequest { return kit.DescribeGroup(s.group) })},
		{"list_groups", "describe group G", sendAt(5, func(s fixture) *kmsg.ListGroupsRequest {
			s.t.Quiet(func() { diff.Do(s.t.Dial(), "commit", 9, kit.Commit(s.group, s.topic, 0, 1)) })
			return kmsg.NewPtrListGroupsRequest()
		}, diff.Own("Groups"))},
		{"delete_groups", "delete group G",
			sendAt(2, func(s fixture) *kmsg.DeleteGroupsRequest { return deleteGroups(s.group) })},
		{"alter_group_configs", "alter_configs group G", sendAt(1, func(s fixture) *kmsg.IncrementalAlterConfigsRequest {
			return alter(kmsg.ConfigResourceTypeGroupConfig, s.group, opSet, "consumer.session.timeout.ms=50000")
		})},
	}
}

func newerGroupAuthzCases() []authzCase {
	return []authzCase{
		{"consumer_group_heartbeat", "read group G, describe topic T", sendAt(1,
			func(s fixture) *kmsg.ConsumerGroupHeartbeatRequest {
				return kit.Join848(s.group, s.t.UUID("m"), s.topic.Name)
			}, diff.Ignore("the assignment may come later", "Assignment", "MemberEpoch"))},
		{"consumer_group_describe", "describe group G",
			sendAt(1, func(s fixture) *kmsg.ConsumerGroupDescribeRequest { return describe848(s.group) })},
		{"share_group_heartbeat", "read group G, describe topic T", sendAt(1,
			func(s fixture) *kmsg.ShareGroupHeartbeatRequest {
				return kit.JoinShare(s.group, s.t.UUID("m"), s.topic.Name)
			}, diff.Ignore("the assignment may come later", "Assignment", "MemberEpoch"))},
		{"share_group_describe", "describe group G",
			sendAt(1, func(s fixture) *kmsg.ShareGroupDescribeRequest { return describeShare(s.group) })},
		{"share_fetch", "read group G, read topic T", sendAt(1, func(s fixture) *kmsg.ShareFetchRequest {
			return kit.FetchShare(s.group, s.t.UUID("m"), 0, s.topic, 0)
		})},
		{"share_group_offsets", "describe group G, describe topic T",
			sendAt(1, func(s fixture) *kmsg.DescribeShareGroupOffsetsRequest { return shareOffsets(s.group, s.topic.Name) })},
		{"alter_share_group_offsets", "read group G, read topic T",
			sendAt(0, func(s fixture) *kmsg.AlterShareGroupOffsetsRequest { return alterShare(s.group, s.topic.Name, 0, 0) })},
		{"delete_share_group_offsets", "delete group G, read topic T",
			sendAt(0, func(s fixture) *kmsg.DeleteShareGroupOffsetsRequest {
				return deleteShareOffsets(s.group, s.topic.Name)
			})},
		{"streams_group_heartbeat", "read group G, describe topic T",
			sendAt(0, func(s fixture) *kmsg.StreamsGroupHeartbeatRequest {
				return kit.JoinStreams(s.group, s.t.UUID("m"), kit.Reads(s.topic.Name))
			}, diff.Ignore("tasks may come later", "ActiveTasks", "MemberEpoch", "Status"))},
		{"streams_group_describe", "describe group G", sendAt(0, func(s fixture) *kmsg.StreamsGroupDescribeRequest {
			req := kmsg.NewPtrStreamsGroupDescribeRequest()
			req.Groups = []string{s.group}
			return req
		})},
	}
}

func transactionAuthzCases() []authzCase {
	producer := kit.Producer{ID: 4711, Epoch: 0}
	return []authzCase{
		{"find_transaction_coordinator", "describe transactional_id X",
			sendAt(4, func(s fixture) *kmsg.FindCoordinatorRequest { return kit.FindCoordinator(1, s.txn) })},
		{"init_producer_id", "write transactional_id X",
			sendAt(4, func(s fixture) *kmsg.InitProducerIDRequest { return kit.Init(s.txn) })},
		{"init_idempotent_producer", "idempotent_write cluster",
			sendAt(4, func(fixture) *kmsg.InitProducerIDRequest { return kmsg.NewPtrInitProducerIDRequest() })},
		{"init_producer_of_any_topic", "write topic G*",
			sendAt(4, func(fixture) *kmsg.InitProducerIDRequest { return kmsg.NewPtrInitProducerIDRequest() })},
		{"add_partitions_to_txn", "write transactional_id X, write topic T",
			sendAt(3, func(s fixture) *kmsg.AddPartitionsToTxnRequest {
				return kit.AddPartitions(s.txn, producer, s.topic.Name, 0)
			})},
		{"add_offsets_to_txn", "write transactional_id X, read group G",
			sendAt(4, func(s fixture) *kmsg.AddOffsetsToTxnRequest { return kit.AddOffsets(s.txn, producer, s.group) })},
		{"txn_offset_commit", "write transactional_id X, read group G, read topic T",
			sendAt(4, func(s fixture) *kmsg.TxnOffsetCommitRequest {
				return kit.TxnCommit(s.txn, producer, s.group, s.topic, 1)
			})},
		{"end_txn", "write transactional_id X",
			sendAt(4, func(s fixture) *kmsg.EndTxnRequest { return kit.End(s.txn, producer, true) })},
		{"describe_transactions", "describe transactional_id X",
			sendAt(0, func(s fixture) *kmsg.DescribeTransactionsRequest { return kit.DescribeTxn(s.txn) })},
		{"list_transactions", "describe transactional_id X", sendAt(1, func(s fixture) *kmsg.ListTransactionsRequest {
			s.t.Quiet(func() { diff.Do(s.t.Dial(), "init", 4, kit.Init(s.txn)) })
			return kmsg.NewPtrListTransactionsRequest()
		}, diff.Own("TransactionStates"))},
		{"write_txn_markers", "cluster_action cluster", sendAt(1, func(s fixture) *kmsg.WriteTxnMarkersRequest {
			req := kmsg.NewPtrWriteTxnMarkersRequest()
			m := kmsg.NewWriteTxnMarkersRequestMarker()
			m.ProducerID, m.Topics = producer.ID, []kmsg.WriteTxnMarkersRequestMarkerTopic{
				{Topic: s.topic.Name, Partitions: []int32{0}}}
			req.Markers = append(req.Markers, m)
			return req
		})},
	}
}

func clusterAuthzCases() []authzCase {
	return []authzCase{
		{"describe_cluster", "describe cluster", sendAt(2, func(fixture) *kmsg.DescribeClusterRequest {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.IncludeClusterAuthorizedOperations = true
			return req
		})},
		{"describe_acls", "describe cluster", sendAt(3, func(s fixture) *kmsg.DescribeACLsRequest {
			return describeACLs(func(r *kmsg.DescribeACLsRequest) { r.ResourceName = &s.txn })
		})},
		{"create_acls", "alter cluster", sendAt(3, func(s fixture) *kmsg.CreateACLsRequest {
			return aclsFor("User:nobody", "read topic "+s.txn)
		})},
		{"delete_acls", "alter cluster", sendAt(3, func(s fixture) *kmsg.DeleteACLsRequest {
			req := kmsg.NewPtrDeleteACLsRequest()
			f := kmsg.NewDeleteACLsRequestFilter()
			f.ResourceType, f.ResourceName, f.ResourcePatternType, f.Operation, f.PermissionType = 2, &s.txn, 3, 1, 1
			req.Filters = append(req.Filters, f)
			return req
		})},
		{"describe_broker_configs", "describe_configs cluster", sendAt(4, func(fixture) *kmsg.DescribeConfigsRequest {
			return describeConfig(kmsg.ConfigResourceTypeBroker, "1", "num.partitions")
		})},
		{"alter_broker_configs", "alter_configs cluster", sendAt(1, func(fixture) *kmsg.IncrementalAlterConfigsRequest {
			req := alter(kmsg.ConfigResourceTypeBroker, "1", opSet, "log.cleaner.threads=1")
			req.ValidateOnly = true
			return req
		})},
		{"list_config_resources", "describe_configs cluster",
			sendAt(1, func(fixture) *kmsg.ListConfigResourcesRequest { return listResources(2) }, diff.Own("ConfigResources"))},
		{"describe_log_dirs", "describe cluster", sendAt(4, func(s fixture) *kmsg.DescribeLogDirsRequest {
			req := kmsg.NewPtrDescribeLogDirsRequest()
			req.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: s.topic.Name, Partitions: []int32{0}}}
			return req
		})},
		{"alter_replica_log_dirs", "alter cluster",
			sendAt(2, func(s fixture) *kmsg.AlterReplicaLogDirsRequest { return moveTo("/no/such", s.topic.Name, 0) })},
		{"elect_leaders", "alter cluster",
			sendAt(2, func(s fixture) *kmsg.ElectLeadersRequest { return kit.Elect(0, s.topic.Name, 0) })},
		{"alter_partition_reassignments", "alter cluster",
			sendAt(0, func(s fixture) *kmsg.AlterPartitionAssignmentsRequest { return reassign(s.topic.Name) })},
		{"list_partition_reassignments", "describe cluster",
			sendAt(0, func(s fixture) *kmsg.ListPartitionReassignmentsRequest { return listReassignments(s.topic.Name) })},
		{"describe_client_quotas", "describe_configs cluster", sendAt(1, func(s fixture) *kmsg.DescribeClientQuotasRequest {
			return describeQuotas(false, "user", s.txn)
		})},
		{"alter_client_quotas", "alter_configs cluster", sendAt(1, func(s fixture) *kmsg.AlterClientQuotasRequest {
			req := quota("producer_byte_rate", 1e9, false, "user", s.txn)
			req.ValidateOnly = true
			return req
		})},
		{"describe_user_scram_credentials", "describe cluster",
			sendAt(0, func(s fixture) *kmsg.DescribeUserSCRAMCredentialsRequest {
				req := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
				req.Users = []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: s.txn}}
				return req
			})},
		{"alter_user_scram_credentials", "alter cluster", sendAt(0, func(s fixture) *kmsg.AlterUserSCRAMCredentialsRequest {
			req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
			req.Deletions = []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: s.txn, Mechanism: 1}}
			return req
		})},
		{"describe_quorum", "describe cluster", sendAt(2, func(fixture) *kmsg.DescribeQuorumRequest {
			req := kmsg.NewPtrDescribeQuorumRequest()
			req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata",
				Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
			return req
		}, diff.Ignore("ids and offsets are the deployment's", "Topics", "Nodes"))},
		{"update_features", "alter cluster", sendAt(1, func(fixture) *kmsg.UpdateFeaturesRequest {
			req := updateFeature("no.such.feature", 1)
			req.ValidateOnly = true
			return req
		})},
		{"unregister_broker", "alter cluster", sendAt(0, func(fixture) *kmsg.UnregisterBrokerRequest {
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.BrokerID = 4711
			return req
		})},
		{"add_raft_voter", "alter cluster", sendAt(0, func(s fixture) *kmsg.AddRaftVoterRequest {
			req := kmsg.NewPtrAddRaftVoterRequest()
			req.VoterID, req.VoterDirectoryID = 4711, s.t.RawUUID("d")
			req.Listeners = []kmsg.AddRaftVoterRequestListener{{Name: "CONTROLLER", Host: "localhost", Port: 1}}
			return req
		})},
		{"remove_raft_voter", "alter cluster", sendAt(0, func(s fixture) *kmsg.RemoveRaftVoterRequest {
			req := kmsg.NewPtrRemoveRaftVoterRequest()
			req.VoterID, req.VoterDirectoryID = 4711, s.t.RawUUID("d")
			return req
		})},
		{"unregister_controller", "alter cluster", sendAt(0, func(fixture) *kmsg.UnregisterControllerRequest {
			req := kmsg.NewPtrUnregisterControllerRequest()
			req.ControllerID = 4711
			return req
		})},
	}
}
