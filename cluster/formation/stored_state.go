package formation

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// loadCoreConfig builds the state machine's configuration from Config and the data on disk.
func (f *Formation) loadCoreConfig() (coreConfig, error) {
	c := coreConfig{
		nodeID:         f.cfg.NodeID,
		clusterID:      f.cfg.ClusterID,
		internal:       f.cfg.Internal,
		expect:         f.cfg.Expect,
		awaitsFirstPod: f.cfg.AwaitsFirstPod,
		listens:        f.cfg.Expect == 1 || f.cfg.Controller,
		newClusterID:   func() string { return cmp.Or(f.cfg.NewClusterID, NewClusterID()) },
	}

	identity, err := f.identity()
	if err != nil {
		return c, err
	}
	if err := c.adoptIdentity(identity); err != nil {
		return c, err
	}
	if c.state, err = f.readState(); err != nil {
		return c, err
	}
	metadataLog, err := quorum.ReadStoredQuorum(f.cfg.FS, f.cfg.MetadataDir)
	if err != nil {
		return c, fmt.Errorf("cannot read the metadata log: %w", err)
	}

	c.state.Directory = f.chooseDirectoryID(identity, c)
	hasFixedVoters := len(f.cfg.InitialVoters) > 0
	if hasFixedVoters && c.state.Formed == nil {
		fixed := Proposal{ClusterID: c.clusterID, InitialVoters: f.cfg.InitialVoters}
		c.state.Formed = fixed.formed(c.state.Directory)
	}

	switch {
	case metadataLog.Exists:
		c.resumeWithLog(metadataLog)
	case !hasFixedVoters && f.hadLog():
		c.rejoinAfterLostLog()
	case c.state.Formed != nil:
		err = c.resumeWithoutLog()
	}
	return c, err
}

// adoptIdentity takes the node ID and the cluster ID from the directories, if they have them. Configured IDs must be
// the same.
func (c *coreConfig) adoptIdentity(stored dirs.Identity) error {
	if stored.NodeID >= 0 {
		if err := c.checkNodeID(stored.NodeID); err != nil {
			return err
		}
		c.nodeID = stored.NodeID
	}
	if stored.ClusterID != "" {
		if err := c.checkClusterID(stored.ClusterID); err != nil {
			return err
		}
		c.clusterID = stored.ClusterID
	}
	return nil
}

func (c *coreConfig) checkNodeID(stored int32) error {
	if c.allowsNodeID(stored) {
		return nil
	}
	return fmt.Errorf("%w: the data belongs to node %d, not %d. Use --node-id %d, omit the flag, or use another data "+
		"directory", ErrRejected, stored, c.nodeID, stored)
}

func (c *coreConfig) checkClusterID(stored string) error {
	if c.allowsClusterID(stored) {
		return nil
	}
	return fmt.Errorf("%w: the data belongs to cluster %s, not %s. Use the stored cluster ID, or another data directory",
		ErrRejected, stored, c.clusterID)
}

// chooseDirectoryID returns the ID of the metadata directory. It is the first that exists of: the ID in the directory's
// identity, the one in Config.InitialVoters, the one in the formation state, and a new one.
func (f *Formation) chooseDirectoryID(stored dirs.Identity, c coreConfig) DirectoryID {
	if stored.DirectoryID != (storage.DirectoryID{}) {
		return DirectoryText(stored.DirectoryID)
	}
	for _, voter := range f.cfg.InitialVoters {
		if voter.NodeID == c.nodeID {
			return voter.Directory
		}
	}
	if c.state.Directory != "" {
		return c.state.Directory
	}
	return DirectoryText(dirs.NewDirectoryID())
}

// resumeWithLog configures a node that has a metadata log.
func (c *coreConfig) resumeWithLog(metadataLog quorum.StoredQuorum) {
	if c.nodeID < 0 {
		c.nodeID = defaultNodeID(c.state.Formed, metadataLog)
	}

	// The metadata log lists the voters. Keep the stored initial voters anyway, because their addresses may still be
	// useful.
	formed := &Formed{ClusterID: c.clusterID, NodeID: c.nodeID}
	if before := c.state.Formed; before != nil {
		formed.InitialVoters = before.InitialVoters
		formed.ClusterID = cmp.Or(formed.ClusterID, before.ClusterID)
	}
	c.state.Formed = formed
	c.withData = true
}

// rejoinAfterLostLog configures a node that has lost its metadata log, and with it the record of its Raft votes and of
// the entries that it acknowledged. It must not resume as the same voter, so it joins like a new node.
func (c *coreConfig) rejoinAfterLostLog() {
	if before := c.state.Formed; before != nil && c.nodeID < 0 {
		c.nodeID = before.NodeID
	}
	c.state = state{Version: stateVersion, Directory: c.state.Directory, Seen: c.state.Seen}
	c.expect = 0
	c.lostLog = true
}

// resumeWithoutLog configures a node that belongs to a cluster but has no metadata log yet. The node then creates one,
// provided that the configured node ID and cluster ID match the stored ones.
func (c *coreConfig) resumeWithoutLog() error {
	if err := c.checkNodeID(c.state.Formed.NodeID); err != nil {
		return err
	}
	if err := c.checkClusterID(c.state.Formed.ClusterID); err != nil {
		return err
	}
	c.withData = true
	return nil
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
	if stored, err := dirs.ReadIdentity(f.cfg.FS, f.cfg.MetadataDir); err == nil && stored == want {
		return nil
	}
	if err := dirs.WriteIdentity(f.cfg.FS, f.cfg.MetadataDir, want); err != nil {
		return fmt.Errorf("data directory %s: %w", f.cfg.MetadataDir, err)
	}
	return nil
}

// readState reads stateFile. If it doesn't exist, the result is the state of a new node.
func (f *Formation) readState() (state, error) {
	s := state{Version: stateVersion}
	name := path.Join(f.cfg.MetadataDir, stateFile)
	contents, err := vfs.ReadFile(f.cfg.FS, name, maxStateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, fmt.Errorf("%s: %w", name, err)
	}

	if err := json.Unmarshal(contents, &s); err != nil {
		return s, fmt.Errorf("%s: %w", name, err)
	}
	if s.Version != stateVersion {
		return s, fmt.Errorf("%s: unsupported format version %d; this kbroker reads only version %d",
			name, s.Version, stateVersion)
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
