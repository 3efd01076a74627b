package storage

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/kbroker/kbroker/storage/vfs"
)

// checkTopicID compares the topic ID in partition.metadata with id, and rewrites the file if it is missing or corrupt.
// The parameter known is the ID from the file if the caller has already read it, and zero otherwise. The parameter has
// says whether the file exists.
func (l *Log) checkTopicID(id, known TopicID, has bool) error {
	if has && known != (TopicID{}) && (id == known || id == (TopicID{})) {
		return nil
	}
	contents := partitionMetadataOf(id)
	if has {
		stored, err := ReadTopicID(l.fs, l.dir)
		if err == nil && (id == TopicID{} || stored == id) {
			return nil
		}
		if err == nil {
			return fmt.Errorf("%w: partition.metadata has topic ID %s, but the topic's ID is %s",
				ErrInconsistentTopicID, FormatID(stored),
				FormatID(id))
		}
		if !errors.Is(err, ErrBadCheckpoint) {
			return err
		}
		found, readErr := vfs.ReadFile(l.fs, l.dir+"/"+partitionMetadataFile, int64(len(contents)))
		if readErr != nil || !isPartialMetadata(found) {
			l.logger.Warn("partition.metadata is corrupt; rewriting it", "partition", l.name, "cause", err)
		}
	}
	if id == (TopicID{}) {
		return nil
	}
	l.dirUnsynced = true
	// An atomic write isn't needed: a partially written file has no valid ID, so the next startup rewrites it.
	f, err := l.fs.Open(l.dir+"/"+partitionMetadataFile, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(contents, 0)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

// partitionMetadataOf returns the contents of a topic's partition.metadata.
func partitionMetadataOf(id TopicID) []byte {
	return fmt.Appendf(nil, "version: 0\ntopic_id: %s", FormatID(id))
}

// isPartialMetadata reports whether b is the start of a partition.metadata, as a crash may leave it. Any ID counts,
// because the topic may have been created again since then.
func isPartialMetadata(b []byte) bool {
	completed := partitionMetadataOf(TopicID{})
	copy(completed, b)
	_, err := ParsePartitionMetadata(completed)
	return err == nil
}

// ReadTopicID reads the partition.metadata in a partition's directory.
func ReadTopicID(fsys vfs.FS, dir string) (TopicID, error) {
	b, err := vfs.ReadFile(fsys, dir+"/"+partitionMetadataFile, 4096)
	if err != nil {
		if errors.Is(err, vfs.ErrTooLarge) {
			err = fmt.Errorf("%w: %w", ErrBadCheckpoint, err)
		}
		return TopicID{}, err
	}
	return ParsePartitionMetadata(b)
}

// ParsePartitionMetadata parses a partition.metadata file.
func ParsePartitionMetadata(b []byte) (TopicID, error) {
	version, rest, _ := strings.Cut(strings.TrimRight(string(b), "\n"), "\n")
	text, ok := strings.CutPrefix(rest, "topic_id: ")
	if version != "version: 0" || !ok {
		return TopicID{}, fmt.Errorf("%w: expected version 0 and a topic_id, but found %q", ErrBadCheckpoint, b)
	}
	return ParseID(text)
}

// FormatID formats the ID of a topic, directory or cluster as Kafka's files and tools do.
func FormatID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// ParseID parses an ID in the format of FormatID.
func ParseID(s string) (id [16]byte, err error) {
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) != len(id) {
		return id, fmt.Errorf("%w: %q is not a valid base64-encoded UUID", ErrBadCheckpoint, s)
	}
	copy(id[:], b)
	return id, nil
}

// restoreTopicID rewrites a replica's partition.metadata if its ID has changed since the log was opened. The next start
// would take the directory for another topic's. If segments have changed too, that may be right.
func (l *Log) restoreTopicID() error {
	if !l.replica || l.id == (TopicID{}) {
		return nil
	}
	if stored, _ := ReadTopicID(l.fs, l.Dir()); stored == l.id || stored == (TopicID{}) { // a start rewrites the latter
		return nil
	}
	if l.CheckFiles(); l.integrity.HasSuspects() || l.integrity.NeedsRepair() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.writable(); err != nil {
		return err
	}
	l.logger.Warn("the topic ID in partition.metadata has changed; rewriting it", "partition", l.name)
	if err := l.checkTopicID(l.id, TopicID{}, false); err != nil {
		return err
	}
	return syncFile(l.fs, l.dir+"/"+partitionMetadataFile)
}
