package handlers

import (
	"encoding/binary"
	"testing"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Pipelined requests get the same responses as if each had been sent on its own.
func TestProduce_pipelined_requests(t *testing.T) {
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
			offsets []int64 // of each partition; -1 means rejected
			code    int16   // of those that are rejected
		}{
			{to("t", -1, v, v), []int64{0, 0}, 0},
			{to("t", 1, v), []int64{1}, 0},
			{to("t", -1, v, v), []int64{2, 1}, 0},
			{to("t", -1, damaged, v), []int64{-1, 2}, kerr.CorruptMessage.Code},
			{to("none", -1, v), []int64{-1}, kerr.UnknownTopicOrPartition.Code},
			{to("t", 7, v), []int64{-1}, kerr.InvalidRequiredAcks.Code},
			{to("t", -1, v), []int64{3}, 0},
			{to("t", -1, v), []int64{4}, 0},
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
			if id := int32(binary.BigEndian.Uint32(frame)); id != int32(i) {
				t.Fatalf("answer %d at place %d", id, i)
			}
			resp := kmsg.NewPtrProduceResponse()
			resp.SetVersion(9)
			testkit.Check(t, resp.ReadFrom(frame[5:]))
			for j, row := range resp.Topics[0].Partitions {
				code := int16(0)
				if r.offsets[j] < 0 {
					code = r.code
				}
				if row.BaseOffset != r.offsets[j] || row.ErrorCode != code {
					t.Errorf("request %d, partition %d: error %d, offset %d; want %d, %d", i, j, row.ErrorCode, row.BaseOffset,
						code, r.offsets[j])
				}
			}
		}
	})
}

// With acks=0, an error closes the connection. Requests that were pipelined after it aren't appended.
func TestProduce_PROD_02_requests_behind_an_error_without_a_response(t *testing.T) {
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
		b.client.closed()
		if end := b.logEnd("t", 0); end != 1 {
			t.Errorf("the log ends at %d", end)
		}
	})
}
