package cluster

import (
	"context"

	"github.com/kbroker/kbroker/cluster/quorum"
)

// Transport carries messages between the nodes of a cluster. *peers.Peers implements it. A standalone node has none.
type Transport interface {
	// Send sends a Raft message without waiting. Messages arrive in order, but some may be lost.
	Send(to int32, message []byte)
	// Call sends a request to another node, where Node.Call handles it.
	Call(ctx context.Context, to int32, request []byte) ([]byte, error)
}

// JoinRequest asks the controller to add a node to the cluster. JoinResponse holds what that node needs to start.
type (
	JoinRequest  = quorum.JoinRequest
	JoinResponse = quorum.JoinResponse
)

// ErrNodeIDTaken is the error for a joining node whose ID belongs to another node.
var ErrNodeIDTaken = quorum.ErrNodeIDTaken
