package cluster

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/quorum"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// KafkaDir is a directory that Apache Kafka wrote and that has not been imported with kbroker adopt.
type KafkaDir struct {
	Dir string
	dirs.Inventory
}

// FindKafkaDirs returns those of the node's data and metadata directories that belong to Apache Kafka. It omits
// directories that Kafka has formatted but never used, and those with neither meta.properties nor records, since they
// contain no data. It changes nothing and takes no lock.
//
// Call it before anything is written: Kafka's partitions have the same files as kbroker's, so they would be mistaken
// for stray partitions and renamed.
func FindKafkaDirs(fsys vfs.FS, dataDirs []string, metadataDir string, nodeID int32) (found []KafkaDir, err error) {
	paths := withMetadataDir(dataDirs, metadataDir)
	for _, dir := range paths {
		theirs, err := hasKafkaMetadata(fsys, dir)
		if err != nil {
			return nil, err
		}
		if !theirs {
			if own, err := dirs.HasOwnIdentity(fsys, dir); err != nil || own {
				if err != nil {
					return nil, err
				}
				continue
			}
		}
		inv, err := dirs.ReadInventory(fsys, dir)
		if err != nil {
			return nil, err
		}
		inv.Partitions = slices.DeleteFunc(inv.Partitions,
			func(p dirs.StoredLog) bool { return p.TP.Topic == quorum.MetadataTopic })
		// If there is no Kafka metadata log, use the partitions to decide whether the directory belongs to Kafka.
		if !theirs {
			onlyRemains := inv.NodeID < 0 && !dirs.MayHaveRecords(fsys, dir)
			if len(inv.Partitions) == 0 || onlyRemains {
				continue
			}
			if ours, err := holdsKbrokerPartitions(fsys, paths, metadataDir, nodeID, inv.Partitions); err != nil || ours {
				if err != nil {
					return nil, err
				}
				continue
			}
		}
		found = append(found, KafkaDir{Dir: dir, Inventory: inv})
	}
	return found, nil
}

// holdsKbrokerPartitions reports whether a directory's partitions belong to kbroker. They do if kbroker's metadata log
// is in the same directory. They also do if one of the partitions belongs to a topic in kbroker's metadata and exists
// in no other directory. If it does exist in another directory, that may be kbroker's imported copy, and this directory
// may hold Kafka's original.
func holdsKbrokerPartitions(fsys vfs.FS, paths []string, metadataDir string, nodeID int32,
	partitions []dirs.StoredLog) (bool,
	error) {
	if theirs, err := hasKafkaMetadata(fsys, metadataDir); err != nil || theirs {
		return false, err
	}
	img, err := quorum.ReadImage(fsys, metadataDir, nodeID)
	if err != nil {
		return false, err
	}
	if img.Index > 0 && partitions[0].Dir == metadataDir {
		return true, nil
	}
	elsewhere := map[storage.TopicPartition]bool{}
	for _, dir := range paths {
		if dir == partitions[0].Dir {
			continue
		}
		inv, err := dirs.ReadInventory(fsys, dir)
		if err != nil {
			return false, err
		}
		for _, p := range inv.Partitions {
			elsewhere[p.TP] = true
		}
	}
	return slices.ContainsFunc(partitions, func(p dirs.StoredLog) bool {
		return img.TopicByID(metadata.TopicID(p.TopicID)) != nil && !elsewhere[p.TP]
	}), nil
}

// withMetadataDir returns a node's data directories and its metadata directory, without duplicates.
func withMetadataDir(dataDirs []string, metadataDir string) []string {
	if slices.Contains(dataDirs, metadataDir) {
		return dataDirs
	}
	return append(slices.Clone(dataDirs), metadataDir)
}

// hasKafkaMetadata reports whether a directory has a metadata log that Kafka has used.
func hasKafkaMetadata(fsys vfs.FS, dir string) (bool, error) {
	b, err := vfs.ReadFile(fsys, path.Join(dir, quorum.MetadataTopic+"-0", quorum.QuorumStateFile),
		quorum.MaxStoredFileBytes)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	var state struct {
		Kafkas *int `json:"data_version"` // only Kafka's file has this field
	}
	// A file that cannot be parsed is reported later, when the metadata log is opened.
	return json.Unmarshal(b, &state) == nil && state.Kafkas != nil, nil
}
