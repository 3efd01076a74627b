// Package owntags has the numbers of the tagged fields with which kbroker's commands and its console ask a broker for
// more than Kafka's API has. They are far above those that Kafka assigns, and follow those that brokers send to each
// other (package interbroker).
//
// A response has such a field only if the request has the same tag, because old versions of Sarama reject a tag that
// they don't know. Kafka and older brokers skip the request's tag. A handler gets it only if guard.KeepsTags lists
// the API.
package owntags

import "github.com/twmb/franz-go/pkg/kmsg"

const (
	// Clients is the field of DescribeCluster with the clients of the broker that responds.
	Clients = 19_649
	// Rebalances is the field with the latest rebalances of a group that is described.
	Rebalances = 19_650
)

// Get returns the value of a tagged field, and reports whether the field is present.
func Get(tags *kmsg.Tags, tag uint32) (value []byte, ok bool) {
	tags.Each(func(t uint32, v []byte) {
		if t == tag {
			value, ok = v, true
		}
	})
	return value, ok
}
