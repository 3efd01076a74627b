package tier

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// This file is the core. Its functions are pure.

// snapshot is a tiered partition at one moment, as its leader sees it.
type snapshot struct {
	config storage.LogConfig
	remote *metadata.RemoteLog
	// local are the records after the remote log, so no offset is in both.
	local                     []storage.SegmentInfo
	highWatermark, lastStable int64
}

// uncopiedFrom returns the first offset that the remote log could still get.
func uncopiedFrom(remote *metadata.RemoteLog) int64 { return max(remote.Start, remote.End) }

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
	expires := func(end, bytes, newestMillis int64) bool {
		tooOld := s.config.RetentionMillis >= 0 && now-newestMillis >= s.config.RetentionMillis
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

// nextCopy returns the local segment to copy now. urgent overrides remote.copy.lag.*, because the disk is nearly full.
func (s *snapshot) nextCopy(now int64, urgent bool) (storage.SegmentInfo, bool) {
	if s.config.Tiering.CopyDisabled || len(s.local) == 0 || s.local[0].Active || s.local[0].End > s.lastStable {
		return storage.SegmentInfo{}, false
	}
	following := int64(0)
	for _, l := range s.local[1:] {
		following += l.Bytes
	}
	return s.local[0], urgent || s.lagOver(now, s.local[0], following)
}

// lagOver reports whether a segment has waited long enough, by either limit (KIP-1241).
func (s *snapshot) lagOver(now int64, segment storage.SegmentInfo, followingBytes int64) bool {
	millis, bytes := s.config.Tiering.CopyLagMillis, s.config.Tiering.CopyLagBytes
	if millis == 0 || millis < 0 && bytes < 0 {
		return true
	}
	return millis > 0 && now-segment.NewestMillis >= millis || bytes >= 0 && followingBytes >= bytes
}

// copyLag returns the closed segments that should have been copied. It follows from offsets alone, so it is right while
// the store is down, and it includes what an open transaction holds up.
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
		if l.Active || !s.lagOver(now, l, following) {
			break
		}
		segments, bytes = segments+1, bytes+l.Bytes
	}
	return segments, bytes
}

// objectState is what the metadata say about an object.
type objectState int8

const (
	// objectListed is part of a remote log.
	objectListed objectState = iota
	// objectPending may still be appended to one.
	objectPending
	// objectGarbage isn't listed and never will be.
	objectGarbage
	// objectForeign was written with metadata that this cluster has never had: by a copy of the cluster, or before the
	// metadata were rolled back.
	objectForeign
)

// classify decides about an object. img must have everything that was committed when the object was seen; otherwise the
// objects of a new topic would look like those of a deleted one.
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

// removedSegments returns the segments of before that after no longer lists. Lists only lose their first segments.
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

// sweeperOf returns the broker that deletes objects: the unfenced one with a store and the lowest ID, or -1.
func sweeperOf(img *metadata.Image) int32 {
	for _, b := range img.Brokers() {
		standalone := b.Incarnation == metadata.TopicID{}
		if !b.Fenced && (standalone || img.SupportsTiering(b.ID, b.Incarnation)) {
			return b.ID
		}
	}
	return -1
}
