package cluster

import (
	"path"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// This file handles data directories that have changed since the last startup (see package dirs). The node reports the
// changes to the controller. It doesn't create an empty log for a partition whose directory is missing, because the
// disk may just not be mounted.

// compareDirs compares the data directories with the metadata.
func (n *Node) compareDirs(img *metadata.Image) (dirs.Findings, error) {
	want := dirs.Expected{MetadataDir: path.Clean(n.cfg.MetadataDir),
		Partitions: map[storage.TopicPartition]storage.TopicID{},
		HasTopic:   func(id storage.TopicID) bool { return n.cfg.KeepStrays || img.TopicByID(id) != nil }}
	if b := img.Broker(n.cfg.NodeID); b != nil {
		want.Dirs = convertIDs[storage.TopicID](b.LogDirs)
	}
	for _, name := range img.TopicNames() {
		t := img.Topic(name)
		for i, p := range t.Partitions {
			if hosts(p, n.cfg.NodeID) {
				want.Partitions[storage.TopicPartition{Topic: name, Partition: int32(i)}] = t.ID
			}
		}
	}
	return dirs.Compare(n.cfg.Manager.Dirs(), n.cfg.Manager.Existing(), want)
}

func convertIDs[To, From ~[16]byte](ids []From) (converted []To) {
	for _, id := range ids {
		converted = append(converted, To(id))
	}
	return converted
}

// singleDir reports whether the metadata and all partitions are in one directory.
func (n *Node) singleDir() bool {
	all := n.cfg.Manager.Dirs()
	return len(all) == 1 && n.holdsMetadata(all[0].Path)
}

// awaitsDir reports whether a partition must wait for a missing data directory: it is assigned to this node, is in none
// of the node's directories, and no other replica has its records.
func (n *Node) awaitsDir(tp storage.TopicPartition, info *metadata.PartitionInfo) bool {
	return info != nil && info.Abandoned() && hosts(info, n.cfg.NodeID) && !n.cfg.Manager.Holds(tp)
}

// updateAwaitingDir updates Node.awaitingDir. It returns the partitions for which a leader was elected although their
// directory is still missing. The caller re-creates them with empty logs.
func (n *Node) updateAwaitingDir(d metadata.Delta, img *metadata.Image) (recreated []storage.TopicPartition) {
	if len(d.DeletedTopics) > 0 {
		for tp := range n.awaitingDir {
			if !n.awaitsDir(tp, img.Partition(tp.Topic, tp.Partition)) {
				delete(n.awaitingDir, tp)
			}
		}
	}
	var lost []storage.TopicPartition
	for _, c := range d.Partitions {
		tp := storage.TopicPartition{Topic: c.Topic.Name, Partition: c.Partition}
		switch was, is := n.awaitingDir[tp], n.awaitsDir(tp, c.New); {
		case is && !was:
			n.awaitingDir[tp], lost = true, append(lost, tp)
		case was && !is:
			delete(n.awaitingDir, tp)
			recreated = append(recreated, tp)
		}
	}
	if len(lost) > 0 {
		n.log.Error("partitions have no leader because their data directory is missing. Restart the broker with that "+
			"directory. If it is permanently lost, re-create the partitions empty by setting "+
			"unclean.leader.election.enable=true on their topics. On a standalone broker, you can instead start the "+
			"broker once with that setting",
			"partitions", len(lost), "first", lost[0].String())
	}
	// While any partition is waiting for its directory, don't place new partitions in empty data directories. An empty
	// directory may be the mount point of the missing disk, and mounting the disk would hide the new partitions.
	n.cfg.Manager.SpareEmptyDirs(len(n.awaitingDir) > 0)
	return recreated
}
