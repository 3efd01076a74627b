package quorum

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// ErrNodeIDTaken rejects a node whose ID belongs to another node.
var ErrNodeIDTaken = errors.New("the node ID is already in use")

// JoinRequest asks the controller to admit a node to the cluster.
type JoinRequest struct {
	// NodeID is the id that the node wants; -1: any.
	NodeID int32
	// Directory is the ID of the node's metadata directory. It identifies the node if it repeats the request.
	Directory metadata.TopicID
	// Internal is the address at which other nodes reach it, HOST:PORT.
	Internal string
	// New is set if the node has no metadata yet, so it cannot be the voter that had its ID before.
	New bool
	// Formation is that of the node's metadata, see metadata.Image.Formation; empty: they have none, or it is unknown.
	Formation string `json:",omitempty"`
}

// JoinAnswer is what a node needs to start in the cluster that it has joined.
type JoinAnswer struct {
	NodeID    int32
	ClusterID string
	// Voters are the initial voters of the metadata log. The log has all later changes.
	Voters []int32
}
