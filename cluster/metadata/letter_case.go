package metadata

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// caseCollisionCause ends the message that rejects a topic because of Env.FoldsCase. It must not change, because
// brokers of other releases recognize the controller's rejection by it.
const caseCollisionCause = "the names differ only in case, which the broker's file system ignores. " +
	"Choose another name, or use a case-sensitive file system."

// IsCaseCollision reports whether a topic was rejected because its name differs from another one only in case.
func (r *APIError) IsCaseCollision() bool {
	return r != nil && strings.HasSuffix(r.Message, caseCollisionCause)
}

// checkCase rejects a topic whose partitions would share their directories with those of an existing topic, an internal
// topic, or a topic that the same request creates.
func (c *topicCreation) checkCase(name string) *APIError {
	if !c.env.FoldsCase {
		return nil
	}
	if c.spellings == nil {
		c.spellings = make(map[string]string, c.img.NumTopics())
		for existing := range c.img.topicsByName.All() {
			key := strings.ToLower(existing)
			c.spellings[key] = max(c.spellings[key], existing) // the result must not depend on the iteration order
		}
		c.spellings[ClusterMetadataTopic] = ClusterMetadataTopic
		for _, internal := range internalTopics() {
			c.spellings[internal.name] = internal.name
		}
	}
	if other, taken := c.spellings[strings.ToLower(name)]; taken && other != name {
		return NewAPIError(kerr.InvalidTopicException, "Topic '%s' collides with topic '%s': %s", name, other,
			caseCollisionCause)
	}
	return nil
}

// addSpelling makes checkCase consider a topic that the request creates.
func (c *topicCreation) addSpelling(name string) {
	if c.spellings != nil {
		c.spellings[strings.ToLower(name)] = name
	}
}
