package sharecoord

import (
	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// writeVersion and summaryVersion are the versions of WriteShareGroupState and ReadShareGroupStateSummary that brokers
	// send each other. They are the first ones with DeliveryCompleteCount.
	writeVersion, summaryVersion = 1, 1
	// maxPartitionsPerRequest and maxBatchesPerRequest limit the share partitions and the state batches in one request.
	maxPartitionsPerRequest, maxBatchesPerRequest = 1_000, 10_000
)

// partitionKey identifies a share partition within a request. A request covers only one group.
type partitionKey struct {
	topicID   [16]byte
	partition int32
}

func (k Key) partitionKey() partitionKey { return partitionKey{k.TopicID, k.Partition} }

// countForRequest returns how many of the waiting operations can go into one request. They must have the same kind and
// group, and be for distinct share partitions.
func countForRequest(waiting []*routedOp) (n int) {
	seen := map[partitionKey]bool{}
	batches := 0
	for _, x := range waiting[:min(len(waiting), maxPartitionsPerRequest)] {
		batches += len(x.Batches)
		if n > 0 && (x.Kind != waiting[0].Kind || x.Key.Group != waiting[0].Key.Group || seen[x.Key.partitionKey()] ||
			batches > maxBatchesPerRequest) {
			break
		}
		seen[x.Key.partitionKey()] = true
		n++
	}
	return n
}

// buildRequest builds a request from the first n operations. Each operation gets its own topic entry, so a topic may
// appear more than once.
func buildRequest(waiting []*routedOp) (r kmsg.Request, n int) {
	n = countForRequest(waiting)
	ops, group := waiting[:n], waiting[0].Key.Group
	switch waiting[0].Kind {
	case Initialize:
		req := kmsg.NewPtrInitializeShareGroupStateRequest()
		req.GroupID = group
		for _, x := range ops {
			req.Topics = append(req.Topics, kmsg.InitializeShareGroupStateRequestTopic{TopicID: x.Key.TopicID,
				Partitions: []kmsg.InitializeShareGroupStateRequestTopicPartition{{Partition: x.Key.Partition,
					StateEpoch: x.StateEpoch, StartOffset: x.StartOffset}}})
		}
		return req, n
	case Read:
		req := kmsg.NewPtrReadShareGroupStateRequest()
		req.GroupID = group
		for _, x := range ops {
			req.Topics = append(req.Topics, kmsg.ReadShareGroupStateRequestTopic{TopicID: x.Key.TopicID,
				Partitions: []kmsg.ReadShareGroupStateRequestTopicPartition{{Partition: x.Key.Partition,
					LeaderEpoch: x.LeaderEpoch}}})
		}
		return req, n
	case Write:
		req := kmsg.NewPtrWriteShareGroupStateRequest()
		req.Version, req.GroupID = writeVersion, group
		for _, x := range ops {
			p := kmsg.WriteShareGroupStateRequestTopicPartition{Partition: x.Key.Partition, StateEpoch: x.StateEpoch,
				LeaderEpoch: x.LeaderEpoch, StartOffset: x.StartOffset, DeliveryCompleteCount: x.CompleteCount}
			for _, b := range x.Batches {
				p.StateBatches = append(p.StateBatches, kmsg.WriteShareGroupStateRequestTopicPartitionStateBatch{
					FirstOffset: b.First, LastOffset: b.Last, DeliveryState: b.State, DeliveryCount: b.Count})
			}
			req.Topics = append(req.Topics, kmsg.WriteShareGroupStateRequestTopic{TopicID: x.Key.TopicID,
				Partitions: []kmsg.WriteShareGroupStateRequestTopicPartition{p}})
		}
		return req, n
	case Delete:
		req := kmsg.NewPtrDeleteShareGroupStateRequest()
		req.GroupID = group
		for _, x := range ops {
			req.Topics = append(req.Topics, kmsg.DeleteShareGroupStateRequestTopic{TopicID: x.Key.TopicID,
				Partitions: []kmsg.DeleteShareGroupStateRequestTopicPartition{{Partition: x.Key.Partition}}})
		}
		return req, n
	default:
		req := kmsg.NewPtrReadShareGroupStateSummaryRequest()
		req.Version, req.GroupID = summaryVersion, group
		if waiting[0].Kind == reload {
			interbroker.SetShareReload(req)
		}
		for _, x := range ops {
			req.Topics = append(req.Topics, kmsg.ReadShareGroupStateSummaryRequestTopic{TopicID: x.Key.TopicID,
				Partitions: []kmsg.ReadShareGroupStateSummaryRequestTopicPartition{{Partition: x.Key.Partition}}})
		}
		return req, n
	}
}

// resultsOf returns the results in a response.
func resultsOf(resp kmsg.Response) map[partitionKey]Result {
	results := map[partitionKey]Result{}
	add := func(id [16]byte, partition int32, code int16, message *string, a Result) {
		a.Code = code
		if message != nil {
			a.Message = *message
		}
		results[partitionKey{id, partition}] = a
	}
	switch r := resp.(type) {
	case *kmsg.InitializeShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, Result{})
			}
		}
	case *kmsg.ReadShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				a := Result{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset}
				for _, b := range p.StateBatches {
					a.Batches = append(a.Batches, Batch{First: b.FirstOffset, Last: b.LastOffset, State: b.DeliveryState,
						Count: b.DeliveryCount})
				}
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, a)
			}
		}
	case *kmsg.WriteShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, Result{})
			}
		}
	case *kmsg.DeleteShareGroupStateResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, Result{})
			}
		}
	case *kmsg.ReadShareGroupStateSummaryResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				add(t.TopicID, p.Partition, p.ErrorCode, p.ErrorMessage, Result{StateEpoch: p.StateEpoch,
					LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset, CompleteCount: p.DeliveryCompleteCount})
			}
		}
	}
	return results
}
