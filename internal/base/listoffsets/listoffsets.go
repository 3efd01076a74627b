// Package listoffsets builds a client's ListOffsets requests and reads their responses. The caller chooses the broker
// and the timeout.
package listoffsets

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
)

// ErrOmitted is the error of a partition that a response doesn't mention.
var ErrOmitted = errors.New("the broker's response has no result for the requested topic, partition or group")

// Partition identifies a partition.
type Partition struct {
	Topic     string
	Partition int32
}

// A Query asks for one offset in each of some partitions.
type Query struct {
	// Partitions must not contain duplicates.
	Partitions []Partition
	// Timestamp is a time in milliseconds since the epoch, or a constant of package offsetspec.
	Timestamp     int64
	ReadCommitted bool
	// LeaderEpochs holds the leader epochs that partitions must have. Partitions without an entry may have any.
	LeaderEpochs map[Partition]int32
}

// Result is the result of a Query for one partition.
type Result struct {
	// Offset is -1 if the partition has no such offset.
	Offset          int64
	TimestampMillis int64
	LeaderEpoch     int32
	// Version is that of the response. Below Query.Version, the broker may have taken a constant for a time.
	Version int16
	Err     error
}

// Send returns a result for each partition, even if the request fails. It then also returns the request's error. A
// kgo.Client splits the request among the leaders, and the results of those that responded remain valid.
func (q Query) Send(ctx context.Context, to kmsg.Requestor) (map[Partition]Result, error) {
	if len(q.Partitions) == 0 {
		return nil, nil
	}
	response, err := to.Request(ctx, q.Request())
	return q.Results(response, err), err
}

// Version returns the version of the request, unless the requestor negotiates one.
func (q Query) Version() int16 {
	switch q.Timestamp {
	case offsetspec.EarliestLocal:
		return 8
	case offsetspec.LatestTiered:
		return 9
	case offsetspec.EarliestPendingUpload:
		return 11
	}
	return 7
}

// Request returns the query's request, for a caller that can't use Send.
func (q Query) Request() *kmsg.ListOffsetsRequest {
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = q.Version()
	r.ReplicaID = -1
	if q.ReadCommitted {
		r.IsolationLevel = 1
	}

	indexes := map[string]int{}
	for _, id := range q.Partitions {
		i, isListed := indexes[id.Topic]
		if !isListed {
			i = len(r.Topics)
			indexes[id.Topic] = i
			r.Topics = append(r.Topics, kmsg.ListOffsetsRequestTopic{Topic: id.Topic})
		}
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition = id.Partition
		p.Timestamp = q.Timestamp
		if epoch, ok := q.LeaderEpochs[id]; ok {
			p.CurrentLeaderEpoch = epoch
		}
		r.Topics[i].Partitions = append(r.Topics[i].Partitions, p)
	}
	return r
}

// Results returns a result for each partition, from the outcome of the query's request. The response may be nil.
func (q Query) Results(response kmsg.Response, err error) map[Partition]Result {
	results := make(map[Partition]Result, len(q.Partitions))
	for _, id := range q.Partitions {
		results[id] = Result{Err: cmp.Or(err, ErrOmitted)}
	}
	listed, _ := response.(*kmsg.ListOffsetsResponse)
	if listed == nil {
		return results
	}
	for _, t := range listed.Topics {
		for _, p := range t.Partitions {
			results[Partition{t.Topic, p.Partition}] = Result{Offset: p.Offset, TimestampMillis: p.Timestamp,
				LeaderEpoch: p.LeaderEpoch, Version: listed.Version, Err: kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	return results
}

// RequestorFunc makes a function a kmsg.Requestor.
type RequestorFunc func(context.Context, kmsg.Request) (kmsg.Response, error)

// Request calls f.
func (f RequestorFunc) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	return f(ctx, r)
}
