package formation

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// loadCoreConfig builds the state machine's configuration from the data on disk.
func (f *Formation) loadCoreConfig() (coreConfig, error) {
	c := coreConfig{nodeID: f.cfg.NodeID, clusterID: f.cfg.ClusterID, internal: f.cfg.Internal, expect: f.cfg.Expect,
		newClusterID: NewClusterID, listens: f.cfg.Expect == 1 || f.cfg.Controller}
	found, err := f.identity()
	if err != nil {
		return c, err
	}
	if found.NodeID >= 0 {
		if c.nodeID >= 0 && c.nodeID != found.NodeID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to node %d, not %d. Use --node-id %d, omit the flag, or use another data directory",
					ErrRejected, found.NodeID, c.nodeID, found.NodeID)
		}
		c.nodeID = found.NodeID
	}
	if found.ClusterID != "" {
		if c.clusterID != "" && c.clusterID != found.ClusterID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to cluster %s, not %s. Use the stored cluster ID, or another data "+
						"directory", ErrRejected, found.ClusterID, c.clusterID)
		}
		c.clusterID = found.ClusterID
	}
	if c.state, err = f.readState(); err != nil {
		return c, err
	}
	quorum, err := quorum.ReadStoredQuorum(f.cfg.FS, f.cfg.MetadataDir)
	if err != nil {
		return c, fmt.Errorf("cannot read the metadata log: %w", err)
	}
	f.hasLog = quorum.Exists
	voters := f.cfg.InitialVoters
	if found.DirectoryID != (storage.TopicID{}) {
		c.state.Directory = DirectoryText(found.DirectoryID)
	} else if i := slices.IndexFunc(voters, func(f InitialVoter) bool { return f.NodeID == c.nodeID }); i >= 0 {
		c.state.Directory = voters[i].Directory
	} else if c.state.Directory == "" {
		c.state.Directory = DirectoryText(dirs.NewDirectoryID())
	}
	if len(voters) > 0 && c.state.Formed == nil {
		c.state.Formed = (&Proposal{ClusterID: c.clusterID, InitialVoters: voters}).formed(c.state.Directory)
	}
	switch {
	case quorum.Exists:
		if c.nodeID < 0 {
			c.nodeID = defaultNodeID(c.state.Formed, quorum)
		}
		// The metadata log lists the voters. Keep the stored initial voters anyway, because their addresses may still be
		// useful.
		formed := &Formed{ClusterID: c.clusterID, NodeID: c.nodeID}
		if before := c.state.Formed; before != nil {
			formed.InitialVoters = before.InitialVoters
			formed.ClusterID = or(formed.ClusterID, before.ClusterID)
		}
		c.state.Formed, c.withData = formed, true
	case len(voters) == 0 && f.hadLog():
		// The node has lost its metadata log, and with it the record of its Raft votes and of the entries that it
		// acknowledged. It must not resume as the same voter.
		if before := c.state.Formed; before != nil && c.nodeID < 0 {
			c.nodeID = before.NodeID
		}
		c.state = state{Version: stateVersion, Directory: c.state.Directory, Seen: c.state.Seen}
		c.expect, c.lostLog = 0, true
	case c.state.Formed != nil:
		// The node belongs to a cluster but has no metadata log yet. It then creates one, provided that the configured
		// node ID and cluster ID match the stored ones.
		if c.nodeID >= 0 && c.nodeID != c.state.Formed.NodeID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to node %d, not %d. Use --node-id %d, omit the flag, or use another data directory",
					ErrRejected, c.state.Formed.NodeID, c.nodeID, c.state.Formed.NodeID)
		}
		if c.clusterID != "" && c.clusterID != c.state.Formed.ClusterID {
			return c,
				fmt.Errorf(
					"%w: the data belongs to cluster %s, not %s. Use the stored cluster ID, or another data "+
						"directory", ErrRejected, c.state.Formed.ClusterID, c.clusterID)
		}
		c.withData = true
	}
	return c, nil
}

// hadLog reports whether the directories contain evidence that the node once had a metadata log.
func (f *Formation) hadLog() bool {
	_, err := f.cfg.FS.Stat(path.Join(f.cfg.MetadataDir, dirs.UnsyncedFile))
	return err == nil || dirs.Layout{FS: f.cfg.FS, Data: f.cfg.DataDirs, Metadata: f.cfg.MetadataDir}.Used()
}

// defaultNodeID returns the node ID to use if the data directories don't record one. If the metadata log has a single
// voter, the node is standalone, and that voter's ID is its own.
func defaultNodeID(formed *Formed, quorum quorum.StoredQuorum) int32 {
	switch {
	case formed != nil:
		return formed.NodeID
	case len(quorum.Voters) == 1:
		return quorum.Voters[0]
	}
	return 1
}

// identity combines the identities in all directories. The result has the directory ID of the metadata directory.
func (f *Formation) identity() (dirs.Identity, error) {
	all := dirs.Identity{NodeID: -1}
	for _, dir := range append([]string{f.cfg.MetadataDir}, f.cfg.DataDirs...) {
		id, err := dirs.ReadIdentity(f.cfg.FS, dir)
		if err != nil {
			if dir != f.cfg.MetadataDir {
				// Skip this data directory. The error is reported later, when the data directories are opened.
				continue
			}
			return all, fmt.Errorf("data directory %s: %w", dir, err)
		}
		if all.ClusterID == "" {
			all.ClusterID = id.ClusterID
		}
		if all.NodeID < 0 {
			all.NodeID = id.NodeID
		}
		if dir == f.cfg.MetadataDir {
			all.DirectoryID = id.DirectoryID
		}
	}
	return all, nil
}

// writeIdentity writes the node's identity into the metadata directory.
func (f *Formation) writeIdentity(formed *Formed) error {
	if formed.ClusterID == "" {
		// There is nothing to write: the node has existing data whose cluster ID is recorded only in the metadata log.
		return nil
	}
	want := dirs.Identity{ClusterID: formed.ClusterID, NodeID: formed.NodeID, DirectoryID: f.Directory()}
	if now, err := dirs.ReadIdentity(f.cfg.FS, f.cfg.MetadataDir); err == nil && now == want {
		return nil
	}
	if err := dirs.WriteIdentity(f.cfg.FS, f.cfg.MetadataDir, want); err != nil {
		return fmt.Errorf("data directory %s: %w", f.cfg.MetadataDir, err)
	}
	return nil
}

func (f *Formation) readState() (state, error) {
	s := state{Version: stateVersion}
	contents, err := vfs.ReadFile(f.cfg.FS, path.Join(f.cfg.MetadataDir, stateFile), maxStateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err == nil {
		if err = json.Unmarshal(contents, &s); err == nil && s.Version != stateVersion {
			err = fmt.Errorf("unsupported format version %d; this kbroker reads only version %d", s.Version, stateVersion)
		}
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", path.Join(f.cfg.MetadataDir, stateFile), err)
	}
	return s, nil
}

func (f *Formation) store(s state) error {
	contents, err := json.MarshalIndent(s, "", "  ")
	if err == nil {
		err = vfs.ReplaceFile(f.cfg.FS, f.cfg.MetadataDir, stateFile, append(contents, '\n'))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path.Join(f.cfg.MetadataDir, stateFile), err)
	}
	return nil
}
