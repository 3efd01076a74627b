package registry

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// callKind is the first byte of the registry's inter-broker requests and responses. The remaining bytes are JSON.
// Requests to the controller use the values below 64, and cluster bootstrap messages use 64 to 127. A broker whose
// version has no schema registry responds with a JSON error.
const callKind = 128

// readTimeout is the timeout of one read from the leader. A read that times out is retried with the current leader.
const readTimeout = 2 * time.Second

// call is a request to the broker that leads the schemas topic. Exactly one of Read and Change is set.
type call struct {
	Topic  string          `json:"topic"`
	Read   *position       `json:"read,omitempty"`
	Change *catalog.Change `json:"change,omitempty"`
}

// response is the leader's response to a call.
type response struct {
	Chunk   chunk           `json:"piece,omitzero"`
	Outcome catalog.Outcome `json:"outcome,omitzero"`
	// Rejection is an error to return to the client. Failure is a retriable error. Uncertain is set if records may have
	// been written.
	Rejection *catalog.Error `json:"refusal,omitempty"`
	Failure   string         `json:"failure,omitempty"`
	Uncertain bool           `json:"uncertain,omitempty"`
}

var errNoRegistry = errors.New("the broker that leads the schemas topic is still starting, or runs a kbroker version " +
	"without a schema registry")

func encode(message any) ([]byte, error) {
	b, err := json.Marshal(message)
	return append([]byte{callKind}, b...), err
}

// IsCall reports whether an inter-broker request must be passed to Registry.HandleCall.
func IsCall(request []byte) bool { return len(request) > 0 && request[0] == callKind }

// HandleCall handles a request from another broker.
func (r *Registry) HandleCall(ctx context.Context, request []byte) []byte {
	var c call
	var a response
	b, err := r.cfg.Broker(), json.Unmarshal(request[1:], &c)
	switch {
	case err != nil:
	case b.Node == nil:
		err = errNotReady
	case c.Topic != b.Topic:
		err = catalog.Errorf(catalog.ForwardingFailed, "The brokers have different --registry-topic values: %s and %s", c.Topic,
			b.Topic)
	case c.Read != nil:
		a.Chunk, err = b.readAsLeader(*c.Read)
	case c.Change != nil:
		a.Outcome, err = r.changeAsLeader(ctx, b, *c.Change, plan{})
	default:
		err = errors.New("the leader of the schemas topic does not support this forwarded registry request; check " +
			"that all brokers run the same kbroker version")
	}
	if rejection, ok := errors.AsType[*catalog.Error](err); ok {
		a = response{Rejection: rejection}
	} else if err != nil {
		a = response{Failure: err.Error(), Uncertain: errors.Is(err, errUncertain)}
	}
	encoded, err := encode(a)
	if err != nil {
		r.cfg.Logger.Error("failed to encode a response for another broker", "error", err)
	}
	return encoded
}

// call sends a request to the topic's leader. For a change, it stops waiting for the response once that broker has been
// fenced and has lost the leadership.
func (b Broker) call(ctx context.Context, t *metadata.TopicInfo, c call) (a response, err error) {
	leader := t.Partitions[0].Leader
	if leader < 0 || b.Call == nil {
		return a, errNoLeader
	}
	c.Topic = b.Topic
	request, err := encode(c)
	if err != nil {
		return a, err
	}

	limit := requestTimeout
	if c.Read != nil {
		limit = readTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if c.Change != nil {
		go func() {
			defer cancel()
			_ = b.Node.AwaitImage(ctx, func(img *metadata.Image) bool { // also returns when ctx is done
				p := img.Partition(b.Topic, 0)
				if p == nil {
					return true
				}
				called := img.Broker(leader)
				return p.Leader != leader && called != nil && called.Fenced
			})
		}()
	}

	encoded, err := b.Call(ctx, leader, request)
	if err == nil && !IsCall(encoded) {
		return a, errNoRegistry
	}
	if err == nil {
		err = json.Unmarshal(encoded[1:], &a)
	}

	var unsent interface{ NotSent() bool }
	switch {
	case err != nil && c.Change != nil && !errors.As(err, &unsent):
		return a, fmt.Errorf("%w: request to broker %d failed: %w", errUncertain, leader, err)
	case err != nil:
		return a, fmt.Errorf("request to broker %d failed: %w", leader, err)
	case a.Rejection != nil:
		return a, a.Rejection
	case a.Uncertain:
		return a, fmt.Errorf("%w: broker %d could not confirm the write to the schemas topic", errUncertain, leader)
	case a.Failure != "":
		return a, fmt.Errorf("broker %d: %s", leader, a.Failure)
	}
	return a, nil
}

// forward sends a change to the topic's leader.
func (r *Registry) forward(ctx context.Context, b Broker, t *metadata.TopicInfo, change catalog.Change) (
	catalog.Outcome, error) {
	if err := r.forwardLock.lock(ctx); err != nil {
		return catalog.Outcome{}, err
	}
	defer r.forwardLock.unlock()
	a, err := b.call(ctx, t, call{Change: &change})
	return a.Outcome, err
}
