package groups

import (
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/owntags"
)

// Activity is what a coordinator knows about a group beyond Kafka's API. A DescribeGroups response has it as JSON in a
// tagged field, if the request has that tag and names one group, of any type.
type Activity struct {
	// Rebalances are the latest ones since the broker became the group's coordinator, oldest first.
	Rebalances []Rebalance `json:"rebalances,omitempty"`
	// Holders are the open transactions that have offsets of the group, oldest first.
	Holders []Holder `json:"holders,omitempty"`
}

// Rebalance is the start of a rebalance.
type Rebalance struct {
	TimeMillis int64  `json:"timeMillis"`
	Reason     string `json:"reason"`
	// Member is the ID of the member that caused it or one of several, or whose heartbeat revealed the change.
	Member string `json:"member,omitempty"`
	// LeaveReason is what a member gave as its reason to leave.
	LeaveReason string `json:"leaveReason,omitempty"`
}

// Holder is an open transaction in which offsets of a group were sent.
type Holder struct {
	ProducerID int64 `json:"producerId"`
	// SinceMillis is the time of its oldest offset.
	SinceMillis int64 `json:"sinceMillis"`
	// Partitions has the partitions of its offsets, by topic.
	Partitions map[string][]int32 `json:"partitions"`
}

// ActivityRequest returns the request for a group's Activity. It must go to the coordinator as it is.
func ActivityRequest(id string) *kmsg.DescribeGroupsRequest {
	r := &kmsg.DescribeGroupsRequest{Version: 5, Groups: []string{id}}
	r.UnknownTags.Set(owntags.Rebalances, nil)
	return r
}

// AsksForActivity reports whether a request is one of ActivityRequest.
func AsksForActivity(r *kmsg.DescribeGroupsRequest) bool {
	_, hasTag := owntags.Get(&r.UnknownTags, owntags.Rebalances)
	return hasTag && len(r.Groups) == 1
}

// AddTo adds the activity to a response.
func (a Activity) AddTo(r *kmsg.DescribeGroupsResponse) {
	encoded, _ := json.Marshal(a) // it has only numbers and strings
	r.UnknownTags.Set(owntags.Rebalances, encoded)
}

// ActivityIn returns the activity in a response. It is empty if the broker hasn't sent it, as Kafka doesn't.
func ActivityIn(r *kmsg.DescribeGroupsResponse) (a Activity) {
	encoded, _ := owntags.Get(&r.UnknownTags, owntags.Rebalances)
	if json.Unmarshal(encoded, &a) != nil {
		return Activity{}
	}
	return a
}
