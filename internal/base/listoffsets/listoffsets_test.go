package listoffsets

import (
	"context"
	"io"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/offsetspec"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestQuery_lists_each_topic_once(t *testing.T) {
	r := Query{Partitions: []Partition{{"a", 0}, {"b", 0}, {"a", 1}}, Timestamp: offsetspec.EarliestLocal,
		ReadCommitted: true, LeaderEpochs: map[Partition]int32{{"a", 1}: 0}}.Request()
	epochs := map[string][]int32{}
	for _, topic := range r.Topics {
		for _, p := range topic.Partitions {
			epochs[topic.Topic] = append(epochs[topic.Topic], p.CurrentLeaderEpoch)
			expect.Equal(t, "timestamp", p.Timestamp, offsetspec.EarliestLocal)
		}
	}
	expect.Equal(t, "topics", len(r.Topics), 2)
	expect.Equal(t, "leader epochs", epochs, map[string][]int32{"a": {-1, 0}, "b": {-1}})
	expect.Equal(t, "version", r.Version, 8)
	expect.Equal(t, "replica ID", r.ReplicaID, -1)
	expect.Equal(t, "isolation level", r.IsolationLevel, 1)
}

func TestQuery_has_a_result_for_each_partition(t *testing.T) {
	partial := &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{{Topic: "a",
		Partitions: []kmsg.ListOffsetsResponseTopicPartition{
			{Partition: 0, Offset: 5}, {Partition: 1, ErrorCode: kerr.FencedLeaderEpoch.Code}}}}}
	q := Query{Partitions: []Partition{{"a", 0}, {"a", 1}, {"a", 2}}}
	for failure, want := range map[error]error{nil: ErrOmitted, io.EOF: io.EOF} {
		results, err := q.Send(t.Context(), RequestorFunc(func(context.Context, kmsg.Request) (kmsg.Response, error) {
			return partial, failure
		}))
		expect.ErrorIs(t, "the request", err, failure)
		expect.Equal(t, "a partition with an offset", results[Partition{"a", 0}], Result{Offset: 5})
		expect.ErrorIs(t, "a partition with an error", results[Partition{"a", 1}].Err, kerr.FencedLeaderEpoch)
		expect.ErrorIs(t, "an omitted partition", results[Partition{"a", 2}].Err, want)
	}
	expect.ErrorIs(t, "no response", q.Results(nil, io.EOF)[Partition{"a", 0}].Err, io.EOF)
}
