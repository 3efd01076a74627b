package quorum

import (
	"errors"
	"io/fs"
	"path"

	"github.com/kbroker/kbroker/storage/vfs"
)

// StoredQuorum is the quorum state in the metadata directory of a stopped node.
type StoredQuorum struct {
	// Exists is set if there is a metadata log, so the node has run before, in a cluster or standalone. A log that
	// has lost its QuorumStateFile doesn't count if there were other voters: the node must join them like a new one.
	Exists bool
	// Voters are the initial voters of the log, or nil if they can't be read.
	Voters []int32
}

// ReadStoredQuorum reads metadataDir without opening the log.
func ReadStoredQuorum(fsys vfs.FS, metadataDir string) (StoredQuorum, error) {
	dir := path.Join(metadataDir, MetadataTopic+"-0")
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return StoredQuorum{}, nil
	}
	if err != nil {
		return StoredQuorum{}, err
	}
	var q StoredQuorum
	for _, f := range files {
		if _, ok := parseCheckpointName(f.Name()); ok || f.Name() == QuorumStateFile {
			q.Exists = true
		}
		if info, err := f.Info(); err == nil && path.Ext(f.Name()) == ".log" && info.Size() > 0 {
			q.Exists = true
		}
	}
	if _, err := vfs.ReadFile(fsys, path.Join(dir, QuorumStateFile), MaxStoredFileBytes); err != nil &&
		!errors.Is(err, fs.ErrNotExist) {
		return q, err
	}
	q.Voters = nodesOfRaftIDs(storedState(fsys, dir).Voters)
	if q.Exists && q.Voters == nil && hadSeveralVoters(fsys, dir) {
		return StoredQuorum{}, nil
	}
	return q, nil
}
