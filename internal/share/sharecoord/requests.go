package sharecoord

import (
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests handles Kafka's share group state requests by converting them to one Operation per partition. A request
// without a group or without partitions gets an empty response, as in Kafka.
type Requests struct {
	// Do executes operations and returns a result for each.
	Do func(ops []*Operation)
}

// run executes operations, and calls done with their results.
func (r Requests) run(ops []*Operation, done func(results []Result)) {
	if len(ops) == 0 {
		done(nil)
		return
	}
	results := make([]Result, len(ops))
	var left atomic.Int64
	left.Store(int64(len(ops)))
	for i, op := range ops {
		op.Done = func(a Result) {
			results[i] = a
			if left.Add(-1) == 0 {
				done(results)
			}
		}
	}
	r.Do(ops)
}

// operations creates an operation for each partition of each topic. It returns none if a topic has no partitions.
func operations[T, P any](group string, topics []T, partitions func(*T) ([16]byte, []P),
	operation func(op *Operation, p *P)) (ops []*Operation) {
	if group == "" {
		return nil
	}
	n := 0
	for i := range topics {
		_, rows := partitions(&topics[i])
		if len(rows) == 0 {
			return nil
		}
		n += len(rows)
	}
	all := make([]Operation, n)
	ops = make([]*Operation, 0, n)
	for i := range topics {
		id, rows := partitions(&topics[i])
		for j := range rows {
			op := &all[len(ops)]
			op.Key = Key{Group: group, TopicID: id}
			operation(op, &rows[j])
			ops = append(ops, op)
		}
	}
	return ops
}

// forEachResult walks the results to build a response. It calls the first callback at the start of each topic, and the
// second for each of the topic's partitions. A partition that appears twice in the request is reported once, with the
// last result.
func forEachResult(ops []*Operation, results []Result, topic func(id [16]byte), row func(partition int32, a *Result)) {
	last := make(map[Key]int, len(results))
	for i := range results {
		last[ops[i].Key] = i
	}
	var current [16]byte
	started := false
	for i := range results {
		key := ops[i].Key
		if last[key] != i {
			continue
		}
		if !started || key.TopicID != current {
			topic(key.TopicID)
			current, started = key.TopicID, true
		}
		row(key.Partition, &results[i])
	}
}

func (a *Result) message() *string {
	if a.Code == 0 {
		return nil
	}
	return &a.Message
}

// Initialize handles InitializeShareGroupState.
func (r Requests) Initialize(req *kmsg.InitializeShareGroupStateRequest,
	done func(*kmsg.InitializeShareGroupStateResponse)) {
	ops := operations(req.GroupID, req.Topics,
		func(t *kmsg.InitializeShareGroupStateRequestTopic) ([16]byte,
			[]kmsg.InitializeShareGroupStateRequestTopicPartition) {
			return t.TopicID, t.Partitions
		}, func(op *Operation, p *kmsg.InitializeShareGroupStateRequestTopicPartition) {
			op.Kind, op.Key.Partition, op.StateEpoch, op.StartOffset = Initialize, p.Partition, p.StateEpoch, p.StartOffset
		})
	r.run(ops, func(results []Result) {
		resp := req.ResponseKind().(*kmsg.InitializeShareGroupStateResponse)
		forEachResult(ops, results, func(id [16]byte) {
			resp.Topics = append(resp.Topics, kmsg.InitializeShareGroupStateResponseTopic{TopicID: id})
		}, func(partition int32, a *Result) {
			t := &resp.Topics[len(resp.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.InitializeShareGroupStateResponseTopicPartition{
				Partition: partition, ErrorCode: a.Code, ErrorMessage: a.message()})
		})
		done(resp)
	})
}

// Read handles ReadShareGroupState.
func (r Requests) Read(req *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse)) {
	ops := operations(req.GroupID, req.Topics,
		func(t *kmsg.ReadShareGroupStateRequestTopic) ([16]byte, []kmsg.ReadShareGroupStateRequestTopicPartition) {
			return t.TopicID, t.Partitions
		}, func(op *Operation, p *kmsg.ReadShareGroupStateRequestTopicPartition) {
			op.Kind, op.Key.Partition, op.LeaderEpoch = Read, p.Partition, p.LeaderEpoch
		})
	r.run(ops, func(results []Result) {
		resp := req.ResponseKind().(*kmsg.ReadShareGroupStateResponse)
		forEachResult(ops, results, func(id [16]byte) {
			resp.Topics = append(resp.Topics, kmsg.ReadShareGroupStateResponseTopic{TopicID: id})
		}, func(partition int32, a *Result) {
			row := kmsg.ReadShareGroupStateResponseTopicPartition{Partition: partition, ErrorCode: a.Code,
				ErrorMessage: a.message(), StateEpoch: a.StateEpoch, StartOffset: a.StartOffset}
			for _, b := range a.Batches {
				row.StateBatches = append(row.StateBatches, kmsg.ReadShareGroupStateResponseTopicPartitionStateBatch{
					FirstOffset: b.First, LastOffset: b.Last, DeliveryState: b.State, DeliveryCount: b.Count})
			}
			t := &resp.Topics[len(resp.Topics)-1]
			t.Partitions = append(t.Partitions, row)
		})
		done(resp)
	})
}

// Write handles WriteShareGroupState.
func (r Requests) Write(req *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse)) {
	ops := operations(req.GroupID, req.Topics,
		func(t *kmsg.WriteShareGroupStateRequestTopic) ([16]byte, []kmsg.WriteShareGroupStateRequestTopicPartition) {
			return t.TopicID, t.Partitions
		}, func(op *Operation, p *kmsg.WriteShareGroupStateRequestTopicPartition) {
			op.Kind, op.Key.Partition, op.StateEpoch, op.LeaderEpoch, op.StartOffset, op.CompleteCount = Write, p.Partition,
				p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount
			for _, b := range p.StateBatches {
				op.Batches = append(op.Batches, Batch{First: b.FirstOffset, Last: b.LastOffset, State: b.DeliveryState,
					Count: b.DeliveryCount})
			}
		})
	r.run(ops, func(results []Result) {
		resp := req.ResponseKind().(*kmsg.WriteShareGroupStateResponse)
		forEachResult(ops, results, func(id [16]byte) {
			resp.Topics = append(resp.Topics, kmsg.WriteShareGroupStateResponseTopic{TopicID: id})
		}, func(partition int32, a *Result) {
			t := &resp.Topics[len(resp.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.WriteShareGroupStateResponseTopicPartition{
				Partition: partition, ErrorCode: a.Code, ErrorMessage: a.message()})
		})
		done(resp)
	})
}

// Delete handles DeleteShareGroupState.
func (r Requests) Delete(req *kmsg.DeleteShareGroupStateRequest, done func(*kmsg.DeleteShareGroupStateResponse)) {
	ops := operations(req.GroupID, req.Topics,
		func(t *kmsg.DeleteShareGroupStateRequestTopic) ([16]byte, []kmsg.DeleteShareGroupStateRequestTopicPartition) {
			return t.TopicID, t.Partitions
		}, func(op *Operation, p *kmsg.DeleteShareGroupStateRequestTopicPartition) {
			op.Kind, op.Key.Partition = Delete, p.Partition
		})
	r.run(ops, func(results []Result) {
		resp := req.ResponseKind().(*kmsg.DeleteShareGroupStateResponse)
		forEachResult(ops, results, func(id [16]byte) {
			resp.Topics = append(resp.Topics, kmsg.DeleteShareGroupStateResponseTopic{TopicID: id})
		}, func(partition int32, a *Result) {
			t := &resp.Topics[len(resp.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.DeleteShareGroupStateResponseTopicPartition{
				Partition: partition, ErrorCode: a.Code, ErrorMessage: a.message()})
		})
		done(resp)
	})
}

// Summary handles ReadShareGroupStateSummary.
func (r Requests) Summary(req *kmsg.ReadShareGroupStateSummaryRequest,
	done func(*kmsg.ReadShareGroupStateSummaryResponse)) {
	ops := operations(req.GroupID, req.Topics,
		func(t *kmsg.ReadShareGroupStateSummaryRequestTopic) ([16]byte,
			[]kmsg.ReadShareGroupStateSummaryRequestTopicPartition) {
			return t.TopicID, t.Partitions
		}, func(op *Operation, p *kmsg.ReadShareGroupStateSummaryRequestTopicPartition) {
			op.Kind, op.Key.Partition = Summarize, p.Partition
		})
	r.run(ops, func(results []Result) {
		resp := req.ResponseKind().(*kmsg.ReadShareGroupStateSummaryResponse)
		forEachResult(ops, results, func(id [16]byte) {
			resp.Topics = append(resp.Topics, kmsg.ReadShareGroupStateSummaryResponseTopic{TopicID: id})
		}, func(partition int32, a *Result) {
			row := kmsg.NewReadShareGroupStateSummaryResponseTopicPartition()
			row.Partition, row.ErrorCode, row.ErrorMessage = partition, a.Code, a.message()
			if a.Code == 0 {
				row.StateEpoch, row.LeaderEpoch, row.StartOffset, row.DeliveryCompleteCount = a.StateEpoch, a.LeaderEpoch,
					a.StartOffset, a.CompleteCount
			}
			t := &resp.Topics[len(resp.Topics)-1]
			t.Partitions = append(t.Partitions, row)
		})
		done(resp)
	})
}
