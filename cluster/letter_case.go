package cluster

import "github.com/kbroker/kbroker/storage/dirs"

// foldsCase reports whether this node's file system ignores case in names. A dedicated controller stores no partitions,
// so it assumes that the brokers' file systems are like that of its metadata.
func (n *Node) foldsCase() bool {
	if n.cfg.Manager == nil {
		return dirs.FoldsCase(n.cfg.FS, n.cfg.MetadataDir)
	}
	return n.cfg.Manager.FoldsCase()
}
