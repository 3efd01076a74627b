package share

import (
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EachReady calls f with the partitions that the share coordinator knows for the group, topic by topic.
func (g *Group) EachReady(f func(id [16]byte, partitions []int32)) {
	for id, t := range g.states.ready.sorted() {
		f(id, t.partitions)
	}
}

// Alter lets an empty group begin at other offsets (SHARE-22). done gets a row for each partition. initialize, if not
// nil, must be sent to the share coordinator, and its answer given to Initialized.
func (g *Group) Alter(out *coord.Output, topics []kmsg.AlterShareGroupOffsetsRequestTopic,
	done func(rows []kmsg.AlterShareGroupOffsetsResponseTopic, initialize *kmsg.InitializeShareGroupStateRequest,
		err error)) {
	if len(g.Members) > 0 {
		out.Reply(func() { done(nil, nil, kerr.NonEmptyGroup) })
		return
	}
	next := g.states.clone()
	r := kmsg.NewPtrInitializeShareGroupStateRequest()
	r.GroupID = g.ID
	rows := make([]kmsg.AlterShareGroupOffsetsResponseTopic, 0, len(topics))
	for _, t := range topics {
		row := kmsg.NewAlterShareGroupOffsetsResponseTopic()
		row.Topic = t.Topic
		id, n, _ := g.Host.Topics.TopicByName(t.Topic)
		row.TopicID = id
		asked := kmsg.NewInitializeShareGroupStateRequestTopic()
		asked.TopicID = id
		for _, p := range t.Partitions {
			answer := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			answer.Partition = p.Partition
			if p.Partition < 0 || p.Partition >= n {
				answer.ErrorCode = kerr.UnknownTopicOrPartition.Code
				answer.ErrorMessage = &kerr.UnknownTopicOrPartition.Description
			} else {
				to := kmsg.NewInitializeShareGroupStateRequestTopicPartition()
				to.Partition, to.StateEpoch, to.StartOffset = p.Partition, g.epoch, p.StartOffset
				asked.Partitions = append(asked.Partitions, to)
			}
			row.Partitions = append(row.Partitions, answer)
		}
		rows = append(rows, row)
		if len(asked.Partitions) > 0 {
			r.Topics = append(r.Topics, asked)
			next.expect(id, t.Topic, numbers(asked.Partitions))
		}
	}
	if len(r.Topics) == 0 {
		out.Reply(func() { done(rows, nil, nil) })
		return
	}
	out.Write(coord.Write{
		Records:  []coord.Record{g.statesRecord(next)},
		Appended: func(*coord.Output) { g.ask(r) },
		Done: func(out *coord.Output, err error) {
			if err != nil {
				g.answered(r)
				out.Reply(func() { done(nil, nil, err) })
				return
			}
			out.Reply(func() { done(rows, r, nil) })
		},
	})
}

// noOffsets is what Kafka says of a topic that a group has never read.
var noOffsets = "There is no offset information to delete."

// DeleteOffsets makes an empty group forget topics (SHARE-22). done gets a row for each topic that can't be forgotten.
// forget, if not nil, must be sent to the share coordinator, and the topics that it has forgotten given to Forgotten.
func (g *Group) DeleteOffsets(out *coord.Output, names []string,
	done func(failed []kmsg.DeleteShareGroupOffsetsResponseTopic, forget *kmsg.DeleteShareGroupStateRequest, err error)) {
	if len(g.Members) > 0 {
		out.Reply(func() { done(nil, nil, kerr.NonEmptyGroup) })
		return
	}
	next, forget := g.states.clone(), topics{}
	var failed []kmsg.DeleteShareGroupOffsetsResponseTopic
	for _, name := range names {
		id, n, ok := g.Host.Topics.TopicByName(name)
		_, ready := next.ready[id]
		_, going := next.going[id]
		switch {
		case ok && ready:
			forget.add(id, name, slices.Concat(next.ready[id].partitions, next.coming[id].partitions))
			next.going[id] = name
			delete(next.ready, id)
			delete(next.coming, id) // else they would be ready when an earlier question is answered
		case ok && going: // the share coordinator didn't answer, or this one has failed since
			forget.add(id, name, upTo(n))
		default:
			row := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			row.Topic, row.ErrorCode = name, kerr.UnknownTopicOrPartition.Code
			if row.ErrorMessage = &noOffsets; !ok {
				row.ErrorMessage = &kerr.UnknownTopicOrPartition.Description
			}
			failed = append(failed, row)
		}
	}
	g.forget(out, next, forget, func(r *kmsg.DeleteShareGroupStateRequest, err error) { done(failed, r, err) })
}

// ForgetAll prepares the deletion of the group: the share coordinator must forget all that it knows for it. forget is
// nil if that is nothing.
func (g *Group) ForgetAll(out *coord.Output, done func(forget *kmsg.DeleteShareGroupStateRequest, err error)) {
	next, forget := g.states.clone(), topics{}
	for _, m := range []topics{next.ready, next.coming} {
		for id, t := range m {
			forget.add(id, t.name, t.partitions)
			next.going[id] = t.name
			delete(m, id)
		}
	}
	for id, name := range next.going {
		if _, n, ok := g.Host.Topics.TopicByName(name); ok && len(forget[id].partitions) == 0 {
			forget.add(id, name, upTo(n))
		}
	}
	g.forget(out, next, forget, done)
}

// forget writes that topics are to be forgotten, and then returns the request for that.
func (g *Group) forget(out *coord.Output, next states, topics topics,
	done func(forget *kmsg.DeleteShareGroupStateRequest, err error)) {
	if len(topics) == 0 {
		out.Reply(func() { done(nil, nil) })
		return
	}
	r := kmsg.NewPtrDeleteShareGroupStateRequest()
	r.GroupID = g.ID
	for id, t := range topics.sorted() {
		topic := kmsg.NewDeleteShareGroupStateRequestTopic()
		topic.TopicID = id
		for _, p := range t.partitions {
			row := kmsg.NewDeleteShareGroupStateRequestTopicPartition()
			row.Partition = p
			topic.Partitions = append(topic.Partitions, row)
		}
		r.Topics = append(r.Topics, topic)
	}
	out.Write(coord.Write{Records: []coord.Record{g.statesRecord(next)}, Done: func(out *coord.Output, err error) {
		if err != nil {
			r = nil
		}
		out.Reply(func() { done(r, err) })
	}})
}

// Forgotten notes topics that the share coordinator has forgotten.
func (g *Group) Forgotten(out *coord.Output, ids [][16]byte, done func(error)) {
	next := g.states.clone()
	for _, id := range ids {
		delete(next.going, id)
	}
	w := coord.Write{Done: func(out *coord.Output, err error) { out.Reply(func() { done(err) }) }}
	if len(next.going) != len(g.states.going) {
		w.Records = []coord.Record{g.statesRecord(next)}
	}
	out.Write(w)
}

// upTo returns the numbers of n partitions.
func upTo(n int32) []int32 {
	all := make([]int32, n)
	for p := range all {
		all[p] = int32(p)
	}
	return all
}
