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
func (m *Member) JoinStep(r JoinRequest) (change *VoterChange, response JoinResponse, err error) {
	img := m.core.Image()
	if !m.core.Leads() || img.ClusterID == "" {
		return nil, response, ErrNotController
	}
	if f := img.Formation(); f != "" && r.Formation != "" && f != r.Formation {
		return nil, response, fmt.Errorf(
			"%w: the data of node %d belongs to another cluster with ID %s. If --join names an address of another "+
				"deployment, keep the data, and remove that address. If the data is from before a restore or before its "+
				"controllers lost their data, restore those controllers' data, or start this node with an empty data directory",
			ErrNodeIDTaken, r.NodeID, img.ClusterID)
	}
	if img.Decommissioned(r.NodeID, r.Directory) {
		return nil, response, fmt.Errorf(
			"%w: broker %d was decommissioned. To add it again, start it with empty data directories",
			ErrNodeIDTaken, r.NodeID)
	}

	assigned, wasAssigned := m.assignedIDs[r.Directory]
	id := assigned.id
	if !wasAssigned || r.NodeID >= 0 {
		id = m.nodeIDFor(r)
	}
	holder := m.holderOf(id, r)
	if holder.isOtherNode && holder.running {
		return nil, response, fmt.Errorf("%w: node ID %d belongs to a broker that is running at %s. Choose a different "+
			"node ID, or stop that broker first", ErrNodeIDTaken, id, holder.address)
	}

	assignment := assignedID{id: id, epoch: holder.epoch}
	if !m.core.Member(id) {
		m.recordAssignment(r.Directory, assignment)
		return &VoterChange{Kind: addLearner, Node: id}, response, nil
	}

	// A node without metadata must not be treated as the voter that previously had its node ID, even if it has the same
	// directory ID. The exception is a node that was just assigned the node ID and has not registered yet: such a node may
	// only be repeating its join request.
	justAssigned := wasAssigned && assigned == assignment
	if r.New && !justAssigned { // the node with this ID has lost its data, including its votes
		return &VoterChange{Kind: removeVoter, Node: id}, response, nil
	}
	if holder.isOtherNode && !justAssigned { // the requesting node has been replaced
		return nil, response, fmt.Errorf("%w: node ID %d now belongs to another broker, last seen at %s",
			ErrNodeIDTaken, id, holder.address)
	}
	return nil, JoinResponse{NodeID: id, ClusterID: img.ClusterID, Voters: m.log.Voters()}, nil
}

// idHolder describes the node that has the ID with which a node wants to join.
type idHolder struct {
	// isOtherNode is set if the holder isn't the joining node.
	isOtherNode bool
	running     bool
	address     string
	// epoch is that of the holder's registration, or -1 if there is none.
	epoch int64
}

// holderOf returns what this controller knows about the node with an ID.
func (m *Member) holderOf(id int32, r JoinRequest) idHolder {
	img := m.core.Image()
	holder := idHolder{epoch: -1}
	if b := img.Broker(id); b != nil {
		// A restore registers its brokers without directories. The formation shows that the node is one of them.
		restored := b.Directory == metadata.DirectoryID{} && b.Fenced && r.Formation != "" && r.Formation == img.Formation()
		holder = idHolder{
			isOtherNode: b.Directory != r.Directory && !restored,
			running:     !b.Fenced,
			address:     b.Internal,
			epoch:       b.Epoch,
		}
	}
	if c := img.Controller(id); c != nil {
		heardAt, heard := m.heard[id] // a dedicated controller sends no heartbeats, and is never fenced
		holder = idHolder{
			isOtherNode: c.Directory != r.Directory,
			running:     heard && m.cfg.NowMillis()-heardAt < SessionMillis(m.cfg.Static),
			address:     c.Internal,
			epoch:       c.Epoch,
		}
	}

	if id == m.cfg.NodeID {
		holder.isOtherNode = r.New || m.cfg.Directory != r.Directory
		holder.running = true
		holder.address = m.cfg.Internal
	}
	return holder
}

// recordAssignment remembers which ID the node with a metadata directory was given, in place of any other node that was
// given that ID.
func (m *Member) recordAssignment(directory metadata.DirectoryID, assignment assignedID) {
	if len(m.assignedIDs) >= maxAssignedIDs {
		clear(m.assignedIDs)
	}
	maps.DeleteFunc(m.assignedIDs, func(_ metadata.DirectoryID, a assignedID) bool { return a.id == assignment.id })
	m.assignedIDs[directory] = assignment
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
		if b.Directory == r.Directory && r.Directory != (metadata.DirectoryID{}) {
			return b.ID
		}
	}
	for _, c := range m.core.Image().Controllers() {
		if c.Directory == r.Directory && r.Directory != (metadata.DirectoryID{}) {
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
