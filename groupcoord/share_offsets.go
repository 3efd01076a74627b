package groupcoord

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
)

// DescribeShareGroupOffsets returns the start offsets of share groups (rule SHARE-22 in kafka-rules.md). A group that
// doesn't exist has no offsets, which is not an error.
func (s *Service) DescribeShareGroupOffsets(r *kmsg.DescribeShareGroupOffsetsRequest,
	done func(*kmsg.DescribeShareGroupOffsetsResponse)) {
	resp := kmsg.NewPtrDescribeShareGroupOffsetsResponse()
	resp.Version = r.Version
	resp.Groups = make([]kmsg.DescribeShareGroupOffsetsResponseGroup, len(r.Groups))
	all := newResultCollector(len(r.Groups), func() { done(resp) })
	for i := range r.Groups {
		s.describeShareOffsets(&r.Groups[i], func(g kmsg.DescribeShareGroupOffsetsResponseGroup) {
			all.add(func() { resp.Groups[i] = g })
		})
	}
}

// describeShareOffsets describes the requested topics, or all of the group's topics if the topic list is null.
func (s *Service) describeShareOffsets(r *kmsg.DescribeShareGroupOffsetsRequestGroup,
	done func(kmsg.DescribeShareGroupOffsetsResponseGroup)) {
	d := kmsg.NewDescribeShareGroupOffsetsResponseGroup()
	d.GroupID = r.GroupID
	req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
	req.Version, req.GroupID = req.MaxVersion(), r.GroupID
	add := func(id [16]byte, partitions []int32) {
		t := kmsg.NewReadShareGroupStateSummaryRequestTopic()
		t.TopicID = id
		for _, p := range partitions {
			row := kmsg.NewReadShareGroupStateSummaryRequestTopicPartition()
			row.Partition = p
			t.Partitions = append(t.Partitions, row)
		}
		req.Topics = append(req.Topics, t)
	}
	if r.Topics == nil {
		err := s.runtime.Do(s.PartitionFor(r.GroupID), func(m *Shard, _ *coord.Output) {
			if g, ok := m.modernGroup(r.GroupID).(*share.Group); ok {
				g.EachReady(func(id [16]byte, partitions []int32) {
					if _, ok := s.topics.TopicByID(id); ok {
						add(id, partitions)
					}
				})
			}
		})
		if err != nil {
			d.ErrorCode = responseCode(err)
			done(d)
			return
		}
	}
	var unknown []kmsg.DescribeShareGroupOffsetsResponseGroupTopic
	for _, t := range r.Topics {
		if id, _, ok := s.topics.TopicByName(t.Topic); ok {
			add(id, t.Partitions)
			continue
		}
		row := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
		row.Topic = t.Topic
		for _, p := range t.Partitions {
			row.Partitions = append(row.Partitions, unreadPartition(p))
		}
		unknown = append(unknown, row)
	}
	if len(req.Topics) == 0 {
		d.Topics = unknown
		done(d)
		return
	}
	s.share.States.Summary(req, func(result *kmsg.ReadShareGroupStateSummaryResponse) {
		s.withLag(result, func(topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) {
			d.Topics = append(topics, unknown...)
			done(d)
		})
	})
}

// unreadPartition is the result for a partition that the group has never read.
func unreadPartition(partition int32) kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition {
	p := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
	p.Partition, p.StartOffset, p.Lag = partition, -1, -1
	return p
}

// withLag adds each partition's lag to the share coordinator's response (KIP-1226).
func (s *Service) withLag(result *kmsg.ReadShareGroupStateSummaryResponse,
	done func([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic)) {
	hasLag := func(p *kmsg.ReadShareGroupStateSummaryResponseTopicPartition) bool {
		return p.ErrorCode == 0 && p.StartOffset != -1 && p.DeliveryCompleteCount != -1
	}
	var partitions []storage.TopicPartition
	names := make([]string, len(result.Topics))
	for i := range result.Topics {
		t := &result.Topics[i]
		names[i], _ = s.topics.TopicByID(t.TopicID)
		for j := range t.Partitions {
			if p := &t.Partitions[j]; hasLag(p) {
				partitions = append(partitions, storage.TopicPartition{Topic: names[i], Partition: p.Partition})
			}
		}
	}
	s.share.EndOffsets(partitions, func(ends map[storage.TopicPartition]int64) {
		topics := make([]kmsg.DescribeShareGroupOffsetsResponseGroupTopic, 0, len(result.Topics))
		for i := range result.Topics {
			t := &result.Topics[i]
			topic := kmsg.NewDescribeShareGroupOffsetsResponseGroupTopic()
			topic.Topic, topic.TopicID = names[i], t.TopicID
			for j := range t.Partitions {
				p := &t.Partitions[j]
				row := unreadPartition(p.Partition)
				if p.ErrorCode == 0 {
					row.StartOffset, row.LeaderEpoch = p.StartOffset, p.LeaderEpoch
				}
				if hasLag(p) {
					end, ok := ends[storage.TopicPartition{Topic: names[i], Partition: p.Partition}]
					row.Lag = end - p.StartOffset - int64(p.DeliveryCompleteCount)
					if !ok {
						row = kmsg.NewDescribeShareGroupOffsetsResponseGroupTopicPartition()
						row.Partition, row.ErrorCode = p.Partition, kerr.LeaderNotAvailable.Code
						row.ErrorMessage = &kerr.LeaderNotAvailable.Description
					}
				}
				topic.Partitions = append(topic.Partitions, row)
			}
			topics = append(topics, topic)
		}
		done(topics)
	})
}

// AlterShareGroupOffsets sets the start offsets of an empty share group, and creates the group if it doesn't exist.
func (s *Service) AlterShareGroupOffsets(r *kmsg.AlterShareGroupOffsetsRequest,
	done func(*kmsg.AlterShareGroupOffsetsResponse)) {
	resp := kmsg.NewPtrAlterShareGroupOffsetsResponse()
	resp.Version = r.Version
	fail := func(err error) {
		resp.Topics, resp.ErrorCode, resp.ErrorMessage = nil, responseCode(err), errorMessage(err)
		done(resp)
	}
	if r.GroupID == "" {
		fail(kerr.InvalidGroupID)
		return
	}
	s.runtime.Serve(s.PartitionFor(r.GroupID), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		reject := func(err error) { guard.Send(func() { fail(err) }, responseCode(err)) }
		respond := func() {
			var codes []int16
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					codes = append(codes, p.ErrorCode)
				}
			}
			guard.Send(func() { done(resp) }, codes...)
		}
		g, kafkaErr := m.shareGroup(out, r.GroupID, true)
		if kafkaErr != nil {
			out.Reply(func() { reject(kafkaErr) })
			return
		}
		g.Alter(out, r.Topics, func(rows []kmsg.AlterShareGroupOffsetsResponseTopic,
			initialize *kmsg.InitializeShareGroupStateRequest, err error) {
			resp.Topics = rows
			switch {
			case err != nil:
				reject(err)
			case initialize == nil:
				respond()
			default:
				s.initializeShare(g, initialize, func(result *kmsg.InitializeShareGroupStateResponse, err error) {
					if err != nil {
						reject(err)
						return
					}
					addFailures(rows, result)
					respond()
				})
			}
		})
	})
}

// addFailures sets the errors of partitions that the share coordinator failed to initialize.
func addFailures(rows []kmsg.AlterShareGroupOffsetsResponseTopic, result *kmsg.InitializeShareGroupStateResponse) {
	type partition struct {
		topic [16]byte
		n     int32
	}
	failed := map[partition]*kmsg.InitializeShareGroupStateResponseTopicPartition{}
	for i := range result.Topics {
		t := &result.Topics[i]
		for j := range t.Partitions {
			if p := &t.Partitions[j]; p.ErrorCode != 0 {
				failed[partition{t.TopicID, p.Partition}] = p
			}
		}
	}
	for i := range rows {
		for j := range rows[i].Partitions {
			p := &rows[i].Partitions[j]
			if f := failed[partition{rows[i].TopicID, p.Partition}]; f != nil && p.ErrorCode == 0 {
				p.ErrorCode, p.ErrorMessage = f.ErrorCode, f.ErrorMessage
			}
		}
	}
}

// errorMessage returns the description of the error code responseCode(err).
func errorMessage(err error) *string { return &kerr.TypedErrorForCode(responseCode(err)).Description }

// DeleteShareGroupOffsets deletes an empty share group's offsets for the requested topics.
func (s *Service) DeleteShareGroupOffsets(r *kmsg.DeleteShareGroupOffsetsRequest,
	done func(*kmsg.DeleteShareGroupOffsetsResponse)) {
	resp := kmsg.NewPtrDeleteShareGroupOffsetsResponse()
	resp.Version = r.Version
	fail := func(err error) {
		resp.Topics, resp.ErrorCode, resp.ErrorMessage = nil, responseCode(err), errorMessage(err)
		done(resp)
	}
	if r.GroupID == "" {
		fail(kerr.InvalidGroupID)
		return
	}
	names := make([]string, 0, len(r.Topics))
	for _, t := range r.Topics {
		names = append(names, t.Topic)
	}
	s.runtime.Serve(s.PartitionFor(r.GroupID), fail, func(m *Shard, out *coord.Output, guard coord.Guard) {
		reject := func(err error) { guard.Send(func() { fail(err) }, responseCode(err)) }
		respond := func(topics []kmsg.DeleteShareGroupOffsetsResponseTopic) {
			resp.Topics = topics
			codes := codesOf(topics, func(t *kmsg.DeleteShareGroupOffsetsResponseTopic) int16 { return t.ErrorCode })
			guard.Send(func() { done(resp) }, codes...)
		}
		g, kafkaErr := m.shareGroup(out, r.GroupID, false)
		if kafkaErr != nil {
			out.Reply(func() { reject(kafkaErr) })
			return
		}
		g.DeleteOffsets(out, names, func(failed []kmsg.DeleteShareGroupOffsetsResponseTopic,
			deleteReq *kmsg.DeleteShareGroupStateRequest, err error) {
			switch {
			case err != nil:
				reject(err)
			case deleteReq == nil:
				respond(failed)
			default:
				s.deleteShareState(g, deleteReq, func(result *kmsg.DeleteShareGroupStateResponse, err error) {
					if err != nil {
						reject(err)
						return
					}
					respond(append(s.deletionResults(result), failed...))
				})
			}
		})
	})
}

// deletionResults returns the result for each topic.
func (s *Service) deletionResults(result *kmsg.DeleteShareGroupStateResponse) (
	rows []kmsg.DeleteShareGroupOffsetsResponseTopic) {
	for i := range result.Topics {
		t := &result.Topics[i]
		row := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
		row.TopicID = t.TopicID
		row.Topic, _ = s.topics.TopicByID(t.TopicID)
		if code := firstError(t); code != 0 {
			row.ErrorCode, row.ErrorMessage = code, &kerr.TypedErrorForCode(code).Description
		}
		rows = append(rows, row)
	}
	return rows
}

func firstError(t *kmsg.DeleteShareGroupStateResponseTopic) int16 {
	for _, p := range t.Partitions {
		if p.ErrorCode != 0 {
			return p.ErrorCode
		}
	}
	return 0
}

// deleteShareState asks the share coordinator to delete a group's state for the given topics, passes the result to the
// group, and then calls done.
func (s *Service) deleteShareState(g *share.Group, r *kmsg.DeleteShareGroupStateRequest,
	done func(*kmsg.DeleteShareGroupStateResponse, error)) {
	s.share.States.Delete(r, func(result *kmsg.DeleteShareGroupStateResponse) {
		var deleted [][16]byte
		for i := range result.Topics {
			if t := &result.Topics[i]; firstError(t) == 0 {
				deleted = append(deleted, t.TopicID)
			}
		}
		err := s.onShareGroup(r.GroupID, g, func(out *coord.Output) {
			g.Deleted(out, deleted, func(err error) { done(result, err) })
		})
		if err != nil {
			done(result, err)
		}
	})
}

// deleteGroups first asks the share coordinator to delete the state of any share groups in ids, and then calls
// Shard.delete. A group whose state can't be deleted is kept.
func (s *Service) deleteGroups(m *Shard, out *coord.Output, partition int32, ids []string,
	done func([]kmsg.DeleteGroupsResponseGroup)) {
	groups := map[string]*share.Group{}
	for _, id := range ids {
		if g, ok := m.modernGroup(id).(*share.Group); ok && g.NumMembers() == 0 {
			groups[id] = g
		}
	}
	if len(groups) == 0 {
		m.delete(out, ids, done)
		return
	}
	failed := map[string]int16{}
	all := newResultCollector(len(groups), func() { s.deleteRemainingGroups(partition, ids, failed, done) })
	for _, id := range slices.Sorted(maps.Keys(groups)) {
		finish := func(code int16) {
			all.add(func() {
				if code != 0 {
					failed[id] = code
				}
			})
		}
		groups[id].PrepareDeletion(out, func(deleteReq *kmsg.DeleteShareGroupStateRequest, err error) {
			if deleteReq == nil {
				finish(responseCode(err))
				return
			}
			s.share.States.Delete(deleteReq, func(result *kmsg.DeleteShareGroupStateResponse) {
				code := int16(0)
				for i := range result.Topics {
					if code == 0 {
						code = firstError(&result.Topics[i])
					}
				}
				finish(code)
			})
		})
	}
}

// deleteRemainingGroups deletes the groups in ids, except those that have an error code in failed.
func (s *Service) deleteRemainingGroups(partition int32, ids []string, failed map[string]int16,
	done func([]kmsg.DeleteGroupsResponseGroup)) {
	var others []string
	for _, id := range ids {
		if failed[id] == 0 {
			others = append(others, id)
		}
	}
	put := func(results []kmsg.DeleteGroupsResponseGroup, code int16) {
		all := make([]kmsg.DeleteGroupsResponseGroup, 0, len(ids))
		for _, id := range ids {
			a := kmsg.NewDeleteGroupsResponseGroup()
			a.Group, a.ErrorCode = id, failed[id]
			if a.ErrorCode == 0 {
				a.ErrorCode = code
				if code == 0 {
					a, results = results[0], results[1:]
				}
			}
			all = append(all, a)
		}
		done(all)
	}
	err := s.runtime.Do(partition, func(m *Shard, out *coord.Output) {
		m.delete(out, others, func(results []kmsg.DeleteGroupsResponseGroup) { put(results, 0) })
	})
	if err != nil {
		put(nil, responseCode(err))
	}
}

// deleteShareTopics removes the state for deleted topics from those of the groups that are share groups.
func (s *Shard) deleteShareTopics(out *coord.Output, groups []string) {
	var records []coord.Record
	for _, id := range groups {
		if g, ok := s.modernGroup(id).(*share.Group); ok {
			records = append(records, g.RemoveDeletedTopics(func(id [16]byte, name string) bool {
				if _, ok := s.host.Topics.TopicByID(id); ok {
					return false
				}
				e, expected := s.expected(name)
				return !expected || e.ID != id
			})...)
		}
	}
	if len(records) > 0 {
		out.Write(coord.Write{Records: records, AllowSplit: true})
	}
}
