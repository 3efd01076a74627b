package quorum

import (
	"fmt"
	"maps"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// firstAssignedID is the lowest node ID that is assigned to a joining node.
const firstAssignedID int32 = 1

// JoinStep returns the next voter change that is needed for a node to join. If none is needed, it returns the response
// for the node.
func (m *Member) JoinStep(r JoinRequest) (change *VoterChange, a JoinResponse, err error) {
	img := m.core.Image()
	if !m.core.Leads() || img.ClusterID == "" {
		return nil, a, ErrNotController
	}
	if f := img.Formation(); f != "" && r.Formation != "" && f != r.Formation {
		return nil, a, fmt.Errorf(
			"%w: the data of node %d belongs to an earlier cluster with ID %s, from before a restore or before its "+
				"controllers lost their data. Restore those controllers' data, or start this node with an empty data directory",
			ErrNodeIDTaken, r.NodeID, img.ClusterID)
	}
	if img.Decommissioned(r.NodeID, r.Directory) {
		return nil, a, fmt.Errorf("%w: broker %d was decommissioned. To add it again, start it with empty data directories",
			ErrNodeIDTaken, r.NodeID)
	}
	assigned, known := m.assignedIDs[r.Directory]
	id := assigned.id
	if !known || r.NodeID >= 0 {
		id = m.nodeIDFor(r)
	}
	// The following variables describe the node that is registered with this ID. other is true if that isn't the
	// requesting node, running is true if it is still alive, and at is its address.
	other, running, at, epoch := false, false, "", int64(-1)
	if b := img.Broker(id); b != nil {
		// A restore registers its brokers without directories. The formation shows that the node is one of them.
		restored := b.Directory == metadata.TopicID{} && b.Fenced && r.Formation != "" && r.Formation == img.Formation()
		other, running, at, epoch = b.Directory != r.Directory && !restored, !b.Fenced, b.Internal, b.Epoch
	}
	if c := img.Controller(id); c != nil {
		heard, known := m.heard[id]
		other, at, epoch = c.Directory != r.Directory, c.Internal, c.Epoch
		running = known && m.cfg.NowMillis()-heard < SessionMillis(m.cfg.Static)
	}
	if id == m.cfg.NodeID {
		other, running, at = r.New || m.cfg.Directory != r.Directory, true, m.cfg.Internal
	}
	if other && running {
		return nil, a, fmt.Errorf("%w: node ID %d belongs to a broker that is running at %s. Choose a different node ID, "+
			"or stop that broker first", ErrNodeIDTaken, id, at)
	}
	// A node without metadata must not be treated as the voter that previously had its node ID, even if it has the same
	// directory ID. The exception is a node that was just assigned the node ID and has not registered yet: such a node may
	// only be repeating its join request.
	other = (other || r.New) && (!known || assigned != assignedID{id, epoch})
	switch member := m.core.Member(id); {
	case member && other && !r.New: // the requesting node has been replaced
		return nil, a, fmt.Errorf("%w: node ID %d now belongs to another broker, last seen at %s",
			ErrNodeIDTaken, id, at)
	case member && other: // the node with this ID has lost its data, including its votes
		return &VoterChange{Kind: removeVoter, Node: id}, a, nil
	case !member:
		if len(m.assignedIDs) >= maxAssignedIDs {
			clear(m.assignedIDs)
		}
		maps.DeleteFunc(m.assignedIDs, func(_ metadata.TopicID, other assignedID) bool { return other.id == id })
		m.assignedIDs[r.Directory] = assignedID{id, epoch}
		return &VoterChange{Kind: addLearner, Node: id}, a, nil
	}
	return nil, JoinResponse{NodeID: id, ClusterID: img.ClusterID, Voters: m.log.Voters()}, nil
}

// assignedID is a node ID that was assigned to a joining node. It includes the epoch of the broker that was registered
// with that ID at the time, or -1 if there was none.
type assignedID struct {
	id    int32
	epoch int64
}

// maxAssignedIDs is the maximum number of assigned IDs that are remembered.
const maxAssignedIDs = 1024

// nodeIDFor returns the ID for a joining node: the ID that it requested, the ID that it had before, or the lowest free
// ID.
func (m *Member) nodeIDFor(r JoinRequest) int32 {
	if r.NodeID >= 0 {
		return r.NodeID
	}
	for _, b := range m.core.Image().Brokers() {
		if b.Directory == r.Directory && r.Directory != (metadata.TopicID{}) {
			return b.ID
		}
	}
	for _, c := range m.core.Image().Controllers() {
		if c.Directory == r.Directory && r.Directory != (metadata.TopicID{}) {
			return c.ID
		}
	}
	promised := map[int32]bool{} // IDs that were assigned to other nodes which aren't members yet
	for directory, a := range m.assignedIDs {
		promised[a.id] = promised[a.id] || directory != r.Directory
	}
	id := firstAssignedID
	for m.core.Image().Broker(id) != nil || m.core.Image().Controller(id) != nil || m.core.Member(id) || promised[id] {
		id++
	}
	return id
}
