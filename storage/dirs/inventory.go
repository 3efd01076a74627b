package dirs

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// Inventory describes the contents of a data directory, whether Kafka or kbroker wrote them. It is read without a
// lock and without changing anything, so it is only reliable while no broker uses the directory.
type Inventory struct {
	// ClusterID is empty, and NodeID -1, if the directory doesn't belong to a cluster or node yet.
	ClusterID string
	NodeID    int32
	// Clean is true if the directory was shut down cleanly.
	Clean bool
	// Starts is the number in StartsFile, or 0.
	Starts int64
	// Partitions are sorted by topic and number. Deleted and stray directories are excluded.
	Partitions []StoredLog
	// Symlinks has the partitions whose directories are symbolic links, which may dangle.
	Symlinks map[storage.TopicPartition]bool
	// The contents of the checkpoint files, by partition.
	RecoveryPoints, LogStarts, HighWatermarks map[storage.TopicPartition]int64
}

// ReadInventory reads the contents of a data directory. A missing directory is treated as empty. A corrupt checkpoint
// of recovery points or high watermarks is also treated as empty, because a broker can do without those offsets. A
// corrupt log-start-offset-checkpoint is an error, because deleted records would become readable again without it.
func ReadInventory(fsys vfs.FS, dir string) (Inventory, error) {
	inv := Inventory{NodeID: -1, Starts: readStarts(fsys, dir), Symlinks: map[storage.TopicPartition]bool{}}
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return inv, err
	}
	for _, e := range entries {
		if e.Name() == cleanShutdownFile {
			inv.Clean = true
		}
		tp, ok := storage.ParsePartitionDir(e.Name())
		if !IsDir(e) || !ok {
			continue
		}
		id, err := readTopicID(fsys, dir+"/"+e.Name())
		if err != nil {
			return inv, err
		}
		inv.Partitions = append(inv.Partitions, StoredLog{TP: tp, TopicID: id, Dir: dir})
		if vfs.IsSymlink(e) {
			inv.Symlinks[tp] = true
		}
	}
	slices.SortFunc(inv.Partitions, func(a, b StoredLog) int { return a.TP.Compare(b.TP) })
	meta, err := ReadIdentity(fsys, dir)
	if err != nil {
		return inv, err
	}
	inv.ClusterID, inv.NodeID = meta.ClusterID, meta.NodeID
	for _, c := range []struct {
		file   string
		to     *offsets
		needed bool
	}{{RecoveryPointCheckpoint, &inv.RecoveryPoints, false}, {HighWatermarkCheckpoint, &inv.HighWatermarks, false},
		{LogStartCheckpoint, &inv.LogStarts, true}} {
		*c.to, err = readOffsetsOrNone(fsys, dir+"/"+c.file)
		corrupt := errors.Is(err, storage.ErrBadCheckpoint) || errors.Is(err, vfs.ErrTooLarge)
		if corrupt && !c.needed {
			continue
		}
		if err != nil {
			return inv, err
		}
	}
	if inv.Clean {
		return inv, nil
	}
	journaled, err := readJournal(fsys, dir)
	for _, p := range inv.Partitions {
		if start := journaled[journalKeyOf(p.TopicID, p.TP.Partition)]; start > inv.LogStarts[p.TP] {
			inv.LogStarts[p.TP] = start
		}
	}
	return inv, err
}

// readOffsetsOrNone is like readOffsets, but treats an empty file, which Kafka may leave, as having no entries.
func readOffsetsOrNone(fsys vfs.FS, path string) (offsets, error) {
	b, err := vfs.ReadFile(fsys, path, maxCheckpointFile)
	if err == nil && len(bytes.TrimSpace(b)) == 0 {
		return offsets{}, nil
	}
	return readOffsets(fsys, path)
}
