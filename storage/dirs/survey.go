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
	// StartsFile counts the starts that have used a directory.
	StartsFile = "kbroker-starts"
	// metadataFolder has the metadata log; package quorum knows its formats.
	metadataFolder = metadataTopic + "-0"
	// formattedCheckpoint is what Kafka's kafka-storage may put into that directory. It has no metadata of ours.
	formattedCheckpoint = "00000000000000000000-0000000000.checkpoint"
	// maxSmallFile limits the files that are read here.
	maxSmallFile = 1 << 16
)

// Layout is a node's directories as its settings name them, with clean paths.
type Layout struct {
	FS   vfs.FS
	Data []string
	// Metadata is the directory with the metadata log. It may be one of Data.
	Metadata string
}

// All returns each directory once, that of the metadata first.
func (l Layout) All() []string {
	others := slices.DeleteFunc(slices.Clone(l.Data), func(dir string) bool { return dir == l.Metadata })
	return append([]string{l.Metadata}, others...)
}

// Single reports whether everything is in one directory, so that no part can be missing without the metadata.
func (l Layout) Single() bool { return len(l.All()) == 1 }

// metadataLog is what a directory has of a metadata log.
type metadataLog struct {
	folder  bool // its directory exists
	entries bool // it has entries or a checkpoint
	state   bool // it has the quorum's state
	kafkas  bool // Apache Kafka wrote it
	// written is when it got its last entry.
	written time.Time
}

func (m metadataLog) exists() bool { return m.entries || m.state }

func readMetadataLog(fsys vfs.FS, dir string) (m metadataLog, err error) {
	folder := path.Join(dir, metadataFolder)
	files, err := fsys.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	m.folder = true
	for _, f := range files {
		switch name := f.Name(); {
		case name == "quorum-state":
			state, _ := vfs.ReadFile(fsys, path.Join(folder, name), maxSmallFile) // opening the log reports errors
			m.state, m.kafkas = true, bytes.Contains(state, []byte(`"data_version"`))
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

// contents is what a directory holds. One that doesn't exist or can't be read holds nothing: the Manager makes the
// first, and takes the second offline.
type contents struct {
	path string
	log  metadataLog
	// partitions counts the partition directories, if kbroker has used the data directory.
	partitions int
	// starts is the number in StartsFile, or 0 if there is none.
	starts int64
	// stopped means that the last broker has stopped cleanly.
	stopped bool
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
		if partition && e.IsDir() && e.Name() != metadataFolder && (own || c.starts > 0) {
			c.partitions++
		}
		c.stopped = c.stopped || e.Name() == cleanShutdownFile
		c.ofCluster = c.ofCluster || e.Name() == FormationFile || e.Name() == UnsyncedFile
	}
	return c
}

// survey returns the contents of all directories, in the order of All.
func (l Layout) survey() (all []contents) {
	for _, dir := range l.All() {
		all = append(all, readContents(l.FS, dir))
	}
	return all
}

// Used reports whether a broker has kept data in any of the directories.
func (l Layout) Used() bool { return slices.ContainsFunc(l.survey(), contents.used) }

// readStarts returns 0 for a file that is missing or corrupt: it only serves to notice mistakes.
func readStarts(fsys vfs.FS, dir string) int64 {
	b, _ := vfs.ReadFile(fsys, path.Join(dir, StartsFile), maxSmallFile)
	n, err := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 62)
	if err != nil {
		return 0
	}
	return int64(n)
}

// CountStart notes in each directory that a start has used it. Call it once the metadata log is durable. After an error
// the broker can continue: the next Check only knows less.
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
		return err // no other directory may get ahead of the metadata's
	}
	for _, dir := range all[1:] {
		err = errors.Join(err, vfs.ReplaceFile(l.FS, dir, StartsFile, line))
	}
	return err
}
