package dirs

import (
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// StoredFile is one file in a copy of a data directory. Name is relative to the data directory, and includes the
// partition directory if there is one.
type StoredFile struct {
	Name  string
	Bytes []byte
}

// ReadContents returns the partition files and checkpoint files of data directories that were shut down cleanly, merged
// as if they were one directory. The total size of the files must not exceed limit.
//
// Producers without an open transaction are omitted from the producer snapshots. If such a producer is still running
// when the copy is restored, its sequence number will have advanced since the copy was taken, and the log would reject
// its next batch as out of order. A producer that the log doesn't know may start with any sequence number.
func ReadContents(fsys vfs.FS, dirs []string, limit int64) ([]StoredFile, error) {
	var files []StoredFile
	merged := map[string]offsets{}
	for _, dir := range dirs {
		entries, err := fsys.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			switch {
			case !e.IsDir() && strings.HasSuffix(e.Name(), "-checkpoint"):
				read, err := readOffsets(fsys, dir+"/"+e.Name())
				if err != nil {
					return nil, err
				}
				if merged[e.Name()] == nil {
					merged[e.Name()] = offsets{}
				}
				maps.Copy(merged[e.Name()], read)
			case isCopiedPartition(e):
				if files, err = readPartitionDir(fsys, dir, e.Name(), &limit, files); err != nil {
					return nil, err
				}
			}
		}
	}
	for _, name := range checkpointFiles {
		if o := merged[name]; len(o) > 0 {
			files = append(files, StoredFile{name, appendOffsets(nil, o)})
		}
	}
	return files, nil
}

func readPartitionDir(fsys vfs.FS, dir, dirPath string, limit *int64, files []StoredFile) ([]StoredFile, error) {
	entries, err := partitionContents(fsys, dir+"/"+dirPath)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		b, err := vfs.ReadFile(fsys, dir+"/"+dirPath+"/"+e.Name(), *limit)
		if err != nil {
			return nil, err
		}
		if isProducerSnapshot(e) {
			b = storage.WithoutIdleProducers(b)
		}
		*limit -= int64(len(b))
		files = append(files, StoredFile{dirPath + "/" + e.Name(), b})
	}
	return files, nil
}

// partitionContents lists the files of a partition directory that a copy needs.
func partitionContents(fsys vfs.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	latest := "" // name of the latest producer snapshot; file names sort in offset order
	for _, e := range entries {
		if isProducerSnapshot(e) {
			latest = max(latest, e.Name())
		}
	}
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		name, known := ParseFileName(e.Name())
		olderSnapshot := isProducerSnapshot(e) && e.Name() != latest
		return !known || name.Leftover != "" || olderSnapshot
	}), nil
}

func isProducerSnapshot(e fs.DirEntry) bool {
	return strings.HasSuffix(e.Name(), "."+string(storage.FileSnapshot))
}

func isCopiedPartition(e fs.DirEntry) bool {
	tp, partition := storage.ParsePartitionDir(e.Name())
	return IsDir(e) && partition && tp.Topic != metadataTopic
}

// ContentSizes returns the size of each partition file that ReadContents would read.
func ContentSizes(fsys vfs.FS, dirs []string) (sizes []int64, err error) {
	for _, dir := range dirs {
		entries, err := fsys.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !isCopiedPartition(e) {
				continue
			}
			if sizes, err = appendFileSizes(sizes, fsys, dir+"/"+e.Name()); err != nil {
				return nil, err
			}
		}
	}
	return sizes, nil
}

func appendFileSizes(sizes []int64, fsys vfs.FS, partitionDir string) ([]int64, error) {
	entries, err := partitionContents(fsys, partitionDir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		info, err := fsys.Stat(partitionDir + "/" + e.Name())
		if err != nil {
			return nil, err
		}
		sizes = append(sizes, info.Size())
	}
	return sizes, nil
}

// WriteContents writes the result of ReadContents into empty data directories, and marks the directories as cleanly
// shut down. Partitions are spread evenly over the directories. The files become durable when the directories are next
// opened and synced.
func WriteContents(fsys vfs.FS, dirs []string, files []StoredFile) error {
	dirOf := map[string]string{} // data directory of each partition
	for _, dir := range dirs {
		if err := vfs.MakeDurableDir(fsys, dir); err != nil {
			return err
		}
	}
	for _, f := range files {
		dirPath, _, inPartitionDir := strings.Cut(f.Name, "/")
		if !inPartitionDir {
			// Write the whole checkpoint file to every directory. Entries for partitions that are stored elsewhere do no harm.
			for _, dir := range dirs {
				if err := vfs.WriteFile(fsys, dir+"/"+f.Name, f.Bytes, true); err != nil {
					return err
				}
			}
			continue
		}
		if _, ok := storage.ParsePartitionDir(dirPath); !ok {
			return fmt.Errorf("%q is not a partition directory", dirPath)
		}
		dir, known := dirOf[dirPath]
		if !known {
			dir = dirs[len(dirOf)%len(dirs)]
			dirOf[dirPath] = dir
			if err := fsys.MkdirAll(dir + "/" + dirPath); err != nil {
				return err
			}
		}
		if err := vfs.WriteFile(fsys, dir+"/"+f.Name, f.Bytes, true); err != nil {
			return err
		}
	}
	for dirPath, dir := range dirOf {
		if err := fsys.SyncDir(dir + "/" + dirPath); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if err := vfs.WriteFile(fsys, dir+"/"+cleanShutdownFile, nil, true); err != nil {
			return err
		}
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// IsContent reports whether an entry of a data directory is part of the broker's stored data. That includes partitions
// and checkpoints, but not meta.properties or the lock file.
func IsContent(e fs.DirEntry) bool {
	name := e.Name()
	if IsDir(e) {
		_, partition := storage.ParsePartitionDir(name)
		_, future := parseFutureDir(name)
		return partition || future || strings.HasSuffix(name, deleteSuffix)
	}
	return strings.HasSuffix(name, "-checkpoint") || name == cleanShutdownFile
}
