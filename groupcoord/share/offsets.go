package share

import (
	"slices"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// EachReady calls f for each topic, with the group's initialized partitions.
func (g *Group) EachReady(f func(id [16]byte, partitions []int32)) {
	for id, t := range g.states.ready.sorted() {
		f(id, t.partitions)
	}
}

// Alter sets the start offsets of an empty group (rule SHARE-22 in kafka-rules.md). done receives a result for each
// partition. If initialize is not nil, the caller must send it to the share coordinator and pass the response to
// Initialized.
func (g *Group) Alter(out *coord.Output, topics []kmsg.AlterShareGroupOffsetsRequestTopic,
	done func(rows []kmsg.AlterShareGroupOffsetsResponseTopic, initialize *kmsg.InitializeShareGroupStateRequest,
		err error)) {
	if len(g.Members) > 0 {
		out.Reply(func() { done(nil, nil, kerr.NonEmptyGroup) })
		return
	}

	// The share session of a removed member may use the state of an empty group. Each change of that state therefore
	// needs a higher epoch, which fences earlier writes.
	var records []coord.Record
	epoch := g.epoch
	if len(g.states.ready) > 0 {
		epoch++
		records = append(records, g.Record(modern.ShareMetadata, "", &groupValue{epoch, g.topicsHash}))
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
		requested := kmsg.NewInitializeShareGroupStateRequestTopic()
		requested.TopicID = id
		for _, p := range t.Partitions {
			result := kmsg.NewAlterShareGroupOffsetsResponseTopicPartition()
			result.Partition = p.Partition
			if p.Partition < 0 || p.Partition >= n {
				result.ErrorCode = kerr.UnknownTopicOrPartition.Code
				result.ErrorMessage = &kerr.UnknownTopicOrPartition.Description
			} else {
				to := kmsg.NewInitializeShareGroupStateRequestTopicPartition()
				to.Partition, to.StateEpoch, to.StartOffset = p.Partition, epoch, p.StartOffset
				requested.Partitions = append(requested.Partitions, to)
			}
			row.Partitions = append(row.Partitions, result)
		}
		rows = append(rows, row)
		if len(requested.Partitions) > 0 {
			r.Topics = append(r.Topics, requested)
			next.markInitializing(id, t.Topic, partitionNumbers(requested.Partitions))
		}
	}
	if len(r.Topics) == 0 {
		out.Reply(func() { done(rows, nil, nil) })
		return
	}
	out.Write(coord.Write{
		Records:  append(records, g.statesRecord(next)),
		Appended: func(*coord.Output) { g.markPending(r) },
		Done: func(out *coord.Output, err error) {
			if err != nil {
				g.clearPending(r)
				out.Reply(func() { done(nil, nil, err) })
				return
			}
			out.Reply(func() { done(rows, r, nil) })
		},
	})
}

// noOffsetsMessage is Kafka's message for a topic that a group has never read.
var noOffsetsMessage = "There is no offset information to delete."

// DeleteOffsets deletes an empty group's state for the given topics (SHARE-22). done receives an error for each topic
// whose state can't be deleted. If deleteReq is not nil, the caller must send it to the share coordinator and pass the
// deleted topics to Deleted.
func (g *Group) DeleteOffsets(out *coord.Output, names []string,
	done func(failed []kmsg.DeleteShareGroupOffsetsResponseTopic, deleteReq *kmsg.DeleteShareGroupStateRequest,
		err error)) {
	if len(g.Members) > 0 {
		out.Reply(func() { done(nil, nil, kerr.NonEmptyGroup) })
		return
	}
	next, deleteReq := g.states.clone(), topics{}
	var failed []kmsg.DeleteShareGroupOffsetsResponseTopic
	for _, name := range names {
		id, n, ok := g.Host.Topics.TopicByName(name)
		_, ready := next.ready[id]
		_, deleting := next.deleting[id]
		switch {
		case ok && ready:
			deleteReq.add(id, name, slices.Concat(next.ready[id].partitions, next.initializing[id].partitions))
			next.deleting[id] = name
			delete(next.ready, id)
			// Also cancel any initialization in progress, so that a late response doesn't mark the partitions as ready.
			delete(next.initializing, id)
		// The topic is already marked for deletion: an earlier request got no response, or the coordinator failed over. Retry
		// the deletion.
		case ok && deleting:
			deleteReq.add(id, name, partitionsUpTo(n))
		default:
			row := kmsg.NewDeleteShareGroupOffsetsResponseTopic()
			row.Topic, row.ErrorCode = name, kerr.UnknownTopicOrPartition.Code
			row.ErrorMessage = &noOffsetsMessage
			if !ok {
				row.ErrorMessage = &kerr.UnknownTopicOrPartition.Description
			}
			failed = append(failed, row)
		}
	}
	g.markDeleting(out, next, deleteReq, func(r *kmsg.DeleteShareGroupStateRequest, err error) { done(failed, r, err) })
}

// PrepareDeletion starts the deletion of the group, which requires the share coordinator to delete all of the group's
// state. deleteReq is nil if there is no state.
func (g *Group) PrepareDeletion(out *coord.Output, done func(deleteReq *kmsg.DeleteShareGroupStateRequest, err error)) {
	next, deleteReq := g.states.clone(), topics{}
	for _, m := range []topics{next.ready, next.initializing} {
		for id, t := range m {
			deleteReq.add(id, t.name, t.partitions)
			next.deleting[id] = t.name
			delete(m, id)
		}
	}
	for id, name := range next.deleting {
		if _, n, ok := g.Host.Topics.TopicByName(name); ok && len(deleteReq[id].partitions) == 0 {
			deleteReq.add(id, name, partitionsUpTo(n))
		}
	}
	g.markDeleting(out, next, deleteReq, done)
}

// markDeleting writes a record that marks the topics' state as being deleted, and then passes the DeleteShareGroupState
// request to done.
func (g *Group) markDeleting(out *coord.Output, next states, topics topics,
	done func(deleteReq *kmsg.DeleteShareGroupStateRequest, err error)) {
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

// Deleted records that the share coordinator has deleted the group's state for the given topics.
func (g *Group) Deleted(out *coord.Output, ids [][16]byte, done func(error)) {
	next := g.states.clone()
	for _, id := range ids {
		delete(next.deleting, id)
	}
	w := coord.Write{Done: func(out *coord.Output, err error) { out.Reply(func() { done(err) }) }}
	if len(next.deleting) != len(g.states.deleting) {
		w.Records = []coord.Record{g.statesRecord(next)}
	}
	out.Write(w)
}

// partitionsUpTo returns the partition numbers 0 to n-1.
func partitionsUpTo(n int32) []int32 {
	all := make([]int32, n)
	for p := range all {
		all[p] = int32(p)
	}
	return all
}
