package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/cluster/replica"
)

// Nodes send each other requests with Transport.Call. A request is one byte for its kind, followed by JSON. The
// response is a controllerResponse encoded as JSON. An empty response means that the node has not joined the cluster
// yet.
const (
	callOperation byte = 1 + iota
	callHeartbeat
	callJoin
	callQuorum
	callStopping
	callFollowerProbe
)

const (
	// maxControllerWait is how long an operation waits for a controller if its context has no deadline.
	maxControllerWait = 30 * time.Second
	// controllerCallTimeout is the timeout of one request to the controller.
	controllerCallTimeout = 10 * time.Second
	// minControllerRetry and maxControllerRetry bound the retry backoff, which doubles each time.
	minControllerRetry = 5 * time.Millisecond
	maxControllerRetry = 100 * time.Millisecond
)

// operationCall is an operation that is forwarded to the controller.
type operationCall struct {
	Name          string
	Operation     json.RawMessage
	TimeoutMillis int64
}

// controllerResponse is the response to any request between nodes.
type controllerResponse struct {
	Result json.RawMessage `json:",omitempty"`
	// Index is the index of a metadata image that includes the operation's effect.
	Index uint64       `json:",omitempty"`
	Error *remoteError `json:",omitempty"`
}

// Do submits an operation to the controller, and returns the result once this node has applied the resulting changes.
// If Do returns ErrControllerMoved, or ctx expires during the call, the operation may still take effect. Other errors
// include ErrShuttingDown if this node stops and ErrNoController if no controller could be reached.
func (n *Node) Do(ctx context.Context, op metadata.Operation) (result any, err error) {
	if n.cfg.Transport == nil {
		return n.doAsController(ctx, op)
	}

	local := func(ctx context.Context) (err error) {
		result, err = n.doAsController(ctx, op)
		return err
	}
	remote := func(ctx context.Context, controller int32) (err error) {
		result, err = n.forwardOperation(ctx, controller, op)
		return err
	}
	err = n.atController(ctx, local, remote)
	return result, err
}

// doAsController is one attempt of Do on the active controller.
func (n *Node) doAsController(ctx context.Context, op metadata.Operation) (any, error) {
	p := quorum.NewProposal(ctx, op)
	if err := n.decide(p); err != nil {
		return nil, err
	}
	result, index, _ := p.Outcome()
	// Wait even if the operation changed nothing: its result may depend on earlier changes that are not applied yet.
	return result, n.awaitIndex(ctx, index)
}

// forwardOperation is one attempt of Do on any other node.
func (n *Node) forwardOperation(ctx context.Context, controller int32, op metadata.Operation) (any, error) {
	call, err := encodeOperation(ctx, op)
	if err != nil {
		return nil, err
	}
	response, err := n.call(ctx, controller, callOperation, call)
	if err != nil {
		return nil, orUnsupported(err)
	}

	result, err := decodeResult(op, response.Result)
	if err != nil {
		return result, err
	}
	return result, n.awaitIndex(ctx, response.Index)
}

// atController calls the function local if this node is the controller, and the function remote otherwise. It retries
// if the attempt reached a node that wasn't the controller. It never retries an attempt that may have taken effect.
func (n *Node) atController(ctx context.Context, local func(context.Context) error,
	remote func(ctx context.Context, controller int32) error) error {
	if _, bounded := ctx.Deadline(); !bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, maxControllerWait)
		defer cancel()
	}

	for wait := minControllerRetry; ; wait = min(2*wait, maxControllerRetry) {
		changed := n.leaderChanged.Wait()
		err := quorum.ErrNotController
		switch controller := n.quorum.Load().LeaderID; {
		case controller == n.cfg.NodeID:
			err = local(ctx)
		case controller >= 0:
			err = remote(ctx, controller)
		}
		if !errors.Is(err, quorum.ErrNotController) {
			return err
		}

		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-changed:
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", quorum.ErrNoController, ctx.Err())
		case <-n.stopped:
			err = replica.ErrShuttingDown
		}
		timer.Stop()
		if !errors.Is(err, quorum.ErrNotController) {
			return err
		}
	}
}

// decide passes an operation to this node's event loop and waits for the outcome. It returns ErrNotController if this
// node isn't the controller.
func (n *Node) decide(p *quorum.Proposal) error {
	ctx := p.Context()
	if err := ctx.Err(); err != nil {
		return err
	}
	select {
	case n.ops <- p:
	case <-ctx.Done():
		return ctx.Err()
	case <-n.stopped:
		return replica.ErrShuttingDown
	}
	select {
	case <-p.Done():
		_, _, err := p.Outcome()
		return err
	case <-ctx.Done():
		return ctx.Err() // the operation may still complete, but its result is discarded
	}
}

// inLoop runs fn on the node's event loop and waits for it to return.
func (n *Node) inLoop(ctx context.Context, fn func(*quorum.Member)) error {
	done := make(chan struct{})
	select {
	case n.onLoop <- func(m *quorum.Member) { fn(m); close(done) }:
		<-done
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-n.stopped:
		return replica.ErrShuttingDown
	}
}

// call sends a request to another node, usually the controller. ErrNotController means that the request didn't arrive
// or had no effect.
func (n *Node) call(ctx context.Context, controller int32, kind byte, body any) (a controllerResponse, err error) {
	b, err := json.Marshal(body)
	if err != nil {
		return a, err
	}

	ctx, cancel := context.WithTimeout(ctx, controllerCallTimeout)
	defer cancel()
	b, err = n.cfg.Transport.Call(ctx, controller, append([]byte{kind}, b...))
	if err != nil {
		var unsent interface{ NotSent() bool }
		if errors.As(err, &unsent) && unsent.NotSent() {
			return a, quorum.ErrNotController
		}
		return a, fmt.Errorf("%w: %w", quorum.ErrControllerMoved, err)
	}

	if len(b) == 0 { // the process is running but hasn't joined the cluster yet
		return a, quorum.ErrNotController
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("decoding the controller's response: %w", err)
	}
	return a, a.Error.restore()
}

// Call handles another node's request (peers.Handler).
func (n *Node) Call(ctx context.Context, from int32, request []byte) []byte {
	a, err := n.handleCall(ctx, request)
	if errors.Is(err, replica.ErrShuttingDown) {
		err = quorum.ErrNotController // the request had no effect here, so the caller tries the next controller
	}
	if err != nil {
		a = controllerResponse{Error: newRemoteError(err)}
	}
	b, err := json.Marshal(a)
	if err != nil {
		n.log.Error("cannot encode the response to another node", "node", from, "error", err)
		b, _ = json.Marshal(controllerResponse{Error: newRemoteError(err)})
	}
	return b
}

// handleCall dispatches a request according to its kind.
func (n *Node) handleCall(ctx context.Context, request []byte) (a controllerResponse, err error) {
	if len(request) == 0 {
		return a, errBadCall
	}
	kind, body := request[0], request[1:]

	var result any
	switch kind {
	case callOperation:
		return n.handleOperation(ctx, body)
	case callHeartbeat:
		var h quorum.Heartbeat
		if err := json.Unmarshal(body, &h); err != nil {
			return a, fmt.Errorf("%w: %w", errBadCall, err)
		}
		result, err = n.handleHeartbeat(ctx, h)
	case callJoin:
		var r JoinRequest
		if err := json.Unmarshal(body, &r); err != nil {
			return a, fmt.Errorf("%w: %w", errBadCall, err)
		}
		result, err = n.Join(ctx, r)
	case callQuorum:
		result, err = n.describeLocalQuorum(ctx)
	case callFollowerProbe:
		result, err = n.handleFollowerProbe(body)
	case callScrub:
		result, err = n.handleScrubCall(body)
	case callStopping:
		if n.lifecycle == nil {
			return a, fmt.Errorf("%w: this node is not a broker of a cluster", errBadCall)
		}
		var other stoppingBroker
		if err := json.Unmarshal(body, &other); err != nil {
			return a, fmt.Errorf("%w: %w", errBadCall, err)
		}
		n.recordStoppingBroker(other)
		result = n.stoppingAnnouncement()
	default:
		return a, fmt.Errorf("%w: kind %d", errBadCall, kind)
	}
	if err != nil {
		return a, err
	}
	a.Result, err = json.Marshal(result)
	return a, err
}

func (n *Node) handleOperation(ctx context.Context, body []byte) (a controllerResponse, err error) {
	var c operationCall
	if err := json.Unmarshal(body, &c); err != nil {
		return a, fmt.Errorf("%w: %w", errBadCall, err)
	}
	op, err := decodeOperation(c)
	if err != nil {
		return a, err
	}
	ctx, cancel := context.WithTimeout(ctx,
		min(maxControllerWait, time.Duration(max(1, c.TimeoutMillis))*time.Millisecond))
	defer cancel()
	p := quorum.NewProposal(ctx, op)
	if err := n.decide(p); err != nil {
		return a, err
	}
	result, index, _ := p.Outcome()
	a.Index = index
	a.Result, err = json.Marshal(result)
	return a, err
}

// callController sends a request to the controller and returns the decoded response. If this node is the controller,
// the function local handles the request.
func callController[T any](ctx context.Context, n *Node, kind byte, body any,
	local func(context.Context) (T, error)) (result T, err error) {
	err = n.atController(ctx, func(ctx context.Context) (err error) {
		result, err = local(ctx)
		return err
	}, func(ctx context.Context, controller int32) error {
		a, err := n.call(ctx, controller, kind, body)
		if err != nil {
			return err
		}
		return json.Unmarshal(a.Result, &result)
	})
	return result, err
}

// heartbeat sends this broker's heartbeat to the controller, and records which brokers' heartbeats the controller
// reports as overdue. It does not wait for a controller election, because the heartbeat would be outdated by then.
func (n *Node) heartbeat(ctx context.Context, h quorum.Heartbeat) (a quorum.HeartbeatResponse, err error) {
	switch controller := n.Quorum().LeaderID; {
	case controller < 0:
		return a, quorum.ErrNoController
	case controller == n.cfg.NodeID:
		a, err = n.handleHeartbeat(ctx, h)
	default:
		var response controllerResponse
		if response, err = n.call(ctx, controller, callHeartbeat, h); err == nil {
			err = json.Unmarshal(response.Result, &a)
		}
	}
	if err == nil && a.Status == quorum.HeartbeatAccepted {
		err = n.inLoop(ctx, func(m *quorum.Member) { m.RecordOverdue(a.Overdue) })
	}
	return a, err
}

func (n *Node) handleHeartbeat(ctx context.Context, h quorum.Heartbeat) (a quorum.HeartbeatResponse, err error) {
	var applied uint64
	respond := func(m *quorum.Member) { a, applied = m.Heartbeat(h), n.latest.Load().Index }
	if err := n.inLoop(ctx, respond); err != nil {
		return a, err
	}

	// A broker can apply the record that unfences it before the controller does. Its startup waits for the lease.
	if a.Status == quorum.HeartbeatAccepted && a.Fenced && applied < h.Applied && n.awaitIndex(ctx, h.Applied) == nil {
		err = n.inLoop(ctx, respond)
	}
	return a, err
}

// DescribeQuorum returns the state of the metadata quorum as the controller sees it. Times are Unix milliseconds.
func (n *Node) DescribeQuorum(ctx context.Context) (quorum.Quorum, error) {
	if n.cfg.Transport == nil {
		return n.Quorum(), nil
	}
	return callController(ctx, n, callQuorum, struct{}{}, n.describeLocalQuorum)
}

func (n *Node) describeLocalQuorum(ctx context.Context) (q quorum.Quorum, err error) {
	e := n.inLoop(ctx, func(m *quorum.Member) { q, err = m.DescribeQuorum() })
	return q, errors.Join(e, err)
}
