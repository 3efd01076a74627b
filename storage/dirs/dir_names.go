package dirs

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

// renameDir renames a partition's directory that is to be deleted. The new name must not be a valid partition name. A
// slow fetch may still have files in it open, and some file systems can't rename such a directory. In that case the
// files are moved to a new directory one by one. A crash while the files are being moved leaves either an empty
// directory, or a prefix of the log together with its partition.metadata.
//
// A symbolic link is removed instead, so that nothing is left under the new name.
func (m *Manager) renameDir(from, to string) error {
	fsys := m.cfg.FS
	if target, isLink := vfs.SymlinkTarget(fsys, from); isLink {
		LogRemovedLink(m.cfg.Logger, from, target)
		return moveFiles(fsys, from, to)
	}

	err := fsys.Rename(from, to)
	if !vfs.InUse(err) {
		return err
	}
	return moveFiles(fsys, from, to)
}

// moveFiles moves a partition's files to another directory, and removes the partition's directory. It stops at the
// first file that is in use, and can be called again. The files behind a symbolic link stay where they are.
func moveFiles(fsys vfs.FS, from, to string) error {
	if _, isLink := vfs.SymlinkTarget(fsys, from); isLink {
		return fsys.Remove(from)
	}

	entries, err := fsys.ReadDir(from)
	if err != nil {
		return err
	}
	mkdirErr := fsys.MkdirAll(to)
	if mkdirErr != nil && !vfs.OutOfSpace(mkdirErr) {
		return mkdirErr
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(removalOrder(b), removalOrder(a)) })
	for _, name := range names {
		if mkdirErr == nil {
			err = fsys.Rename(from+"/"+name, to+"/"+name)
		}
		// If there is no space to move the file, remove it instead, which also frees space.
		if mkdirErr != nil || vfs.OutOfSpace(err) {
			err = fsys.Remove(from + "/" + name)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return fsys.Remove(from)
}

// removalOrder returns the sort key of a file name. moveFiles moves the files in descending order of this key: the
// latest segment first, and partition.metadata last.
func removalOrder(name string) string {
	switch _, _, ok := storage.SplitFileName(name); {
	case ok:
		return "2" + name
	case name == string(storage.FilePartitionMetadata):
		return "0"
	case storage.IsManifest(name): // first, so that what a crash leaves doesn't count as damaged
		return "3"
	}
	return "1" + name
}

// uniqueDirName returns a directory name that isn't a valid partition name: the partition's name, a random ID and the
// suffix. The topic name is truncated to keep the result within 255 characters, as in Kafka's
// LocalLog.logDeleteDirName.
func uniqueDirName(tp storage.TopicPartition, suffix string) string {
	id := NewDirectoryID()
	end := fmt.Sprintf("-%d.%s%s", tp.Partition, hex.EncodeToString(id[:]), suffix)
	const maxName = 255
	return tp.Topic[:min(len(tp.Topic), maxName-len(end))] + end
}

// futureName returns a new name for a future log's directory, in Kafka's format. Unlike uniqueDirName, it fails instead
// of truncating the topic name.
func futureName(tp storage.TopicPartition) (string, error) {
	name := uniqueDirName(tp, futureSuffix)
	if !strings.HasPrefix(name, tp.String()+".") {
		return "", ErrDirNameTooLong
	}
	return name, nil
}

// parseFutureDir parses <topic>-<partition>.<ID>-future.
func parseFutureDir(name string) (storage.TopicPartition, bool) {
	rest, ok := strings.CutSuffix(name, futureSuffix)
	if !ok {
		return storage.TopicPartition{}, false
	}
	i := strings.LastIndexByte(rest, '.')
	if i < 0 {
		return storage.TopicPartition{}, false
	}
	return storage.ParsePartitionDir(rest[:i])
}
