package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/wake"
)

const (
	// topicCheckInterval is the longest time between two checks for a missing topic.
	topicCheckInterval = 500 * time.Millisecond
	// leaveTimeout is how long leaving a group may take. The session timeout removes a member that fails to leave.
	leaveTimeout = 5 * time.Second
)

// waitingMember is a group member whose topic doesn't exist. The Java consumer joins its group regardless, whereas kgo
// joins only once it has found a topic. A waitingMember stands in for kgo until then, and never reads a partition.
type waitingMember interface {
	// heartbeat joins the group if necessary, and keeps the member in it. It reports whether the member has joined.
	heartbeat(ctx context.Context) (joined bool, err error)
	leave(ctx context.Context)
}

// waitingConfig is what a waitingMember sends to its coordinator.
type waitingConfig struct {
	client                 *kgo.Client
	group, topic           string
	instanceID             *string
	balancer               kgo.GroupBalancer
	sessionTimeoutMillis   int32
	rebalanceTimeoutMillis int32
}

// waitingConfigOf returns the settings with which a client will join its group.
func waitingConfigOf(client *kgo.Client, topic string) waitingConfig {
	cfg := waitingConfig{
		client:                 client,
		group:                  client.OptValue(kgo.ConsumerGroup).(string),
		topic:                  topic,
		balancer:               client.OptValue(kgo.Balancers).([]kgo.GroupBalancer)[0],
		sessionTimeoutMillis:   int32(client.OptValue(kgo.SessionTimeout).(time.Duration).Milliseconds()),
		rebalanceTimeoutMillis: int32(client.OptValue(kgo.RebalanceTimeout).(time.Duration).Milliseconds()),
	}
	if id := client.OptValue(kgo.InstanceID).(string); id != "" {
		cfg.instanceID = &id
	}
	return cfg
}

// awaitTopicAsMember keeps a waitingMember in the client's group while the topic is missing, and calls onJoined
// whenever it has joined. The client must not consume any topic yet.
func (c *call) awaitTopicAsMember(topic string, consumerProtocol bool, onJoined func()) {
	cfg := waitingConfigOf(c.client, topic)
	var member waitingMember = &classicWaitingMember{waitingConfig: cfg}
	if consumerProtocol {
		member = newConsumerWaitingMember(cfg)
	}
	interval := min(topicCheckInterval, c.client.OptValue(kgo.HeartbeatInterval).(time.Duration))

	// Even a static member leaves: on Kafka, its successor would otherwise inherit its empty assignment.
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), leaveTimeout)
		defer cancel()
		member.leave(ctx)
	}()
	for ; c.ctx.Err() == nil; wake.Sleep(c.ctx, interval) {
		missing, err := c.topicIsMissing(topic)
		if err == nil && !missing {
			return
		}

		joined := false
		if missing {
			joined, err = member.heartbeat(c.ctx)
		}
		if joined {
			onJoined()
		}
		if err != nil && !kerr.IsRetriable(err) && c.ctx.Err() == nil {
			fmt.Fprintf(c.Err, "waiting for topic %s: %s\n", topic, formatException(err))
		}
		if rejected, ok := errors.AsType[*kerr.Error](err); ok && !rejected.Retriable {
			return // kgo decides whether that is fatal; it can fall back to the classic protocol, for example
		}
	}
}

// topicIsMissing lets the broker create the topic, if the consumer would. It leaves other errors to kgo.
func (c *call) topicIsMissing(topic string) (bool, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	req.AllowAutoTopicCreation = c.client.OptValue(kgo.AllowAutoTopicCreation).(bool)
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return false, err
	}
	return len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code, nil
}
