package clusterlink

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/wake"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// maxForwards is how many batches a broker may have on their way to sources. More wait for their turn.
const maxForwards = 1024

// forked is why a topic of a writable link is promoted.
const forked = "it was written to here, and is no longer followed"

// maxHold is for how long a promotion keeps the writes of a forwarding link waiting. After it they are refused, well
// before a producer with the usual request timeout gives up and sends them again.
const maxHold = 5 * time.Second

// Forwards says whether a write to a link's topic goes on to its source. If the link is writable, it first makes the
// topic this cluster's own. If it forwards, it first waits for a promotion under way.
func (s *Service) Forwards(ctx context.Context, topic string) bool {
	state, name := s.Node.Image().FollowState(topic)
	switch l := s.running(name); {
	case l == nil:
	case l.Writable:
		l.fork(ctx, strings.Clone(topic), state)
	case l.Link.Forward:
		return l.awaitPromotion(ctx, topic, state) == metadata.Following
	}
	return false
}

// fork makes a topic this cluster's own.
func (l *link) fork(ctx context.Context, topic string, state metadata.FollowState) {
	if !state.InPromotion() && l.force(ctx, []metadata.MovedTopic{{Name: topic}}, forked) == nil {
		l.log.Warn("a topic is written to here, and is no longer followed", "topic", topic)
	}
	_ = l.Node.AwaitImage(ctx, func(img *metadata.Image) bool { // if that takes too long, the client tries again
		state, _ := img.FollowState(topic)
		return state == metadata.Promoted || state == ""
	})
}

// awaitPromotion returns the topic's state once no promotion is under way, or maxHold after that has begun. A refusal
// would pause producers for longer: some wait five seconds before they try again.
func (l *link) awaitPromotion(ctx context.Context, topic string, state metadata.FollowState) metadata.FollowState {
	if !state.InPromotion() {
		return state
	}
	f, _ := l.Node.Image().Followed(topic)
	age := max(time.Since(time.UnixMilli(f.Promotion.BegunMillis)), 0) // by another broker's clock
	ctx, cancel := context.WithTimeout(ctx, maxHold-age)
	defer cancel()
	_ = l.Node.AwaitImage(ctx, func(img *metadata.Image) bool { // the state tells how the wait has ended
		state, _ = img.FollowState(topic)
		return !state.InPromotion()
	})
	return state
}

// Forward sends a batch to the source. wait returns the source's answer once the copy has committed the batch, too.
func (s *Service) Forward(ctx context.Context, tp storage.TopicPartition,
	records []byte) (wait func() (storage.AppendInfo, error)) {
	var info storage.AppendInfo
	var err error
	select {
	case s.forwards <- struct{}{}:
	case <-ctx.Done():
		return func() (storage.AppendInfo, error) { return info, ctx.Err() }
	}
	done := make(chan struct{})
	go func() {
		info, err = s.forward(ctx, tp, records)
		<-s.forwards
		close(done)
	}()
	return func() (storage.AppendInfo, error) {
		<-done
		return info, err
	}
}

func (s *Service) forward(ctx context.Context, tp partition, records []byte) (info storage.AppendInfo, err error) {
	h, err := batch.ParseHeader(records)
	if err != nil {
		return info, err
	}
	_, name := s.Node.Image().FollowState(tp.Topic)
	if h.IsTransactional() {
		return info, metadata.Refuse(kerr.PolicyViolation, "The link %s doesn't forward transactions. Write them at the "+
			"source until the topic %s is promoted.", name, tp.Topic)
	}
	local, err := s.Node.Partition(tp.Topic, tp.Partition)
	if err == nil {
		_, err = local.CopyPosition()
	}
	if err != nil {
		return info, err
	}
	l := s.running(name)
	if l == nil || l.Paused {
		return info, replica.ErrNotLeader
	}
	if info, err = l.produce(ctx, tp, records); err != nil {
		return info, err
	}
	info.LastOffset = info.FirstOffset + int64(h.LastOffsetDelta)
	return info, awaitCopied(ctx, local, info.LastOffset)
}

// produce writes a batch at the source. Its producer id is one of this cluster's, which the source takes like any
// other.
func (l *link) produce(ctx context.Context, tp partition, records []byte) (info storage.AppendInfo, err error) {
	t := l.copier.shared.Load().topics[tp.Topic]
	if int(tp.Partition) >= len(t.leaders) || t.leaders[tp.Partition] < 0 {
		return info, replica.ErrNotLeader
	}
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis = -1, int32(askTime/time.Millisecond)
	// A copy of the bytes: if ctx ends, the client may still be sending them when the caller uses its own again.
	r.Topics = []kmsg.ProduceRequestTopic{{Topic: tp.Topic, TopicID: t.id,
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: append([]byte(nil), records...)}}}}
	resp, err := r.RequestWith(ctx, sourceBroker{l.source, t.leaders[tp.Partition]})
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return info, kerr.RequestTimedOut // nobody knows whether it was written
	}
	row := resp.Topics[0].Partitions[0]
	if row.ErrorCode != 0 {
		message := "The source of the link " + l.Name + " refuses it."
		if row.ErrorMessage != nil {
			message += " " + *row.ErrorMessage
		}
		return info, &metadata.Refusal{Kafka: metadata.KafkaError(row.ErrorCode), Message: message}
	}
	return storage.AppendInfo{FirstOffset: row.BaseOffset, LogAppendTimeMillis: row.LogAppendTime,
		LogStartOffset: row.LogStartOffset}, nil
}

type signal chan struct{}

func (s signal) Wake(int64, bool) { wake.Signal(s) }

// awaitCopied returns nil once the copy has committed the source's record at offset.
func awaitCopied(ctx context.Context, local *replica.Partition, offset int64) error {
	changed := make(signal, 1)
	local.Watch(changed)
	defer local.Unwatch(changed)
	for {
		reached := local.HighWatermark() > offset // first: after a seal, other records may be at that offset
		if _, err := local.CopyPosition(); err != nil || reached {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
