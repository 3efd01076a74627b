package lookup

import (
	"cmp"
	"context"
	"strconv"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A BatchLimit is a producer's maximum batch size. It can be set after the client has connected.
type BatchLimit struct{ bytes atomic.Int32 }

const (
	// DefaultBatchBytes is the default maximum batch size.
	DefaultBatchBytes = 1_000_012
	// franz-go rejects a batch size limit outside this range.
	smallestBatch, largestBatch = 512, 90 << 20
)

// Option returns the client option that applies the limit.
func (l *BatchLimit) Option() kgo.Opt {
	return kgo.ProducerBatchMaxBytesFn(func(string) int32 { return cmp.Or(l.bytes.Load(), DefaultBatchBytes) })
}

// SetFromTopic sets the maximum batch size to a topic's max.message.bytes, or to limit if that is lower. It must be
// called before producing. If the config cannot be read, the batch size is unchanged.
func (l *BatchLimit) SetFromTopic(ctx context.Context, admin *kadm.Client, topic string, limit int64) {
	configs, err := TopicConfigs(ctx, admin, topic)
	if err != nil {
		return
	}
	if allowed, err := strconv.ParseInt(configs["max.message.bytes"], 10, 64); err == nil {
		l.bytes.Store(int32(max(min(allowed, limit, largestBatch), smallestBatch)))
	}
}
