package quorum

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// ErrNodeIDTaken is the error for a joining node whose ID belongs to another node.
var ErrNodeIDTaken = errors.New("the node ID is already in use")

// JoinRequest asks the controller to admit a node to the cluster.
type JoinRequest struct {
	// NodeID is the requested node ID, or -1 for any.
	NodeID int32
	// Directory is the ID of the node's metadata directory. It lets the controller recognize a repeated request from the
	// same node.
	Directory metadata.DirectoryID
	// Internal is the address at which other nodes reach the joining node, HOST:PORT.
	Internal string
	// New is set if the node has no metadata yet, in which case it must not be treated as the voter that previously had
	// this node ID.
	New bool
	// Formation is the formation ID of the node's metadata (see metadata.Image.Formation). It is empty if the metadata has
	// no formation ID or the ID is unknown.
	Formation string `json:",omitempty"`
}

// JoinResponse is the response to a JoinRequest. It holds what the node needs to start in the cluster.
type JoinResponse struct {
	NodeID    int32
	ClusterID string
	// Voters are the initial voters of the metadata log. All later voter changes are in the log itself.
	Voters []int32
}
