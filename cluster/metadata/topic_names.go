package metadata

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Names of the internal topics.
const (
	ConsumerOffsetsTopic  = "__consumer_offsets"
	TransactionStateTopic = "__transaction_state"
	ShareGroupStateTopic  = "__share_group_state"
	// ClusterMetadataTopic is the metadata log's name. Clients can't see or create such a topic.
	ClusterMetadataTopic = "__cluster_metadata"
)

const maxTopicNameLength = 249

// IsInternalTopic reports whether a topic belongs to the coordinators (Kafka's Topic.isInternal).
func IsInternalTopic(name string) bool {
	return name == ConsumerOffsetsTopic || name == TransactionStateTopic || name == ShareGroupStateTopic
}

// CheckTopicName rejects invalid topic names (Kafka's Topic.validate).
func CheckTopicName(name string) *APIError {
	invalid := func(detail string) *APIError {
		return &APIError{Kafka: kerr.InvalidTopicException, Message: "Topic name is invalid: " + detail}
	}
	switch {
	case name == "":
		return invalid("the empty string is not allowed")
	case name == "." || name == "..":
		return invalid("'" + name + "' is not allowed")
	case len(name) > maxTopicNameLength:
		return invalid("the length of '" + name + "' is longer than the max allowed length 249")
	case strings.IndexFunc(name, notInTopicNames) >= 0:
		return invalid("'" + name + "' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'")
	}
	return nil
}

func notInTopicNames(r rune) bool {
	alphanumeric := ('a' <= r && r <= 'z') || ('A' <= r && r <= 'Z') || ('0' <= r && r <= '9')
	return !alphanumeric && r != '.' && r != '_' && r != '-'
}
