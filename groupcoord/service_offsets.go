package groupcoord

import (
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The first request versions that identify topics by ID.
const (
	offsetCommitByID = 10
	offsetFetchByID  = 10
	txnCommitByID    = 6
	// offsetFetchGroups is the first version of OffsetFetch that supports several groups (KIP-709).
	offsetFetchGroups = 8
)

// commitResponse builds an OffsetCommit response. As in Kafka, partitions that are rejected before they reach the group
// come first, and the partitions of a topic are grouped together.
type commitResponse struct {
	resp         *kmsg.OffsetCommitResponse
	topicIndexes map[string]int // index in resp.Topics, by topic name or ID
}

func newCommitResponse(resp *kmsg.OffsetCommitResponse) *commitResponse {
	return &commitResponse{resp: resp, topicIndexes: map[string]int{}}
}

// add adds the result of one partition.
func (c *commitResponse) add(topic string, id [16]byte, partition int32, code int16) {
	key := topic
	if c.resp.Version >= offsetCommitByID {
		key = string(id[:])
	}
	index, hasTopic := c.topicIndexes[key]
	if !hasTopic {
		t := kmsg.NewOffsetCommitResponseTopic()
		t.Topic, t.TopicID = topic, id
		index = len(c.resp.Topics)
		c.topicIndexes[key] = index
		c.resp.Topics = append(c.resp.Topics, t)
	}

	p := kmsg.NewOffsetCommitResponseTopicPartition()
	p.Partition, p.ErrorCode = partition, code
	c.resp.Topics[index].Partitions = append(c.resp.Topics[index].Partitions, p)
}

// addAll adds the results of the partitions that were passed to the shard. codes has one error code for each.
func (c *commitResponse) addAll(partitions []partitionCommit, codes []int16) {
	for i, p := range partitions {
		c.add(p.topic, p.topicID, p.partition.Partition, codes[i])
	}
}

// OffsetCommit handles an OffsetCommit request, and responds once the records are committed (rule OFFS-01 in
// kafka-rules.md).
func (s *Service) OffsetCommit(_ Caller, r *kmsg.OffsetCommitRequest, done func(*kmsg.OffsetCommitResponse)) {
	resp := kmsg.NewPtrOffsetCommitResponse()
	resp.Version = r.Version
	resp.Topics = []kmsg.OffsetCommitResponseTopic{}
	result := newCommitResponse(resp)

	partitions := s.existingPartitions(result, r.Topics)
	if len(partitions) == 0 {
		done(resp)
		return
	}

	respond := func(codes []int16) {
		result.addAll(partitions, codes)
		done(resp)
	}
	fail := func(code int16) { respond(slices.Repeat([]int16{code}, len(partitions))) }
	s.serve(r.Group, fail, func(shard *Shard, out *coord.Output, guard coord.Guard) {
		shard.commitOffsets(out, r, partitions, func(codes []int16) {
			guard.Send(func() { respond(codes) }, codes...)
		})
	})
}

// existingPartitions returns the existing partitions that an OffsetCommit request names. For each partition that
// doesn't exist, it adds an error to the response (OFFS-06).
func (s *Service) existingPartitions(result *commitResponse, topics []kmsg.OffsetCommitRequestTopic) []partitionCommit {
	var existing []partitionCommit
	byID := result.resp.Version >= offsetCommitByID
	for _, t := range topics {
		name := t.Topic
		if byID {
			name, _ = s.topics.TopicByID(t.TopicID)
		}
		id, numPartitions, exists := s.topics.TopicByName(name)

		if byID && (!exists || id != t.TopicID) { // the topic was deleted, and possibly re-created
			for _, p := range t.Partitions {
				result.add(name, t.TopicID, p.Partition, kerr.UnknownTopicID.Code)
			}
			continue
		}
		for _, p := range t.Partitions {
			if !exists || p.Partition < 0 || p.Partition >= numPartitions {
				result.add(name, id, p.Partition, kerr.UnknownTopicOrPartition.Code)
				continue
			}
			existing = append(existing, partitionCommit{topic: name, topicID: id, partition: p})
		}
	}
	return existing
}

// TxnOffsetCommit commits offsets as part of a transaction, and responds once their records are committed. Its response
// is built like that of an OffsetCommit.
func (s *Service) TxnOffsetCommit(r *kmsg.TxnOffsetCommitRequest, verified *storage.TxnPoint,
	done func(*kmsg.TxnOffsetCommitResponse)) {
	plain := kmsg.NewPtrOffsetCommitResponse()
	if r.Version >= txnCommitByID {
		plain.Version = offsetCommitByID
	}
	result := newCommitResponse(plain)

	partitions := s.existingPartitions(result, plainCommitTopics(r))
	if len(partitions) == 0 {
		done(txnCommitResponse(r.Version, plain))
		return
	}

	respond := func(codes []int16) {
		result.addAll(partitions, codes)
		done(txnCommitResponse(r.Version, plain))
	}
	fail := func(code int16) { respond(slices.Repeat([]int16{code}, len(partitions))) }
	s.serve(r.Group, fail, func(shard *Shard, out *coord.Output, guard coord.Guard) {
		shard.commitTxnOffsets(out, r, partitions, verified, func(codes []int16) {
			guard.Send(func() { respond(codes) }, codes...)
		})
	})
}

// plainCommitTopics converts the topics of a TxnOffsetCommit request to those of an OffsetCommit request.
func plainCommitTopics(r *kmsg.TxnOffsetCommitRequest) []kmsg.OffsetCommitRequestTopic {
	topics := make([]kmsg.OffsetCommitRequestTopic, len(r.Topics))
	for i, t := range r.Topics {
		topics[i].Topic, topics[i].TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			topics[i].Partitions = append(topics[i].Partitions, kmsg.OffsetCommitRequestTopicPartition{
				Partition: p.Partition, Offset: p.Offset, LeaderEpoch: p.LeaderEpoch, Metadata: p.Metadata,
			})
		}
	}
	return topics
}

// txnCommitResponse converts an OffsetCommit response to a TxnOffsetCommit response.
func txnCommitResponse(version int16, plain *kmsg.OffsetCommitResponse) *kmsg.TxnOffsetCommitResponse {
	resp := kmsg.NewPtrTxnOffsetCommitResponse()
	resp.Version = version
	resp.Topics = make([]kmsg.TxnOffsetCommitResponseTopic, 0, len(plain.Topics))
	for _, t := range plain.Topics {
		topic := kmsg.NewTxnOffsetCommitResponseTopic()
		topic.Topic, topic.TopicID = t.Topic, t.TopicID
		for _, p := range t.Partitions {
			partition := kmsg.NewTxnOffsetCommitResponseTopicPartition()
			partition.Partition, partition.ErrorCode = p.Partition, p.ErrorCode
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// EndTransaction writes a transaction marker to a partition of __consumer_offsets. A commit marker makes the
// transaction's offsets take effect. done is called once: with nil when the marker has been replicated, or with the
// error. coord.ErrNotCoordinator and coord.ErrLoading are reported immediately, before anything is written.
func (s *Service) EndTransaction(partition int32, marker coord.Marker, done func(error)) {
	err := s.runtime.DoLoaded(partition, func(shard *Shard, out *coord.Output) { shard.endTxnOffsets(out, marker, done) })
	if err != nil {
		done(err)
	}
}

// fetchGroup is one group of an OffsetFetch.
type fetchGroup struct {
	group   string
	member  fetchingMember
	topics  []fetchTopic // nil means all topics
	unknown []fetchTopic // topics requested by an unknown ID
}

// groupsOf converts an OffsetFetch request of any version to a version-independent form.
func (s *Service) groupsOf(r *kmsg.OffsetFetchRequest) []fetchGroup {
	if r.Version < offsetFetchGroups {
		g := fetchGroup{group: r.Group, member: fetchingMember{epoch: -1}}
		if r.Topics != nil || r.Version < 2 { // from version 2 on, null means all topics
			g.topics = make([]fetchTopic, 0, len(r.Topics))
		}
		for _, t := range r.Topics {
			g.topics = append(g.topics, fetchTopic{name: t.Topic, partitions: t.Partitions})
		}
		return []fetchGroup{g}
	}
	groups := make([]fetchGroup, len(r.Groups))
	for i, requested := range r.Groups {
		g := &groups[i]
		g.group, g.member = requested.Group, fetchingMember{requested.MemberID, requested.MemberEpoch}
		if requested.Topics != nil {
			g.topics = make([]fetchTopic, 0, len(requested.Topics))
		}
		for _, t := range requested.Topics {
			topic := fetchTopic{name: t.Topic, partitions: t.Partitions}
			if r.Version >= offsetFetchByID {
				topic.id = t.TopicID
				topic.name, _ = s.topics.TopicByID(t.TopicID)
				if topic.name == "" {
					g.unknown = append(g.unknown, topic)
					continue
				}
			}
			g.topics = append(g.topics, topic)
		}
	}
	return groups
}

// OffsetFetch returns the committed offsets of one or more groups (OFFS-10). The offsets must not be stale: a consumer
// that resumed from an old offset would process records twice.
func (s *Service) OffsetFetch(_ Caller, r *kmsg.OffsetFetchRequest, done func(*kmsg.OffsetFetchResponse)) {
	groups := s.groupsOf(r)
	if s.readBarrier == nil {
		s.fetchOffsets(r, groups, done)
		return
	}
	s.readBarrier(func(err error) {
		if err == nil {
			s.fetchOffsets(r, groups, done)
			return
		}
		results := make([]kmsg.OffsetFetchResponseGroup, len(groups))
		for i, g := range groups {
			results[i] = fetchGroupResponse(r.Version, g, nil, offsetFetchErrorCode(coord.ErrNotCoordinator))
		}
		done(fetchResponse(r, groups, results))
	})
}

func (s *Service) fetchOffsets(r *kmsg.OffsetFetchRequest, groups []fetchGroup, done func(*kmsg.OffsetFetchResponse)) {
	requireStable := r.RequireStable && r.Version >= 7
	results := make([]kmsg.OffsetFetchResponseGroup, len(groups))
	all := newResultCollector(len(groups), func() { done(fetchResponse(r, groups, results)) })
	for i, g := range groups {
		put := func(topics []topicOffsets, code int16) {
			all.add(func() { results[i] = fetchGroupResponse(r.Version, g, topics, code) })
		}
		err := s.runtime.Do(s.PartitionFor(g.group), func(m *Shard, out *coord.Output) {
			m.fetchOffsets(out, g.group, g.topics, requireStable, g.member, put)
		})
		if err != nil {
			put(nil, offsetFetchErrorCode(err))
		}
	}
}

func fetchGroupResponse(version int16, g fetchGroup, topics []topicOffsets, code int16) kmsg.OffsetFetchResponseGroup {
	a := kmsg.NewOffsetFetchResponseGroup()
	a.Group, a.ErrorCode = g.group, code
	a.Topics = make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(topics)+len(g.unknown))
	if code != 0 {
		return a
	}
	if version >= offsetFetchByID { // omit deleted topics, which have no ID to report
		topics = slices.DeleteFunc(topics, func(t topicOffsets) bool { return t.id == [16]byte{} })
	}
	for _, t := range g.unknown { // see rule OFFS-07 in kafka-rules.md
		u := topicOffsets{id: t.id}
		for _, p := range t.partitions {
			u.partitions = append(u.partitions, noOffset(p, kerr.UnknownTopicID.Code))
		}
		topics = append(topics, u)
	}
	for _, t := range topics {
		w := kmsg.NewOffsetFetchResponseGroupTopic()
		w.Topic, w.TopicID = t.name, t.id
		w.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(t.partitions))
		for _, row := range t.partitions {
			p := kmsg.NewOffsetFetchResponseGroupTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch, p.Metadata, p.ErrorCode = row.partition, row.offset, row.leaderEpoch,
				new(row.metadata), row.code
			w.Partitions = append(w.Partitions, p)
		}
		a.Topics = append(a.Topics, w)
	}
	return a
}

// fetchResponse builds the response in the format of the request's version.
func fetchResponse(r *kmsg.OffsetFetchRequest, groups []fetchGroup,
	results []kmsg.OffsetFetchResponseGroup) *kmsg.OffsetFetchResponse {
	resp := kmsg.NewPtrOffsetFetchResponse()
	resp.Version = r.Version
	if r.Version >= offsetFetchGroups {
		resp.Groups = results
		return resp
	}
	a := results[0]
	resp.Topics = make([]kmsg.OffsetFetchResponseTopic, 0, len(a.Topics))
	for _, t := range a.Topics {
		w := kmsg.NewOffsetFetchResponseTopic()
		w.Topic = t.Topic
		for _, p := range t.Partitions {
			q := kmsg.NewOffsetFetchResponseTopicPartition()
			q.Partition, q.Offset, q.LeaderEpoch, q.Metadata, q.ErrorCode = p.Partition, p.Offset, p.LeaderEpoch, p.Metadata,
				p.ErrorCode
			w.Partitions = append(w.Partitions, q)
		}
		resp.Topics = append(resp.Topics, w)
	}
	if r.Version >= 2 {
		resp.ErrorCode = a.ErrorCode
		return resp
	}
	if a.ErrorCode != 0 { // version 1 can report errors only for partitions
		for _, t := range groups[0].topics {
			w := kmsg.NewOffsetFetchResponseTopic()
			w.Topic = t.name
			for _, p := range t.partitions {
				q := kmsg.NewOffsetFetchResponseTopicPartition()
				q.Partition, q.Offset, q.LeaderEpoch, q.Metadata, q.ErrorCode = p, -1, -1, new(""), a.ErrorCode
				w.Partitions = append(w.Partitions, q)
			}
			resp.Topics = append(resp.Topics, w)
		}
	}
	return resp
}
