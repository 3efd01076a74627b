package clusterlink

import (
	"cmp"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/mapkeys"
	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// This file has the responses of a fakeSource.

func (s *fakeSource) partition(topic string, n, epoch int32) (*fakePartition, int16) {
	switch t := s.topics[topic]; {
	case t == nil || int(n) >= len(t.partitions):
		return nil, kerr.UnknownTopicOrPartition.Code
	case t.hidden:
		return nil, kerr.TopicAuthorizationFailed.Code
	case epoch >= 0 && epoch != t.partitions[n].epoch:
		return nil, kerr.FencedLeaderEpoch.Code
	default:
		return t.partitions[n], 0
	}
}

func (s *fakeSource) metadata(r *kmsg.MetadataRequest) kmsg.Response {
	resp := &kmsg.MetadataResponse{ClusterID: new(s.clusterID)}
	for id, address := range s.brokers {
		host, _, _ := net.SplitHostPort(address)
		resp.Brokers = append(resp.Brokers, kmsg.MetadataResponseBroker{NodeID: int32(id), Host: host, Port: 9092})
	}
	var names []string
	for _, t := range r.Topics {
		names = append(names, *t.Topic)
		if s.topics[*t.Topic] == nil && r.AllowAutoTopicCreation && s.autoCreate {
			s.createLocked(*t.Topic, 1)
		}
	}
	if r.Topics == nil {
		names = slices.DeleteFunc(mapkeys.Sorted(s.topics), func(name string) bool { return s.topics[name].hidden })
	}
	for _, name := range names {
		row := kmsg.MetadataResponseTopic{Topic: &name}
		if _, row.ErrorCode = s.partition(name, 0, -1); row.ErrorCode == 0 {
			if !s.noTopicIDs {
				row.TopicID = s.topics[name].id
			}
			for n, p := range s.topics[name].partitions {
				row.Partitions = append(row.Partitions, kmsg.MetadataResponseTopicPartition{Partition: int32(n),
					Leader: int32(n % len(s.brokers)), LeaderEpoch: p.epoch})
			}
		}
		resp.Topics = append(resp.Topics, row)
	}
	return resp
}

func (s *fakeSource) listOffsets(r *kmsg.ListOffsetsRequest) kmsg.Response {
	resp := &kmsg.ListOffsetsResponse{}
	for _, t := range r.Topics {
		rows := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, asked := range t.Partitions {
			row := kmsg.ListOffsetsResponseTopicPartition{Partition: asked.Partition, Offset: -1}
			p, code := s.partition(t.Topic, asked.Partition, asked.CurrentLeaderEpoch)
			switch row.ErrorCode = code; {
			case code != 0:
			case asked.Timestamp == offsetspec.Earliest:
				row.Offset = p.start
			case asked.Timestamp == offsetspec.Latest && r.IsolationLevel == 1:
				row.Offset = p.stable()
			case asked.Timestamp == offsetspec.Latest:
				row.Offset, row.LeaderEpoch = p.log.end(), p.epoch
			default:
				if i := slices.IndexFunc(p.log, func(b storedBatch) bool { return b.MaxTimestamp >= asked.Timestamp }); i >= 0 {
					row.Offset = p.log[i].BaseOffset
				}
			}
			rows.Partitions = append(rows.Partitions, row)
		}
		resp.Topics = append(resp.Topics, rows)
	}
	return resp
}

func (s *fakeSource) epochEnds(r *kmsg.OffsetForLeaderEpochRequest) kmsg.Response {
	resp := &kmsg.OffsetForLeaderEpochResponse{}
	for _, t := range r.Topics {
		rows := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for _, asked := range t.Partitions {
			p, code := s.partition(t.Topic, asked.Partition, asked.CurrentLeaderEpoch)
			row := kmsg.OffsetForLeaderEpochResponseTopicPartition{Partition: asked.Partition, ErrorCode: code}
			if code == 0 {
				row.LeaderEpoch, row.EndOffset = (&simSource{log: p.log, start: p.start, epoch: p.epoch}).endOf(asked.LeaderEpoch)
			}
			rows.Partitions = append(rows.Partitions, row)
		}
		resp.Topics = append(resp.Topics, rows)
	}
	return resp
}

func (s *fakeSource) fetch(r *kmsg.FetchRequest) kmsg.Response {
	resp := &kmsg.FetchResponse{}
	for _, t := range r.Topics {
		rows := kmsg.FetchResponseTopic{Topic: t.Topic}
		for _, asked := range t.Partitions {
			row := kmsg.NewFetchResponseTopicPartition()
			p, code := s.partition(t.Topic, asked.Partition, asked.CurrentLeaderEpoch)
			switch row.Partition, row.ErrorCode = asked.Partition, code; {
			case code != 0:
			case t.TopicID != [16]byte{} && t.TopicID != s.topics[t.Topic].id:
				row.ErrorCode = kerr.UnknownTopicID.Code
			case asked.FetchOffset < p.start || asked.FetchOffset > p.log.end():
				row.ErrorCode = kerr.OffsetOutOfRange.Code
			default:
				row.HighWatermark, row.LastStableOffset, row.LogStartOffset = p.log.end(), p.stable(), p.start
				row.AbortedTransactions = p.aborted
				for _, b := range p.log {
					if b.NextOffset() > asked.FetchOffset && len(row.RecordBatches) < int(asked.PartitionMaxBytes) &&
						!s.fetchesStall && (r.IsolationLevel == 0 || b.BaseOffset < p.stable()) {
						row.RecordBatches = append(row.RecordBatches, b.bytes...)
					}
				}
			}
			rows.Partitions = append(rows.Partitions, row)
		}
		resp.Topics = append(resp.Topics, rows)
	}
	return resp
}

func (s *fakeSource) produce(r *kmsg.ProduceRequest) kmsg.Response {
	resp := &kmsg.ProduceResponse{}
	for _, t := range r.Topics {
		rows := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for _, sent := range t.Partitions {
			p, code := s.partition(t.Topic, sent.Partition, -1)
			row := kmsg.ProduceResponseTopicPartition{Partition: sent.Partition, ErrorCode: cmp.Or(code, s.produceError),
				LogAppendTime: -1}
			if r.Acks != -1 {
				row.ErrorCode = kerr.InvalidRequiredAcks.Code
			}
			if row.ErrorCode == 0 {
				row.BaseOffset = p.append(sent.Records)
			} else {
				row.ErrorMessage = new("It is a test.")
			}
			rows.Partitions = append(rows.Partitions, row)
		}
		resp.Topics = append(resp.Topics, rows)
	}
	return resp
}

func (s *fakeSource) deniesGroup(name string) bool {
	g := s.groups[name]
	return g == nil && s.denyOtherGroups || g != nil && g.denied
}

func (s *fakeSource) offsetFetch(r *kmsg.OffsetFetchRequest) kmsg.Response {
	resp := &kmsg.OffsetFetchResponse{}
	for _, asked := range r.Groups {
		row := kmsg.OffsetFetchResponseGroup{Group: asked.Group}
		if g := s.groups[asked.Group]; s.deniesGroup(asked.Group) {
			row.ErrorCode = kerr.GroupAuthorizationFailed.Code
		} else if g != nil {
			row = offsetRows(asked.Group, g.offsets)
			if g.unstable && r.RequireStable {
				row.Topics[0].Partitions[0].ErrorCode = kerr.UnstableOffsetCommit.Code
			}
		}
		resp.Groups = append(resp.Groups, row)
	}
	return resp
}

func offsetRows(group string, offsets map[partition]int64) kmsg.OffsetFetchResponseGroup {
	row := kmsg.OffsetFetchResponseGroup{Group: group}
	for _, tp := range sortedPartitions(offsets) {
		row.Topics = append(row.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: tp.Topic,
			Partitions: []kmsg.OffsetFetchResponseGroupTopicPartition{{Partition: tp.Partition, Offset: offsets[tp]}}})
	}
	return row
}

func (s *fakeSource) describeConfigs(r *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := &kmsg.DescribeConfigsResponse{}
	for _, asked := range r.Resources {
		row := kmsg.DescribeConfigsResponseResource{ResourceName: asked.ResourceName}
		if _, row.ErrorCode = s.partition(asked.ResourceName, 0, -1); s.denyConfigs {
			row.ErrorCode = kerr.TopicAuthorizationFailed.Code
		} else if t := s.topics[asked.ResourceName]; t != nil {
			row.Configs = append(configEntries(kmsg.ConfigSourceDefaultConfig, t.defaults),
				configEntries(kmsg.ConfigSourceDynamicTopicConfig, t.own)...)
		}
		resp.Resources = append(resp.Resources, row)
	}
	return resp
}

func configEntries(from kmsg.ConfigSource,
	values map[string]string) (all []kmsg.DescribeConfigsResponseResourceConfig) {
	for name, value := range values {
		all = append(all, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value, Source: from})
	}
	return all
}

func (s *fakeSource) admin(request kmsg.Request) kmsg.Response {
	clusterError := int16(0)
	if s.denyCluster {
		clusterError = kerr.ClusterAuthorizationFailed.Code
	}
	response := request.ResponseKind()
	switch resp := response.(type) {
	case *kmsg.ApiVersionsResponse:
		for key := range kmsg.Key(kmsg.MaxKey) {
			if !slices.Contains(s.missing, key) {
				resp.ApiKeys = append(resp.ApiKeys, kmsg.ApiVersionsResponseApiKey{ApiKey: int16(key)})
			}
		}
	case *kmsg.CreateTopicsResponse:
		for _, t := range request.(*kmsg.CreateTopicsRequest).Topics {
			row := kmsg.CreateTopicsResponseTopic{Topic: t.Topic, ErrorCode: clusterError}
			if s.topics[t.Topic] != nil {
				row.ErrorCode = kerr.TopicAlreadyExists.Code
			} else if clusterError == 0 {
				created := s.createLocked(t.Topic, int(t.NumPartitions))
				for _, c := range t.Configs {
					created.own[c.Name] = *c.Value
				}
			}
			resp.Topics = append(resp.Topics, row)
		}
	case *kmsg.ListGroupsResponse:
		for _, name := range mapkeys.Sorted(s.groups) {
			g, row := s.groups[name], kmsg.ListGroupsResponseGroup{Group: name, GroupState: "Empty"}
			if g.members > 0 {
				row.GroupState = "Stable"
			}
			if g.share {
				row.GroupType = "Share"
			}
			if !g.denied || !s.denyCluster {
				resp.Groups = append(resp.Groups, row)
			}
		}
	case *kmsg.DescribeGroupsResponse:
		name, row := request.(*kmsg.DescribeGroupsRequest).Groups[0], kmsg.DescribeGroupsResponseGroup{State: "Dead"}
		if g := s.groups[name]; s.deniesGroup(name) {
			row.ErrorCode = kerr.GroupAuthorizationFailed.Code
		} else if g != nil && !g.modern {
			row.State, row.Members = "Stable", make([]kmsg.DescribeGroupsResponseGroupMember, g.members)
		}
		resp.Groups = append(resp.Groups, row)
	case *kmsg.DescribeShareGroupOffsetsResponse:
		var row kmsg.DescribeShareGroupOffsetsResponseGroup
		for tp := range s.groups[request.(*kmsg.DescribeShareGroupOffsetsRequest).Groups[0].GroupID].offsets {
			row.Topics = append(row.Topics, kmsg.DescribeShareGroupOffsetsResponseGroupTopic{Topic: tp.Topic})
		}
		resp.Groups = append(resp.Groups, row)
	case *kmsg.DescribeACLsResponse:
		resp.ErrorCode = clusterError
		if s.noAuthorizer {
			resp.ErrorCode = kerr.SecurityDisabled.Code
		}
		for _, principal := range s.acls {
			resp.Resources = append(resp.Resources, kmsg.DescribeACLsResponseResource{ResourceType: kmsg.ACLResourceTypeTopic,
				ResourceName: "orders", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{{Principal: principal, Host: "*", Operation: kmsg.ACLOperationRead,
					PermissionType: kmsg.ACLPermissionTypeAllow}}})
		}
	case *kmsg.DescribeLogDirsResponse:
		resp.ErrorCode, resp.Dirs = clusterError, make([]kmsg.DescribeLogDirsResponseDir, 1)
	case *kmsg.DescribeClientQuotasResponse:
		resp.ErrorCode = clusterError
		for key, value := range s.quotas {
			resp.Entries = append(resp.Entries, kmsg.DescribeClientQuotasResponseEntry{
				Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user", Name: new("alice")}},
				Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: key, Value: value}}})
		}
	case *kmsg.DescribeUserSCRAMCredentialsResponse:
		resp.ErrorCode = clusterError
		for _, user := range s.users {
			resp.Results = append(resp.Results, kmsg.DescribeUserSCRAMCredentialsResponseResult{User: user})
		}
	case *kmsg.ListTransactionsResponse:
		for _, id := range request.(*kmsg.ListTransactionsRequest).ProducerIDFilters {
			resp.TransactionStates = append(resp.TransactionStates,
				kmsg.ListTransactionsResponseTransactionState{TransactionalID: "txn-" + asJSON(id)})
		}
	case *kmsg.DescribeTransactionsResponse:
		for _, id := range request.(*kmsg.DescribeTransactionsRequest).TransactionalIDs {
			resp.TransactionStates = append(resp.TransactionStates, kmsg.DescribeTransactionsResponseTransactionState{
				TransactionalID: id, ProducerID: 7, ProducerEpoch: 3, TimeoutMillis: 60_000})
		}
	}
	return response
}
