package native

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
)

// explainInvalidTopic adds the broker's reason to an error that rejects a topic's name. A Metadata response has no
// message, so it asks the broker to validate the topic's creation.
func (s *Session) explainInvalidTopic(ctx context.Context, topic string, err error) error {
	if !errors.Is(err, kerr.InvalidTopicException) {
		return err
	}
	results, _ := s.admin.ValidateCreateTopics(ctx, -1, -1, nil, topic) // without a response, err stays as it is
	if r := results[topic]; errors.Is(r.Err, kerr.InvalidTopicException) && r.ErrMessage != "" {
		return fmt.Errorf("%s: %s", kerr.InvalidTopicException.Message, r.ErrMessage)
	}
	return err
}
