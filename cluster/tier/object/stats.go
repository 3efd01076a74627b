package object

import (
	"errors"
	"slices"
	"time"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/objectstore"
	"github.com/kbroker/kbroker/storage"
)

// maxUnreadable limits how many unreadable segments are tracked. The oldest entries are dropped first.
const maxUnreadable = 1000

// failureLifetime is how long a failure of the store is reported if no later download succeeds. Without a limit, it
// would be reported until somebody reads remote records again.
const failureLifetime = time.Minute

// Stats describes a Reader.
type Stats struct {
	// Downloads counts the blocks and indexes that were requested from the store, and Errors those that failed.
	Downloads, Errors int64
	// DownloadedBytes counts the bytes of batches that came from the store. FetchedBytes counts the bytes that were
	// returned to fetches.
	DownloadedBytes, FetchedBytes int64
	// Queued is the number of downloads that haven't started yet.
	Queued     int
	CacheBytes int64
	// Unreadable lists the segments that were missing or corrupt when they were last read.
	Unreadable []Unreadable
	// Err is set if the last download failed recently because of the store, rather than because of its object.
	Err error
}

// Unreadable is a segment whose object is missing or corrupt.
type Unreadable struct {
	Partition storage.TopicPartition
	TopicID   metadata.TopicID
	Segment   metadata.RemoteSegment
	// Missing is true if the object is missing, and false if it is corrupt.
	Missing bool
	Err     error

	key entryKey
}

// Stats returns the current statistics. It stops tracking unreadable segments that img no longer lists.
func (r *Reader) Stats(img *metadata.Image) Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stats.Unreadable = slices.DeleteFunc(r.stats.Unreadable, func(u Unreadable) bool {
		t := img.TopicByID(u.TopicID)
		if t == nil || int(u.Partition.Partition) >= len(t.Partitions) {
			return true
		}
		listed := t.Partitions[u.Partition.Partition].Remote.From(u.Segment.Base)
		return len(listed) == 0 || listed[0] != u.Segment
	})
	s := r.stats
	s.Queued, s.CacheBytes, s.Unreadable = len(r.queue), r.blocks.bytes+r.indexes.bytes, slices.Clone(s.Unreadable)
	if r.cfg.Now()-r.failedAt >= failureLifetime {
		s.Err = nil
	}
	return s
}

// record counts a finished download. It logs an unreadable segment once, and a failure of the store once per outage.
func (r *Reader) record(e *entry, err error) {
	s := &r.stats
	s.Downloads++
	if err == nil {
		s.DownloadedBytes += e.info.bytes
		s.Unreadable = slices.DeleteFunc(s.Unreadable, func(u Unreadable) bool { return u.key == e.key })
		s.Err = nil
		return
	}
	if r.isLost(e) {
		return
	}
	s.Errors++
	missing := errors.Is(err, objectstore.ErrNotFound)
	if !missing && !errors.Is(err, ErrCorrupt) && !errors.Is(err, objectstore.ErrRange) {
		if s.Err == nil {
			r.cfg.Log.Warn("reading from tiered storage failed", "error", err)
		}
		s.Err, r.failedAt = err, r.cfg.Now()
		return
	}
	if slices.ContainsFunc(s.Unreadable, func(u Unreadable) bool { return u.key.segmentKey == e.key.segmentKey }) {
		return
	}
	r.cfg.Log.Error("remote segment is missing or corrupt; check the --tiered-storage location, then restore the object",
		"topic", e.name.Topic, "partition", e.name.Partition, "first_offset", e.key.seg.Base,
		"last_offset", e.key.seg.End-1, "error", err)
	s.Unreadable = append(s.Unreadable[max(0, len(s.Unreadable)+1-maxUnreadable):], Unreadable{Partition: e.name,
		TopicID: e.key.topic, Segment: e.key.seg, Missing: missing, Err: err, key: e.key})
}
