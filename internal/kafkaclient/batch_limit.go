package kafkaclient

import (
	"cmp"
	"context"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A BatchLimit is how large batches of records may be. It is an option of a client that needs to have connected before
// the limit can be known.
type BatchLimit struct{ bytes atomic.Int32 }

const (
	// UsualBatch is how large a batch may be where nothing else is known.
	UsualBatch = 1_000_012
	// The client takes no limits beyond these.
	smallestBatch, largestBatch = 512, 90 << 20
)

// Option makes a client keep to the limit.
func (l *BatchLimit) Option() kgo.Opt {
	return kgo.ProducerBatchMaxBytesFn(func(string) int32 { return cmp.Or(l.bytes.Load(), UsualBatch) })
}

// Follow sets the limit to what a topic allows, but not beyond most. It must be called before records are produced. A
// topic that doesn't say leaves the limit as it is.
func (l *BatchLimit) Follow(ctx context.Context, admin *kadm.Client, topic string, most int64) {
	found, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return
	}
	settings, err := found.On(topic, nil)
	if err != nil {
		return
	}
	for _, s := range settings.Configs {
		if allowed, err := strconv.ParseInt(s.MaybeValue(), 10, 64); err == nil && s.Key == "max.message.bytes" {
			l.bytes.Store(int32(max(min(allowed, most, largestBatch), smallestBatch)))
		}
	}
}
