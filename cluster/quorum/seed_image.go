package quorum

import (
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

// SeedImage creates a metadata log in metadataDir that starts with an image and has the given voters. The log must not
// exist yet. After a crash, the log is either complete or absent.
func SeedImage(fsys vfs.FS, metadataDir string, img *metadata.Image, voters ...int32) error {
	dirPath := path.Join(metadataDir, MetadataTopic+"-0")
	m := &MetadataLog{fs: fsys, dir: dirPath + ".new"}
	if err := fsys.RemoveAll(m.dir); err != nil {
		return err
	}
	if err := vfs.MakeDurableDir(fsys, m.dir); err != nil {
		return err
	}
	// Ignore a failure to restrict the permissions. Opening the log tries again, and logs a warning if that fails too.
	m.fs, _ = vfs.MakePrivate(fsys, m.dir)
	for _, v := range voters {
		m.voters = append(m.voters, raftID(v))
	}
	const term = 1
	err := m.writeQuorumState(term, 0, 0)
	if err == nil {
		err = m.writeSnapshot(img.Index, term, &raftpb.ConfState{Voters: m.voters}, img.EncodeSnapshot())
	}
	if err == nil {
		err = vfs.RenameWhenFree(fsys, m.dir, dirPath)
	}
	if err == nil {
		err = fsys.SyncDir(metadataDir)
	}
	return err
}
