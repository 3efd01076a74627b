package hosting

import (
	"path"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
)

// This file handles data directories that have changed since the last startup (see package dirs). The node reports the
// changes to the controller. It doesn't create an empty log for a partition whose directory is missing, because the
// disk may just not be mounted.

// CompareDirs compares the data directories with the metadata.
func (r *Replicas) CompareDirs(img *metadata.Image) (dirs.Findings, error) {
	want := dirs.Expected{MetadataDir: path.Clean(r.cfg.MetadataDir),
		Partitions: map[storage.TopicPartition]storage.TopicID{},
		HasTopic:   func(id storage.TopicID) bool { return r.cfg.KeepStrays || img.TopicByID(id) != nil }}
	if b := img.Broker(r.nodeID); b != nil {
		for _, id := range b.LogDirs {
			want.Dirs = append(want.Dirs, id)
		}
	}
	for _, name := range img.TopicNames() {
		t := img.Topic(name)
		for i, p := range t.Partitions {
			if r.assigned(p) {
				want.Partitions[storage.TopicPartition{Topic: name, Partition: int32(i)}] = t.ID
			}
		}
	}
	return dirs.Compare(r.cfg.Manager.Dirs(), r.cfg.Manager.Existing(), want)
}

// awaitsDir reports whether a partition must wait for a missing data directory: it is assigned to this node, is in none
// of the node's directories, and no other replica has its records.
func (r *Replicas) awaitsDir(tp storage.TopicPartition, info *metadata.PartitionInfo) bool {
	return r.assigned(info) && info.Abandoned() && !r.cfg.Manager.Holds(tp)
}

// updateAwaitingDir updates Replicas.awaitingDir. It returns the partitions for which a leader was elected although
// their directory is still missing. The caller re-creates them with empty logs.
func (r *Replicas) updateAwaitingDir(d metadata.Delta, img *metadata.Image) (recreated []storage.TopicPartition) {
	if len(d.DeletedTopics) > 0 {
		for tp := range r.awaitingDir {
			if !r.awaitsDir(tp, img.Partition(tp.Topic, tp.Partition)) {
				delete(r.awaitingDir, tp)
			}
		}
	}
	var lost []storage.TopicPartition
	for _, c := range d.Partitions {
		tp := storage.TopicPartition{Topic: c.Topic.Name, Partition: c.Partition}
		switch was, is := r.awaitingDir[tp], r.awaitsDir(tp, c.New); {
		case is && !was:
			r.awaitingDir[tp], lost = true, append(lost, tp)
		case was && !is:
			delete(r.awaitingDir, tp)
			recreated = append(recreated, tp)
		}
	}
	if len(lost) > 0 {
		r.log.Error("partitions have no leader because their data directory is missing. Restart the broker with that "+
			"directory. If it is permanently lost, re-create the partitions empty by setting "+
			"unclean.leader.election.enable=true on their topics. On a standalone broker, you can instead start the "+
			"broker once with that setting",
			"partitions", len(lost), "first", lost[0].String())
	}
	// While any partition is waiting for its directory, don't place new partitions in empty data directories. An empty
	// directory may be the mount point of the missing disk, and mounting the disk would hide the new partitions.
	r.cfg.Manager.SpareEmptyDirs(len(r.awaitingDir) > 0)
	return recreated
}
