package tier

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
)

// This file contains the pure functions that decide what tiered storage copies, and which records expire.

// snapshot is the state of a tiered partition on its leader at one point in time.
type snapshot struct {
	config storage.LogConfig
	remote *metadata.RemoteLog
	// local describes the local segments after the end of the remote log, so no offset is counted in both tiers.
	local                     []storage.SegmentInfo
	highWatermark, lastStable int64
}

// RetainedStart returns the offset below which retention deletes a remote log's records, whatever the local log has.
func RetainedStart(remote *metadata.RemoteLog, config storage.LogConfig, now int64) int64 {
	start, _ := (&snapshot{config: config, remote: remote}).retainedStart(now)
	return start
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
		if l.End <= s.highWatermark { // records that may still be truncated must not displace committed ones
			size += l.Bytes
		}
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

// lagElapsed reports whether a segment has reached remote.copy.lag.ms or remote.copy.lag.bytes (KIP-1241). A segment
// with a timestamp in the future has no age, and doesn't wait.
func (s *snapshot) lagElapsed(now int64, segment storage.SegmentInfo, followingBytes int64) bool {
	millis, bytes := s.config.Tiering.CopyLagMillis, s.config.Tiering.CopyLagBytes
	neitherSet := millis < 0 && bytes < 0
	if millis == 0 || neitherSet {
		return true
	}

	age := now - segment.NewestMillis
	oldEnough := millis > 0 && (age >= millis || age < 0)
	farEnoughBehind := bytes >= 0 && followingBytes >= bytes
	return oldEnough || farEnoughBehind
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

// sweeperOf returns the broker that deletes objects, which is the lowest-numbered unfenced broker that has a store. It
// returns -1 if there is none.
func sweeperOf(img *metadata.Image) int32 {
	for _, b := range img.Brokers() {
		standalone := b.Incarnation == metadata.IncarnationID{}
		if !b.Fenced && (standalone || img.SupportsTiering(b.ID, b.Incarnation)) {
			return b.ID
		}
	}
	return -1
}
