package adopt

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/dirs"
	"github.com/kbroker/kbroker/storage/vfs"
)

// ErrRunning means that a running broker is using a data directory.
var ErrRunning = errors.New("the directory is in use by a running broker; stop the broker first")

// source is a data directory of Kafka, or of another kbroker.
type source struct {
	dir  string
	lock io.Closer
	dirs.Inventory
	// own is true if kbroker wrote the directory. id is its directory ID in that case.
	own        bool
	id         storage.TopicID
	partitions map[storage.TopicPartition]storage.TopicID
	// topics are those of the directory's own metadata log, which may be older than the run's.
	topics map[storage.TopicID]*kafkaTopic
}

// openSources locks and reads Kafka's directories.
func (r *run) openSources() error {
	if len(r.o.From) == 0 {
		return errors.New("no source directory was given. Pass one of the log.dirs of a stopped Kafka broker with --from")
	}
	for _, dir := range r.o.From {
		dir = path.Clean(dir)
		for _, ours := range r.o.DataDirs {
			if ours = path.Clean(ours); ours == dir {
				return fmt.Errorf("source directory %s is also the target data directory. Choose a different --data-dir, "+
					"or start the broker with --adopt to import in place", dir)
			}
		}
		info, err := r.o.FS.Stat(dir)
		isFile := err == nil && !info.IsDir()
		if isFile || errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("the source %s does not exist or is not a directory", dir)
		}
		if err != nil {
			return fmt.Errorf("reading the source directory: %w", err)
		}

		s := &source{dir: dir, partitions: map[storage.TopicPartition]storage.TopicID{}}
		if r.o.LockSource != nil {
			if s.lock, err = r.o.LockSource(dir); err != nil {
				return fmt.Errorf("reading the source directory: %w", err)
			}
		}
		r.sources = append(r.sources, s)
		if s.Inventory, err = dirs.ReadInventory(r.o.FS, dir); err != nil {
			return fmt.Errorf("source directory %s: %w", dir, err)
		}
		if err := s.checkSymlinks(r.o.FS); err != nil {
			return err
		}
		for _, p := range s.Partitions {
			s.partitions[p.TP] = p.TopicID
		}

		if r.clusterID == "" {
			r.clusterID = s.ClusterID
		} else if s.ClusterID != "" && s.ClusterID != r.clusterID {
			return fmt.Errorf("source directory %s belongs to cluster %s, but another source directory belongs to cluster %s",
				dir, s.ClusterID, r.clusterID)
		}

		metadata, err := s.readMetadata(r.o.FS)
		if err != nil {
			return fmt.Errorf("source directory %s: %w", dir, err)
		}
		if metadata != nil {
			s.topics = metadata.topics
		}
		// The directories may come from several nodes, each with its own metadata log. Use the most recent one.
		if metadata != nil && metadata.newer(r.metadata) {
			r.metadata, r.metadataDir = metadata, dir
		}
	}
	return nil
}

func (r *run) closeSources() {
	for _, s := range r.sources {
		if s.lock != nil {
			_ = s.lock.Close() // if this fails, the lock is released when the process exits
		}
	}
}

// state describes whether Kafka was shut down cleanly.
func (s *source) state() string {
	if s.Clean {
		return "stopped cleanly"
	}
	return "not stopped cleanly, the imported logs will go through log recovery"
}

// recoveryPoint returns the offset below which a partition's log is synced to disk.
func (s *source) recoveryPoint(tp storage.TopicPartition) int64 { return s.RecoveryPoints[tp] }

// olderThan reports whether the same broker has used the other directory in a later run.
func (s *source) olderThan(other *source) bool {
	return s.NodeID == other.NodeID && s.Starts < other.Starts
}

// derivedTopicID returns an ID for a topic that has none because it was created before Kafka 2.8. The same topic always
// gets the same ID, so that a second run recognizes what the first one created.
func derivedTopicID(clusterID, topic string) (id storage.TopicID) {
	sum := sha256.Sum256([]byte(clusterID + "/" + topic))
	copy(id[:], sum[:])
	id[0] &= 0x7f // clear the top bit, so that the base64 form of the ID doesn't start with a dash
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	return id
}

// exists reports whether a file or directory exists.
func exists(fsys vfs.FS, name string) (bool, error) {
	_, err := fsys.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}
