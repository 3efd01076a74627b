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

// callKind is the first byte of the registry's inter-broker requests and responses; JSON follows. The controller's
// kinds are below 64 and those of cluster formation below 128. A release without a registry responds with an error in
// JSON.
const callKind = 128

// readTimeout bounds one read from the leader. After it, the read is retried with the current leader.
const readTimeout = 2 * time.Second

// call is a request to the topic's leader. It has either Read or Change.
type call struct {
	Topic  string          `json:"topic"`
	Read   *position       `json:"read,omitempty"`
	Change *catalog.Change `json:"change,omitempty"`
}

// response is the leader's response to a call.
type response struct {
	Piece   chunk           `json:"piece,omitzero"`
	Outcome catalog.Outcome `json:"outcome,omitzero"`
	// Refusal is an error for the client. Failure is a retriable error. Uncertain means that records may have been
	// written.
	Refusal   *catalog.Error `json:"refusal,omitempty"`
	Failure   string         `json:"failure,omitempty"`
	Uncertain bool           `json:"uncertain,omitempty"`
}

var errNoRegistry = errors.New("its leader is starting, or runs a version without a schema registry")

func encode(message any) ([]byte, error) {
	b, err := json.Marshal(message)
	return append([]byte{callKind}, b...), err
}

// IsCall reports whether another broker's request is for Registry.Answer.
func IsCall(request []byte) bool { return len(request) > 0 && request[0] == callKind }

// Answer handles another broker's request.
func (r *Registry) Answer(ctx context.Context, request []byte) []byte {
	var c call
	var a response
	b, err := r.cfg.Broker(), json.Unmarshal(request[1:], &c)
	switch {
	case err != nil:
	case b.Node == nil:
		err = errNotUp
	case c.Topic != b.Topic:
		err = catalog.Errorf(catalog.ForwardingFailed, "The brokers disagree about --registry-topic: %s or %s", c.Topic,
			b.Topic)
	case c.Read != nil:
		a.Piece, err = b.readAsLeader(*c.Read)
	case c.Change != nil:
		a.Outcome, err = r.changeAsLeader(ctx, b, *c.Change, plan{})
	default:
		err = errors.New("its leader does not support the request")
	}
	if refusal, ok := errors.AsType[*catalog.Error](err); ok {
		a = response{Refusal: refusal}
	} else if err != nil {
		a = response{Failure: err.Error(), Uncertain: errors.Is(err, errUncertain)}
	}
	encoded, err := encode(a)
	if err != nil {
		r.cfg.Logger.Error("failed to encode a response for another broker", "error", err)
	}
	return encoded
}

// call sends a request to the topic's leader. It stops waiting for a change once that broker is fenced and replaced.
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
			_ = b.Node.AwaitImage(ctx, func(img *metadata.Image) bool { // otherwise it returns when ctx is done
				p := img.Partition(b.Topic, 0)
				return p == nil || p.Leader != leader && img.Broker(leader) != nil && img.Broker(leader).Fenced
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
	case a.Refusal != nil:
		return a, a.Refusal
	case a.Uncertain:
		return a, fmt.Errorf("%w: broker %d could not confirm it", errUncertain, leader)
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
