package java

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	settlePause   = 5 * time.Millisecond
	settleTimeout = defaultStepMillis * time.Millisecond
)

// settler waits until a Kafka has done what it has answered: its broker hears of a change after the controller.
type settler struct{ cl *kgo.Client }

func newSettler(t *testing.T, addr string) *settler {
	return &settler{testkit.ClientOf(t, addr, kgo.MetadataMinAge(2*settlePause), kgo.DisableClientMetrics(),
		kgo.RetryBackoffFn(func(int) time.Duration { return settlePause }))}
}

// after waits for what a step has changed. A nil settler doesn't: kbroker has to be ready when it answers.
func (s *settler) after(ctx context.Context, st step, r result) error {
	if s == nil || st.tool == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	if err := s.awaitMetadata(ctx); err != nil {
		return fmt.Errorf("waiting for Kafka's metadata: %w", err)
	}
	if i := slices.Index(st.args, "--topic"); r.Exit == 0 && i >= 0 && slices.Contains(st.args, "--create") {
		return s.awaitLed(ctx, st.args[i+1])
	}
	return nil
}

// awaitMetadata waits until the broker has all that is committed. The epoch of its features is its offset.
func (s *settler) awaitMetadata(ctx context.Context) error {
	ask := kmsg.NewPtrDescribeQuorumRequest()
	ask.Topics = []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	quorum, err := ask.RequestWith(ctx, s.cl.SeedBrokers()[0])
	if err != nil || len(quorum.Topics) == 0 {
		return errors.Join(errors.New("the quorum isn't described"), err)
	}
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.ClientSoftwareName, versions.ClientSoftwareVersion = "test", "1"
	return testkit.Retry(ctx, settleTimeout, func() error {
		applied, err := versions.RequestWith(ctx, s.cl.SeedBrokers()[0])
		if err != nil {
			return testkit.Permanent(err)
		}
		if applied.FinalizedFeaturesEpoch < quorum.Topics[0].Partitions[0].HighWatermark-1 {
			return errors.New("the broker is behind the controller")
		}
		return nil
	})
}

// awaitLed waits until the broker leads all partitions of a new topic. Before that it can refuse a producer's first
// batch and take the second, and the producer is stuck for minutes (docs/reference/differences.md).
func (s *settler) awaitLed(ctx context.Context, topic string) error {
	return testkit.Retry(ctx, settleTimeout, func() error {
		ends, err := kadm.NewClient(s.cl).ListEndOffsets(ctx, topic)
		if err == nil && ends.Error() == nil && len(ends[topic]) > 0 {
			return nil
		}
		return errors.Join(fmt.Errorf("%s isn't led", topic), err)
	})
}
