package tier

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// This file contains the pure functions that decide what tiered storage copies and deletes.

// snapshot is the state of a tiered partition on its leader at one point in time.
type snapshot struct {
	config storage.LogConfig
	remote *metadata.RemoteLog
	// local describes the local segments after the end of the remote log, so no offset is counted in both tiers.
	local                     []storage.SegmentInfo
	highWatermark, lastStable int64
}

// uncopiedFrom returns the first offset that may still have to be copied.
func uncopiedFrom(remote *metadata.RemoteLog) int64 { return max(remote.Start, remote.End) }

// missingOffsets returns the offsets that an upload skipped. The remote log ended at previousEnd before the upload, and
// the leader's log started at localStart. The range is empty unless the replicas' logs started at different offsets
// when tiering was enabled, and one with a later start became leader before the copy had reached that start.
func missingOffsets(remote *metadata.RemoteLog, previousEnd, localStart int64) (from, to int64) {
	if remote.Empty() || remote.Segments[0].Base >= previousEnd || localStart <= previousEnd {
		return 0, 0
	}
	return previousEnd, localStart
}

// retainedStart returns the log start offset after retention.ms and retention.bytes are applied to both tiers, and how
// many remote segments that removes. The offset is remote.Start if nothing has expired.
func (s *snapshot) retainedStart(now int64) (start int64, segments int) {
	start = s.remote.Start
	if !s.config.Delete {
		return start, 0
	}
	size := s.remote.Bytes
	for _, l := range s.local {
		size += l.Bytes
	}
	expires := func(end, bytes, maxTimestamp int64) bool {
		tooOld := s.config.RetentionMillis >= 0 && now-maxTimestamp >= s.config.RetentionMillis
		tooLarge := s.config.RetentionBytes >= 0 && size-bytes >= s.config.RetentionBytes
		if !tooOld && !tooLarge {
			return false
		}
		start, size = end, size-bytes
		return true
	}
	for _, r := range s.remote.Segments {
		newest := r.MaxTimestamp
		if newest < 0 {
			newest = r.CopiedMillis
		}
		if !expires(r.End, r.Bytes, newest) {
			return start, segments
		}
		segments++
	}
	for _, l := range s.local {
		if l.End > s.highWatermark || !expires(l.End, l.Bytes, l.NewestMillis) {
			break
		}
	}
	return start, segments
}

// nextCopy returns the local segment to copy now. If urgent is set, because the disk is nearly full, remote.copy.lag.*
// is ignored.
func (s *snapshot) nextCopy(now int64, urgent bool) (storage.SegmentInfo, bool) {
	if s.config.Tiering.CopyDisabled || len(s.local) == 0 || s.local[0].Active || s.local[0].End > s.lastStable {
		return storage.SegmentInfo{}, false
	}
	following := int64(0)
	for _, l := range s.local[1:] {
		following += l.Bytes
	}
	return s.local[0], urgent || s.lagElapsed(now, s.local[0], following)
}

// lagElapsed reports whether a segment has reached remote.copy.lag.ms or remote.copy.lag.bytes (KIP-1241).
func (s *snapshot) lagElapsed(now int64, segment storage.SegmentInfo, followingBytes int64) bool {
	millis, bytes := s.config.Tiering.CopyLagMillis, s.config.Tiering.CopyLagBytes
	if millis == 0 || millis < 0 && bytes < 0 {
		return true
	}
	return millis > 0 && now-segment.NewestMillis >= millis || bytes >= 0 && followingBytes >= bytes
}

// copyLag returns the number and size of the closed segments that should have been copied by now. It is computed from
// offsets alone, so it is correct while the store is down. It includes segments whose copy is delayed by an open
// transaction.
func (s *snapshot) copyLag(now int64) (segments int, bytes int64) {
	if s.config.Tiering.CopyDisabled {
		return 0, 0
	}
	following := int64(0)
	for _, l := range s.local {
		following += l.Bytes
	}
	for _, l := range s.local {
		following -= l.Bytes
		if l.Active || !s.lagElapsed(now, l, following) {
			break
		}
		segments, bytes = segments+1, bytes+l.Bytes
	}
	return segments, bytes
}

// objectState is the state of an object according to the metadata.
type objectState int8

const (
	// objectListed means that the object is part of a remote log.
	objectListed objectState = iota
	// objectPending means that the object may still be appended to a remote log.
	objectPending
	// objectGarbage means that the object isn't part of a remote log and never will be.
	objectGarbage
	// objectForeign means that the object has a version or leader epoch that this cluster has not reached. Either another
	// cluster wrote it after starting from a copy of this cluster's data directories, or this cluster wrote it and its
	// metadata was later rolled back.
	objectForeign
)

// classify returns the state of an object. img must include every change that was committed when the object was found
// in a listing of the store. Otherwise the objects of a new topic would look like those of a deleted topic.
func classify(img *metadata.Image, k metadata.RemoteKey) objectState {
	t := img.TopicByID(k.Topic)
	if t == nil {
		return objectGarbage
	}
	if int(k.Partition) >= len(t.Partitions) || t.Partitions[k.Partition].Remote == nil {
		return objectForeign
	}
	p, s := t.Partitions[k.Partition], k.Segment
	switch from := p.Remote.From(s.Base); {
	case len(from) > 0 && sameObject(from[0], s):
		return objectListed
	case s.Version > p.Remote.Version || s.LeaderEpoch > p.LeaderEpoch:
		return objectForeign
	case s.Version < p.Remote.Version || s.LeaderEpoch < p.LeaderEpoch || s.End <= p.Remote.Start:
		return objectGarbage
	}
	return objectPending
}

func sameObject(a, b metadata.RemoteSegment) bool {
	return a.Base == b.Base && a.End == b.End && a.LeaderEpoch == b.LeaderEpoch && a.Version == b.Version &&
		a.Nonce == b.Nonce
}

// removedSegments returns the segments that a change removed from a remote log, given the log before and after the
// change. Segments are only ever removed from the start of a remote log.
func removedSegments(before, after *metadata.RemoteLog) []metadata.RemoteSegment {
	if before.Empty() {
		return nil
	}
	if !after.Empty() {
		for i, s := range before.Segments {
			if sameObject(s, after.Segments[0]) {
				return before.Segments[:i]
			}
		}
	}
	return before.Segments
}

// sweeperOf returns the broker that deletes objects, which is the lowest-numbered unfenced broker that has a store. It
// returns -1 if there is none.
func sweeperOf(img *metadata.Image) int32 {
	for _, b := range img.Brokers() {
		standalone := b.Incarnation == metadata.TopicID{}
		if !b.Fenced && (standalone || img.SupportsTiering(b.ID, b.Incarnation)) {
			return b.ID
		}
	}
	return -1
}
