package console

import (
	"context"
	"net/http"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/httpapi"
)

// Health reports the cluster's problems.
type Health interface {
	// Status returns the cluster status, with at most maxPartitions unhealthy partitions, or false if it is unknown.
	Status(ctx context.Context, maxPartitions int) (httpapi.ClusterStatus, bool)
	// DamagedTopics returns the topics that have a damaged replica or an unacknowledged loss.
	DamagedTopics(ctx context.Context) []string
	// TopicProblems describes what keeps clients from reading or writing a topic.
	TopicProblems(ctx context.Context, t *metadata.TopicInfo) []httpapi.Problem
}

// maxUnhealthyShown is how many unhealthy partitions the page lists.
const maxUnhealthyShown = 50

// withRemedies orders problems as kbroker status does, and adds the same remedies.
func withRemedies(problems []httpapi.Problem) []string {
	shown := []string{}
	for _, p := range httpapi.ExplainProblems(problems) {
		shown = append(shown, p.String())
	}
	return shown
}

// clusterStatus returns what /cluster shows to every caller, with remedies.
func (c *call) clusterStatus(maxPartitions int) (httpapi.ClusterStatus, error) {
	status, ok := c.cfg.Health.Status(c.ctx, maxPartitions)
	if !ok {
		return status, statusErrorf(http.StatusServiceUnavailable, "the broker has not joined its cluster yet")
	}
	status.Problems, status.ProblemDetails = withRemedies(status.ProblemDetails), nil
	return status, nil
}

func (c *call) showCluster() (any, error) { return c.clusterStatus(maxUnhealthyShown) }

// showHealth returns the cluster's problems and its damaged topics.
func (c *call) showHealth() (any, error) {
	status, err := c.clusterStatus(0)
	if err != nil {
		return nil, err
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
	return withRemedies(c.cfg.Health.TopicProblems(c.ctx, t)), nil
}
