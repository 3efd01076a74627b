package clients

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/owntags"
)

// A broker is asked for its clients with the tagged field owntags.Clients of DescribeCluster. The field holds JSON: a
// Query in the request, and a List in the response. Both sides ignore the names that they don't know.

const (
	// maxResponseBytes limits the list in a response. It holds about 12,000 typical rows.
	maxResponseBytes, typicalRowBytes = 4 << 20, 350
	// maxResponseTopics limits a client's topics in a response. The remaining ones become Client.OtherTopics.
	maxResponseTopics = 500
	// envelopeBytes is room for the fields of a List other than its clients.
	envelopeBytes = 100
)

// Query says which clients to list.
type Query struct {
	// Topic, if not empty, is the argument of List.KeepTopic.
	Topic string `json:"topic,omitempty"`
}

// Request returns the request for a broker's clients. It works in every version.
func (q Query) Request() *kmsg.DescribeClusterRequest {
	req := kmsg.NewPtrDescribeClusterRequest()
	encoded, _ := json.Marshal(q) // it has only a string
	req.UnknownTags.Set(owntags.Clients, encoded)
	return req
}

// IsAskedFor reports whether a request asks for the clients.
func IsAskedFor(req *kmsg.DescribeClusterRequest) bool {
	_, asked := owntags.Get(&req.UnknownTags, owntags.Clients)
	return asked
}

// QueryOf returns the query of a request that asks for the clients.
func QueryOf(req *kmsg.DescribeClusterRequest) (q Query, err error) {
	encoded, _ := owntags.Get(&req.UnknownTags, owntags.Clients)
	if json.Unmarshal(encoded, &q) != nil {
		return Query{}, fmt.Errorf("the tagged field %d must be a JSON object, such as {} or {\"topic\": \"orders\"}",
			owntags.Clients)
	}
	return q, nil
}

// AddTo adds as much of the list to a response as fits. It takes over the list.
func (l *List) AddTo(resp *kmsg.DescribeClusterResponse) {
	l.sort()
	encoded := make([]byte, 0, min(envelopeBytes+len(l.Clients)*typicalRowBytes, maxResponseBytes))
	encoded = append(encoded, `{"clients":[`...)
	var one bytes.Buffer
	encoder := json.NewEncoder(&one)
	for i := range l.Clients {
		c := &l.Clients[i]
		for _, t := range c.Topics[min(len(c.Topics), maxResponseTopics):] {
			c.OtherTopics.add(t.Bytes)
		}
		c.Topics = c.Topics[:min(len(c.Topics), maxResponseTopics)]

		one.Reset()
		_ = encoder.Encode(c) // its times come from the clock, so nothing can fail
		one.Truncate(one.Len() - len("\n"))
		if len(encoded)+one.Len() > maxResponseBytes-envelopeBytes {
			l.OmittedRows += len(l.Clients) - i
			break
		}
		if i > 0 {
			encoded = append(encoded, ',')
		}
		encoded = append(encoded, one.Bytes()...)
	}
	encoded = fmt.Appendf(encoded, `],"omittedRows":%d,"omittedBytes":%t}`, l.OmittedRows, l.OmittedBytes)
	resp.UnknownTags.Set(owntags.Clients, encoded)
}

// ErrNotReported is the error of a broker that has ignored the request for its clients.
var ErrNotReported = errors.New("it doesn't report its clients; Kafka and older versions of kbroker don't")

// listOf returns the list in a response.
func listOf(resp *kmsg.DescribeClusterResponse) (l List, err error) {
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return List{}, err
	}
	encoded, reported := owntags.Get(&resp.UnknownTags, owntags.Clients)
	if !reported {
		return List{}, ErrNotReported
	}
	l.Clients = make([]Client, 0, bytes.Count(encoded, []byte(`{"principal":`))) // growing it would take longer
	if err := json.Unmarshal(encoded, &l); err != nil {
		return List{}, fmt.Errorf("its list of clients is invalid: %w", err)
	}
	return l, nil
}
