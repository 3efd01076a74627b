package handlers

import (
	"encoding/binary"
	"fmt"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestProduce_pipelined_requests_get_the_same_responses_as_separate_ones(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 2)
		v := values([]byte("v"))
		to := func(topic string, acks int16, records ...[]byte) *kmsg.ProduceRequest {
			req := produceRequestTo(topic, metadata.TopicID{}, records...)
			req.Acks = acks
			return req
		}
		damaged := values([]byte("v"))
		damaged[len(damaged)-1] ^= 1
		requests := []struct {
			*kmsg.ProduceRequest
			offsets []int64     // of each partition; -1 means rejected
			code    *kerr.Error // of those that are rejected
		}{
			{to("t", -1, v, v), []int64{0, 0}, nil},
			{to("t", 1, v), []int64{1}, nil},
			{to("t", -1, v, v), []int64{2, 1}, nil},
			{to("t", -1, damaged, v), []int64{-1, 2}, kerr.CorruptMessage},
			{to("none", -1, v), []int64{-1}, kerr.UnknownTopicOrPartition},
			{to("t", 7, v), []int64{-1}, kerr.InvalidRequiredAcks},
			{to("t", -1, v), []int64{3}, nil},
			{to("t", -1, v), []int64{4}, nil},
		}

		var frames []byte
		for i, r := range requests {
			r.SetVersion(9)
			frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, r.ProduceRequest, int32(i))...)
		}
		if _, err := b.client.conn.Write(frames); err != nil {
			t.Fatal(err)
		}

		for i, r := range requests {
			frame := b.client.frame()
			expect.RequireEqual(t, "correlation ID of the next response", int32(binary.BigEndian.Uint32(frame)), int32(i))
			resp := kmsg.NewPtrProduceResponse()
			resp.SetVersion(9)
			testkit.Check(t, resp.ReadFrom(frame[5:]))
			for j, row := range resp.Topics[0].Partitions {
				var code *kerr.Error
				if r.offsets[j] < 0 {
					code = r.code
				}
				what := fmt.Sprintf("request %d, partition %d", i, j)
				expect.ErrorCode(t, what, row.ErrorCode, code)
				expect.Equal(t, what+": base offset", row.BaseOffset, r.offsets[j])
			}
		}
	})
}

// With acks=0, an error closes the connection. Requests that were pipelined after it aren't appended.
func TestProduce_PROD_02_requests_behind_a_failed_one_with_acks_0_are_not_appended(t *testing.T) {
	bubble(t, func(t *testing.T, b *dataBroker) {
		b.create("t", 1)
		var frames []byte
		for i, topic := range []string{"t", "none", "t"} {
			req := produceRequestTo(topic, metadata.TopicID{}, values([]byte("v")))
			req.SetVersion(9)
			if topic == "none" {
				req.Acks = 0
			}
			frames = append(frames, kmsg.NewRequestFormatter().AppendRequest(nil, req, int32(i))...)
		}
		if _, err := b.client.conn.Write(frames); err != nil {
			t.Fatal(err)
		}

		b.client.frame()
		b.client.wantClosed("a failed Produce with acks=0")
		expect.Equal(t, "log end offset", b.logEnd("t", 0), 1)
	})
}
