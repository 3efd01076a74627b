package dirs

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
)

const (
	// StartsFile is the file that stores the number of startups that have used a directory.
	StartsFile = "kbroker-starts"
	// metadataDirName is the directory of the metadata log. Package quorum defines its formats.
	metadataDirName = metadataTopic + "-0"
	// formattedCheckpoint is the name of a snapshot file that Kafka's kafka-storage tool may write into the metadata log's
	// directory. It contains no kbroker metadata.
	formattedCheckpoint = "00000000000000000000-0000000000.checkpoint"
	// maxSmallFile is the size limit in bytes for reading the quorum state and StartsFile.
	maxSmallFile = 1 << 16
)

// Layout lists a node's configured directories. The paths are in the form that path.Clean returns.
type Layout struct {
	FS   vfs.FS
	Data []string
	// Metadata is the directory with the metadata log. It may be one of Data.
	Metadata string
}

// All returns each directory once, starting with the metadata directory.
func (l Layout) All() []string {
	others := slices.DeleteFunc(slices.Clone(l.Data), func(dir string) bool { return dir == l.Metadata })
	return append([]string{l.Metadata}, others...)
}

// Single reports whether the data and the metadata log share a single directory. In that case, a missing disk can't
// separate the partitions from their metadata.
func (l Layout) Single() bool { return len(l.All()) == 1 }

// metadataLog describes the metadata log in a directory.
type metadataLog struct {
	dirExists      bool // the log's directory exists
	entries        bool // the log has entries or a snapshot
	state          bool // the quorum-state file exists
	writtenByKafka bool // the log was written by Apache Kafka
	// written is the modification time of the log's last non-empty segment.
	written time.Time
}

func (m metadataLog) exists() bool { return m.entries || m.state }

func readMetadataLog(fsys vfs.FS, dir string) (m metadataLog, err error) {
	logDir := path.Join(dir, metadataDirName)
	files, err := fsys.ReadDir(logDir)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	m.dirExists = true
	for _, f := range files {
		switch name := f.Name(); {
		case name == "quorum-state":
			// A read error is ignored here. It is reported later, when the metadata log is opened.
			state, _ := vfs.ReadFile(fsys, path.Join(logDir, name), maxSmallFile)
			m.state, m.writtenByKafka = true, bytes.Contains(state, []byte(`"data_version"`))
		case path.Ext(name) == ".checkpoint" && name != formattedCheckpoint:
			m.entries = true
		case path.Ext(name) == ".log":
			info, err := f.Info()
			if err != nil {
				return m, err
			}
			if info.Size() > 0 {
				m.entries, m.written = true, info.ModTime() // files are listed in offset order, so the latest segment wins
			}
		}
	}
	return m, err
}

// contents summarizes a directory. A directory that is missing or unreadable counts as empty, because the Manager will
// create a missing directory and take an unreadable one offline.
type contents struct {
	path string
	log  metadataLog
	// partitions is the number of partition directories. It is 0 if kbroker has never used the data directory.
	partitions int
	// starts is the number in StartsFile, or 0 if there is none.
	starts int64
	// cleanShutdown is true if the directory has the clean shutdown marker.
	cleanShutdown bool
	// wasClusterNode is true if this has been the metadata directory of a cluster node.
	wasClusterNode bool
}

// used reports whether a broker has already run on the directory.
func (c contents) used() bool { return c.partitions > 0 || c.starts > 0 }

func readContents(fsys vfs.FS, dir string) contents {
	c := contents{path: dir, starts: readStarts(fsys, dir)}
	c.log, _ = readMetadataLog(fsys, dir)
	own, _ := HasOwnIdentity(fsys, dir)
	usedByKbroker := own || c.starts > 0
	entries, _ := fsys.ReadDir(dir)
	for _, e := range entries {
		if usedByKbroker && isPartitionDir(e) {
			c.partitions++
		}
		c.cleanShutdown = c.cleanShutdown || e.Name() == cleanShutdownFile
		c.wasClusterNode = c.wasClusterNode || e.Name() == FormationFile || e.Name() == UnsyncedFile
	}
	return c
}

// isPartitionDir reports whether an entry of a data directory is a partition other than the metadata log.
func isPartitionDir(e fs.DirEntry) bool {
	_, partition := storage.ParsePartitionDir(e.Name())
	return partition && IsDir(e) && e.Name() != metadataDirName
}

// partitionDirs lists the partitions in a data directory. A missing directory has none.
func partitionDirs(fsys vfs.FS, dir string) ([]fs.DirEntry, error) {
	entries, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !isPartitionDir(e) }), err
}

// MayHaveRecords reports whether a partition in a data directory has a segment that isn't empty, or can't be read.
func MayHaveRecords(fsys vfs.FS, dir string) bool {
	partitions, err := partitionDirs(fsys, dir)
	return err != nil || slices.ContainsFunc(partitions, func(p fs.DirEntry) bool {
		files, err := fsys.ReadDir(path.Join(dir, p.Name()))
		return err != nil || slices.ContainsFunc(files, mayBeFilledSegment)
	})
}

func mayBeFilledSegment(file fs.DirEntry) bool {
	if !strings.HasSuffix(strings.TrimSuffix(file.Name(), ".swap"), ".log") {
		return false
	}
	info, err := file.Info()
	return err != nil || info.Size() > 0
}

// scan returns the contents of all directories, in the order of All.
func (l Layout) scan() (all []contents) {
	for _, dir := range l.All() {
		all = append(all, readContents(l.FS, dir))
	}
	return all
}

// Used reports whether a broker has kept data in any of the directories.
func (l Layout) Used() bool { return slices.ContainsFunc(l.scan(), contents.used) }

// readStarts returns the startup count. It returns 0 if the file is missing or corrupt, since the count is only a
// safety check.
func readStarts(fsys vfs.FS, dir string) int64 {
	b, _ := vfs.ReadFile(fsys, path.Join(dir, StartsFile), maxSmallFile)
	n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 62)
	if err != nil {
		return 0
	}
	return int64(n)
}

// CountStart increments the startup count in each directory. Call it once the metadata log is durable. An error isn't
// fatal: it only means that the next Check may not detect outdated metadata.
func (l Layout) CountStart() error {
	if l.Single() {
		return nil
	}
	all, last := l.All(), int64(0)
	for _, dir := range all {
		last = max(last, readStarts(l.FS, dir))
	}
	line := append(strconv.AppendInt(nil, last+1, 10), '\n')
	err := vfs.ReplaceFile(l.FS, all[0], StartsFile, line)
	if err != nil {
		// Stop here, because no other directory may get a higher count than the metadata directory.
		return err
	}
	for _, dir := range all[1:] {
		err = errors.Join(err, vfs.ReplaceFile(l.FS, dir, StartsFile, line))
	}
	return err
}
