package clients

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Outcome is what has come of asking one broker: a response, or an error.
type Outcome struct {
	Broker   int32
	Response *kmsg.DescribeClusterResponse
	Err      error
}

// ErrFenced is the Outcome of a broker that isn't asked, because it is fenced.
var ErrFenced = errors.New("it is fenced")

// MissingBroker is a broker whose clients aren't known.
type MissingBroker struct {
	Broker int32  `json:"broker"`
	Reason string `json:"reason"`
	Err    error  `json:"-"`
}

func (m MissingBroker) String() string {
	return fmt.Sprintf("The clients of broker %d are missing: %s.", m.Broker, m.Reason)
}

// Combine returns the list of a cluster, and the brokers that haven't contributed to it.
func Combine(outcomes []Outcome) (all List, missing []MissingBroker) {
	slices.SortFunc(outcomes, func(a, b Outcome) int { return cmp.Compare(a.Broker, b.Broker) })
	var lists []List
	for _, a := range outcomes {
		var l List
		err := a.Err
		if err == nil {
			l, err = listOf(a.Response)
		}
		if err != nil {
			missing = append(missing, MissingBroker{Broker: a.Broker, Reason: err.Error(), Err: err})
			continue
		}
		lists = append(lists, l)
	}
	return merge(lists), missing
}
