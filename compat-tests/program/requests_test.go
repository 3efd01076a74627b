package program

import (
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceOf returns a produce request with one record.
func produceOf(topic string, acks int16, value []byte) *kmsg.ProduceRequest {
	return testkit.ProduceRequest(topic, 0, acks, batch.NewBuilder().Append(time.Now().UnixMilli(), nil, value).Build())
}

func errorOf(resp any) int16 { return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode }
