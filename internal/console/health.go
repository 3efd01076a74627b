package console

import (
	"context"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// Health reports the cluster's problems. A problem may end with a remedy: see httpapi.WithRemedy.
type Health interface {
	// Status returns the cluster status, with at most maxPartitions unhealthy partitions, or false if it is unknown.
	Status(ctx context.Context, maxPartitions int) (httpapi.ClusterStatus, bool)
	// DamagedTopics returns the topics that have a damaged replica or an unacknowledged loss.
	DamagedTopics(ctx context.Context) []string
	// TopicProblems describes a topic's offline partitions, damaged replicas and unacknowledged losses.
	TopicProblems(ctx context.Context, t *metadata.TopicInfo) []string
}

// showHealth returns the damaged topics, and the problems that /cluster shows to every caller.
func (c *call) showHealth() (any, error) {
	status, ok := c.cfg.Health.Status(c.ctx, 0)
	if !ok {
		return nil, statusErrorf(http.StatusServiceUnavailable, "the broker has not joined its cluster yet")
	}
	damaged := slices.DeleteFunc(append([]string{}, c.cfg.Health.DamagedTopics(c.ctx)...),
		func(topic string) bool { return !c.canDescribe(onTopic, topic) })
	return map[string][]string{"problems": status.Problems, "damaged": damaged}, nil
}

func (c *call) showTopicProblems() (any, error) {
	t, err := c.topic(kmsg.ACLOperationDescribe)
	if err != nil {
		return nil, err
	}
	return append([]string{}, c.cfg.Health.TopicProblems(c.ctx, t)...), nil
}
