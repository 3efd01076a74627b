package quorum

import (
	"log/slog"
	"path"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Two deployments of one manifest have the same cluster ID, key, node IDs and lineage, and one can get an address that
// the other had. Only their formations differ (see metadata.Image.Formation), so each message names its sender's.

// formation returns the digest of this node's formation, or 0 while it is unknown. After a restart without a snapshot,
// the image is empty until the node hears from a controller.
func (c *controller) formation() uint64 {
	if digest := c.image.FormationDigest(); digest != 0 {
		return digest
	}
	return settledFormation(c.firstEntries())
}

// settledFormation returns the formation digest in a log's first entries, or 0 if a new controller may still replace
// that entry. A controller proposes more records only after the first ones are committed.
func settledFormation(entries []*raftpb.Entry) uint64 {
	var digest uint64
	for _, entry := range entries {
		records := recordsOf(entry)
		if digest == 0 {
			digest = metadata.FormationDigestOf(records)
		} else if len(records) > 0 {
			return digest
		}
	}
	return 0
}

// snapshotFormation returns the formation digest in a snapshot, or 0 if the snapshot can't be decoded.
func snapshotFormation(s *raftpb.Snapshot) uint64 {
	img, err := metadata.DecodeSnapshot(s.GetData())
	if err != nil {
		return 0
	}
	return img.FormationDigest()
}

// ReadStoredFormation returns the formation digest in metadataDir without opening the log. It returns 0 if that is
// unknown; opening the log reports any file that can't be read.
func ReadStoredFormation(fsys vfs.FS, metadataDir string) uint64 {
	log := &MetadataLog{fs: fsys, dir: path.Join(metadataDir, MetadataTopic+"-0"), out: slog.New(slog.DiscardHandler)}
	if snapshot, _, _ := log.latestSnapshot(); snapshot != nil {
		return snapshotFormation(snapshot)
	}
	return settledFormation(readableEntries(fsys, log.dir))
}

// fromAnotherFormation reports whether a message must be dropped. theirs is the formation that its sender has named.
func (m *Member) fromAnotherFormation(from int32, theirs uint64, message *raftpb.Message) bool {
	own := m.core.formation()
	if own == 0 {
		return false
	}
	// An older node names none, but installing its snapshot would delete this node's partitions.
	if theirs == 0 && message.GetType() == raftpb.MsgSnap {
		theirs = snapshotFormation(message.GetSnapshot())
	}
	if theirs == 0 || theirs == own {
		return false
	}
	if m.mayWarnOfOrigin() {
		m.cfg.Logger.Warn("ignoring a node of another cluster with the same cluster ID; give each deployment its own "+
			"CLUSTER_ID or cluster key", "node", from)
	}
	return true
}
