package quorum

import (
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage/dirs"
)

// A restored cluster has the original's ID, node IDs and Raft indexes, but another history. Raft would mix the two if a
// node came back with its directory from before the restore. Each message therefore names its sender's lineage.

// lineage identifies the restore or recovery that a metadata log stems from.
type lineage uint64

const (
	// unknownLineage is that of an empty log, which may join any cluster.
	unknownLineage lineage = iota
	// originalLineage is that of a log that starts with a bootstrap.
	originalLineage
)

func (c *controller) lineage() lineage {
	if c.image.IsRestored() {
		return lineage(c.image.FormationDigest())
	}
	// A restored log starts with a snapshot, so it never has the first entry.
	if c.image.ClusterID != "" || c.entryAt(1).term > 0 {
		return originalLineage
	}
	return unknownLineage
}

// fromAnotherLineage reports whether a message must be dropped. The side without a controller then asks to join, and
// is rejected.
func (m *Member) fromAnotherLineage(from int32, theirs lineage) bool {
	own := m.core.lineage()
	if theirs == unknownLineage || own == unknownLineage || theirs == own {
		return false
	}
	if m.mayWarnOfOrigin() {
		m.cfg.Logger.Warn("ignoring a node, because its data directory or this node's is from before a restore or "+
			"recovery; start the outdated one with an empty directory", "node", from)
	}
	return true
}

// storedClusterID returns the cluster ID in the snapshot or the log's first entries, or "".
func (c *controller) storedClusterID() string {
	if c.image.ClusterID != "" {
		return c.image.ClusterID
	}
	for _, r := range c.firstRecords() {
		if cluster, ok := r.(metadata.ClusterRecord); ok {
			return cluster.ClusterID
		}
	}
	return ""
}

// checkOwnCluster rejects another cluster's metadata log before the node sends a message. Its terms and indexes would
// convince the other voters that they have lost entries.
func (m *Member) checkOwnCluster() error {
	stored := m.core.storedClusterID()
	if stored == "" || m.cfg.ClusterID == "" || stored == m.cfg.ClusterID {
		return nil
	}
	return fmt.Errorf("%w: the metadata belongs to cluster %s, but cluster %s is configured. If this node is a member of "+
		"the latter, move %s out of the data directory", dirs.ErrForeignCluster, stored, m.cfg.ClusterID, m.log.dir)
}
