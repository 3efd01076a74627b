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
	// StartsFile counts the startups that have used a directory.
	StartsFile = "kbroker-starts"
	// metadataDirName is the directory of the metadata log. Package quorum defines its formats.
	metadataDirName = metadataTopic + "-0"
	// formattedCheckpoint is a file that Kafka's kafka-storage tool may write into that directory. It contains no kbroker
	// metadata.
	formattedCheckpoint = "00000000000000000000-0000000000.checkpoint"
	// maxSmallFile limits the files that are read here.
	maxSmallFile = 1 << 16
)

// Layout lists a node's configured directories, with clean paths.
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

// Single reports whether everything is in one directory, so that no part can be missing without the metadata.
func (l Layout) Single() bool { return len(l.All()) == 1 }

// metadataLog describes the metadata log in a directory.
type metadataLog struct {
	dirExists      bool // its directory exists
	entries        bool // it has entries or a checkpoint
	state          bool // it has the quorum's state
	writtenByKafka bool // Apache Kafka wrote it
	// written is the time of its last entry.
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
			state, _ := vfs.ReadFile(fsys, path.Join(logDir, name), maxSmallFile) // opening the log reports errors
			m.state, m.writtenByKafka = true, bytes.Contains(state, []byte(`"data_version"`))
		case path.Ext(name) == ".checkpoint" && name != formattedCheckpoint:
			m.entries = true
		case path.Ext(name) == ".log":
			info, err := f.Info()
			if err != nil {
				return m, err
			}
			if info.Size() > 0 {
				m.entries, m.written = true, info.ModTime() // the latest segment comes last
			}
		}
	}
	return m, err
}

// contents describes what a directory holds. A directory that doesn't exist or can't be read counts as empty: the
// Manager creates it or takes it offline.
type contents struct {
	path string
	log  metadataLog
	// partitions counts the partition directories, if kbroker has used the data directory.
	partitions int
	// starts is the number in StartsFile, or 0 if there is none.
	starts int64
	// cleanShutdown means that the last broker to use it shut down cleanly.
	cleanShutdown bool
	// ofCluster means that it has been the metadata directory of a node in a cluster.
	ofCluster bool
}

// used reports whether a broker that had metadata has used the directory.
func (c contents) used() bool { return c.partitions > 0 || c.starts > 0 }

func readContents(fsys vfs.FS, dir string) contents {
	c := contents{path: dir, starts: readStarts(fsys, dir)}
	c.log, _ = readMetadataLog(fsys, dir)
	own, _ := HasOwnIdentity(fsys, dir)
	entries, _ := fsys.ReadDir(dir)
	for _, e := range entries {
		_, partition := storage.ParsePartitionDir(e.Name())
		if partition && e.IsDir() && e.Name() != metadataDirName && (own || c.starts > 0) {
			c.partitions++
		}
		c.cleanShutdown = c.cleanShutdown || e.Name() == cleanShutdownFile
		c.ofCluster = c.ofCluster || e.Name() == FormationFile || e.Name() == UnsyncedFile
	}
	return c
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

// CountStart increments the startup count in each directory. Call it once the metadata log is durable. The broker can
// continue after an error, which only makes the next Check less precise.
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
		return err // no other directory may get ahead of the metadata directory
	}
	for _, dir := range all[1:] {
		err = errors.Join(err, vfs.ReplaceFile(l.FS, dir, StartsFile, line))
	}
	return err
}
