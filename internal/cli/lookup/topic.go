package lookup

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// TopicConfigs returns a topic's effective configs to a client that may not be authorized to read them, such as a
// producer. It then returns kerr.TopicAuthorizationFailed, without causing a denial in the broker's log.
func TopicConfigs(ctx context.Context, admin *kadm.Client, topic string) (map[string]string, error) {
	described, err := admin.Metadata(kadm.WithAuthorizedOps(ctx), topic)
	if err != nil {
		return nil, err
	}
	if isDenied(described.Topics[topic], kadm.OpDescribeConfigs) {
		return nil, kerr.TopicAuthorizationFailed
	}

	found, err := admin.DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return nil, err
	}
	resource, err := found.On(topic, func(r *kadm.ResourceConfig) error { return r.Err })
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, c := range resource.Configs {
		values[c.Key] = c.MaybeValue()
	}
	return values, nil
}

// TopicError returns an error if the broker has listed a topic without describing it. It then has no partitions.
func TopicError(t kadm.TopicDetail) error {
	if t.Err != nil {
		return fmt.Errorf("cannot describe topic %s: %w", t.Topic, t.Err)
	}
	return nil
}
