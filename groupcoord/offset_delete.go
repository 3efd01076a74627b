package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete deletes offsets, and responds once the deletion is committed.
func (s *Service) OffsetDelete(_ Caller, r *kmsg.OffsetDeleteRequest, done func(*kmsg.OffsetDeleteResponse)) {
	resp := kmsg.NewPtrOffsetDeleteResponse()
	resp.Version = r.Version
	resp.Topics = []kmsg.OffsetDeleteResponseTopic{}
	if r.Group == "" {
		resp.ErrorCode = kerr.InvalidGroupID.Code
		done(resp)
		return
	}
	var known []kmsg.OffsetDeleteRequestTopic
	for _, t := range r.Topics {
		_, partitions, ok := s.topics.TopicByName(t.Topic)
		k := kmsg.NewOffsetDeleteRequestTopic()
		k.Topic = t.Topic
		u := kmsg.NewOffsetDeleteResponseTopic()
		u.Topic = t.Topic
		for _, p := range t.Partitions {
			if ok && p.Partition >= 0 && p.Partition < partitions {
				k.Partitions = append(k.Partitions, p)
				continue
			}
			row := kmsg.NewOffsetDeleteResponseTopicPartition()
			row.Partition, row.ErrorCode = p.Partition, kerr.UnknownTopicOrPartition.Code
			u.Partitions = append(u.Partitions, row)
		}
		if len(k.Partitions) > 0 {
			known = append(known, k)
		}
		if len(u.Partitions) > 0 {
			resp.Topics = append(resp.Topics, u)
		}
	}
	put := func(topics []kmsg.OffsetDeleteResponseTopic, code int16) {
		if code != 0 {
			resp.ErrorCode, resp.Topics = code, []kmsg.OffsetDeleteResponseTopic{}
			done(resp)
			return
		}
		for _, t := range topics {
			at := -1
			for i := range resp.Topics {
				if resp.Topics[i].Topic == t.Topic {
					at = i
				}
			}
			if at < 0 {
				resp.Topics = append(resp.Topics, t)
				continue
			}
			resp.Topics[at].Partitions = append(resp.Topics[at].Partitions, t.Partitions...)
		}
		done(resp)
	}
	s.serve(r.Group, func(code int16) { put(nil, code) }, func(m *Shard, out *coord.Output, guard coord.Guard) {
		m.deleteOffsets(out, r.Group, known, func(topics []kmsg.OffsetDeleteResponseTopic, code int16) {
			codes := []int16{code}
			for _, t := range topics {
				for _, p := range t.Partitions {
					codes = append(codes, p.ErrorCode)
				}
			}
			guard.Send(func() { put(topics, code) }, codes...)
		})
	})
}

// deleteOffsets deletes offsets of topics that the group doesn't subscribe to (OFFS-17). done receives the result for
// each topic, or an error code for the whole request.
func (s *Shard) deleteOffsets(out *coord.Output, groupID string, topics []kmsg.OffsetDeleteRequestTopic,
	done func([]kmsg.OffsetDeleteResponseTopic, int16)) {
	g := s.groups[groupID]
	subscribes := func(topic string) bool { return g.subscribesTo(topic) }
	switch m := s.modernGroup(groupID); {
	case m != nil && m.Type() != modern.Share:
		subscribes = m.Subscribes
	case g == nil:
		out.Reply(func() { done(nil, kerr.GroupIDNotFound.Code) })
		return
	case g.state != empty && !g.usesConsumerProtocol():
		out.Reply(func() { done(nil, kerr.NonEmptyGroup.Code) })
		return
	}
	var records []coord.Record
	results := make([]kmsg.OffsetDeleteResponseTopic, 0, len(topics))
	for _, t := range topics {
		a := kmsg.NewOffsetDeleteResponseTopic()
		a.Topic = t.Topic
		subscribed := subscribes(t.Topic)
		for _, p := range t.Partitions {
			row := kmsg.NewOffsetDeleteResponseTopicPartition()
			row.Partition = p.Partition
			if subscribed {
				row.ErrorCode = kerr.GroupSubscribedToTopic.Code
			} else if s.offsets.committed[groupID].get(t.Topic, p.Partition) != nil ||
				s.offsets.isPending(groupID, t.Topic, p.Partition) {
				records = append(records, offsetTombstone(groupID, t.Topic, p.Partition))
			}
			a.Partitions = append(a.Partitions, row)
		}
		results = append(results, a)
	}
	out.Write(coord.Write{Records: records, AllowSplit: true, Done: func(out *coord.Output, err error) {
		out.Reply(func() {
			if err != nil {
				done(nil, responseCode(err))
				return
			}
			done(results, 0)
		})
	}})
}
