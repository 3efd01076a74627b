package quorum

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/dirs"
)

// errVoteLost means that quorum-state, which stores this node's vote, is missing or corrupt. If the node voted a second
// time in a term, the cluster could have two controllers.
var errVoteLost = errors.New(
	"the file that records this node's vote in controller elections is missing or corrupt, and the node may not be " +
		"the only voter. Without the file, the node could vote twice in one election. Restore the file as it was " +
		"when the node stopped, or move the directory __cluster_metadata-0 out of the data directory. The node " +
		"then keeps its replicas and rejoins its cluster")

// wasOnlyVoter reports whether the metadata log proves that this node (self) has been the only voter since the latest
// snapshot, or since the beginning if there is no snapshot. The log doesn't list the initial voters. However, a node
// that joins later is added to the quorum by a log entry before its broker registers. So a broker that registers
// without such an entry must have been an initial voter.
func wasOnlyVoter(self uint64, s *controllerState) bool {
	member := map[uint64]bool{self: true}
	registered := false
	if s.Snapshot != nil {
		conf := s.Snapshot.GetMetadata().GetConfState()
		if voters := conf.GetVoters(); len(voters) != 1 || voters[0] != self {
			return false
		}
		registered = true
	}

	for _, e := range s.Entries {
		if e.GetType() == raftpb.EntryConfChange {
			change := &raftpb.ConfChange{}
			if err := proto.Unmarshal(e.GetData(), change); err != nil {
				return false
			}
			if change.GetType() == raftpb.ConfChangeAddNode && change.GetNodeId() != self {
				return false // another voter was added
			}
			member[change.GetNodeId()] = true
			continue
		}

		if s.Snapshot != nil || len(e.GetData()) == 0 {
			continue
		}
		records, err := metadata.DecodeRecords(e.GetData())
		if err != nil {
			return false
		}
		for _, r := range records {
			if b, ok := r.(metadata.BrokerRecord); ok {
				if !member[raftID(b.ID)] {
					return false
				}
				registered = registered || raftID(b.ID) == self
			}
		}
	}
	return registered
}

// nothingCommitted reports whether the previous process was a standalone node that exited before it committed anything.
// A cluster node would have written dirs.FormationFile first.
func (m *MetadataLog) nothingCommitted(s *controllerState) bool {
	_, err := m.fs.Stat(path.Join(path.Dir(m.dir), dirs.FormationFile))
	return errors.Is(err, fs.ErrNotExist) && s.Snapshot == nil &&
		!slices.ContainsFunc(s.Entries, func(e *raftpb.Entry) bool { return len(e.GetData()) > 0 })
}
