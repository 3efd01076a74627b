package lookup

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// isDenied reports whether a topic's authorized operations show that the client may not perform an operation. An
// optional request is omitted then, because its denial would be a false alarm in the broker's log. The topic must come
// from a request with kadm.WithAuthorizedOps.
func isDenied(topic kadm.TopicDetail, operation kadm.ACLOperation) bool {
	reported := len(topic.AuthorizedOperations) > 0 // since Kafka 2.3
	return reported && !slices.Contains(topic.AuthorizedOperations, operation)
}
