package service

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// readBytes is how much one request reads. It is small because, on the connection between two brokers, Raft messages
// may be queued behind the response.
const readBytes = 1 << 20

// ExtentOf describes a log with the given log start offset, high watermark and last stable offset.
func ExtentOf(id PartitionID, l *storage.Log, start, end, lastStable int64) Extent {
	cfg := l.Config()
	e := Extent{PartitionID: id, Start: start, End: end, Unstable: end - lastStable, Bytes: l.Size(),
		Cleaned: l.FirstDirtyOffset(), Compact: cfg.Compact, RetentionMillis: new(int64(-1))}
	if cfg.Delete {
		e.RetentionMillis = &cfg.RetentionMillis
	}
	return e
}

func cleanerStateOf(l *storage.Log, broker int32) CleanerState {
	s := CleanerState{Broker: broker, Cleaned: l.FirstDirtyOffset()}
	if l.Config().Compact {
		s.Cleanable = l.CompactionReach()
	}
	return s
}

// ReadLog serves a read from a broker's replica, and returns approximately maxBytes of batches. The caller must have
// checked that r.End is not above the high watermark. A returned error is always temporary; corruption is reported in
// the response instead.
func ReadLog(l *storage.Log, broker int32, r ReadRequest, maxBytes int64) (Response, error) {
	resp := Response{Start: l.LogStartOffset(), CleanerState: cleanerStateOf(l, broker)}
	if r.Offset < resp.Start {
		return resp, nil
	}
	if r.One {
		maxBytes = 1
	}
	records, err := l.ReadAsBackup(r.Offset, r.End, maxBytes, true)
	if err == nil {
		resp.Batches, err = metadata.AppendRecords(nil, records)
	}
	switch {
	case errors.Is(err, storage.ErrOffsetOutOfRange), errors.Is(err, storage.ErrClosed):
		return resp, fmt.Errorf("%v: %w", r.PartitionID, err)
	case err != nil:
		resp.Batches, resp.Corrupt = nil, err.Error()
		return resp, nil
	case resp.CleanerState != cleanerStateOf(l, broker):
		return resp, fmt.Errorf("%v was compacted during the read", r.PartitionID)
	}
	correctEpochs(l, resp.Batches)
	return validated(resp, r), nil
}

// correctEpochs gives batches the leader epochs that their log has recorded. No checksum covers an epoch, and a corrupt
// one would stop the consumers of the restored log.
func correctEpochs(l *storage.Log, batches []byte) {
	at := 0
	for h := range batch.EachHeader(batches) {
		if recorded := l.EpochOf(h.BaseOffset); recorded >= 0 && h.LeaderEpoch != batch.NoLeaderEpoch {
			batch.SetLeaderEpoch(batches[at:], recorded)
		}
		at += h.Size()
	}
}

// validated checks a response's batches, and truncates them at the first invalid batch or at the response size limit.
func validated(resp Response, r ReadRequest) Response {
	scan := ScanBatches(resp.Batches, r.Offset, r.End)
	resp.Batches, resp.Gap, resp.Corrupt = resp.Batches[:scan.Bytes], scan.Gap, scan.Defect
	resp.Batches = resp.Batches[min(max(r.Skip, 0), len(resp.Batches)):]
	if len(resp.Batches) > MaxPartBytes {
		resp.Batches, resp.More, resp.Corrupt = resp.Batches[:MaxPartBytes], true, ""
	}
	return resp
}

// Scan describes the valid batches at the start of a read's result.
type Scan struct {
	Bytes int
	// Next is the offset after the valid batches.
	Next int64
	// Gap means that offsets are missing before or between the batches, or that there are no batches. MissingRecords means
	// that records are missing inside a batch.
	Gap, MissingRecords bool
	// Defect describes the invalid data after the valid batches. It is empty if all data is valid.
	Defect string
}

// ScanBatches validates the result of a read from offset up to end.
func ScanBatches(batches []byte, offset, end int64) Scan {
	s := Scan{Next: offset, Gap: len(batches) == 0}
	previous := s
	for h := range batch.EachHeader(batches) {
		if h.Magic != batch.Magic || !batch.ValidCRC(batches[s.Bytes:s.Bytes+h.Size()]) { // no checksum covers the magic
			break
		}
		// The CRC doesn't cover the base offset. If two batches overlap, either of them can have the wrong base offset.
		// Only the first batch may start before the offset that is wanted next.
		overlaps := s.Bytes > 0 && h.BaseOffset < s.Next
		if overlaps || h.NextOffset() <= s.Next {
			previous.Defect = fmt.Sprintf("the batches after offset %d are out of order", previous.Next)
			return previous
		}
		if h.NextOffset() > end {
			break
		}
		previous = s
		s.Gap = s.Gap || h.BaseOffset > s.Next
		s.MissingRecords = s.MissingRecords || h.NumRecords <= h.LastOffsetDelta
		s.Bytes, s.Next = s.Bytes+h.Size(), h.NextOffset()
	}
	if s.Bytes < len(batches) {
		s.Defect = fmt.Sprintf("the batch at offset %d has an invalid checksum, size or offset", s.Next)
	}
	return s
}

// ReadIntactReplica returns the first intact result of a read from the in-sync replicas, starting with the leader. If
// all are corrupt, it returns the leader's result.
func ReadIntactReplica(leader int32, isr []int32, read func(broker int32) (Response, error)) (Response, error) {
	first, err := read(leader)
	if err != nil || !first.suspect() {
		return first, err
	}
	var corrupt []int32
	var unreachable error
	badObject := first.BadObject
	if !badObject {
		corrupt = append(corrupt, leader)
	}
	for _, broker := range isr {
		if broker == leader {
			continue
		}
		resp, err := read(broker)
		switch {
		case err != nil:
			unreachable = err
		case resp.Start > first.Start && len(resp.Batches) == 0: // this replica has already deleted the records
		case resp.BadObject:
			badObject = true
		case resp.Corrupt != "":
			corrupt = append(corrupt, broker)
		case !resp.suspect() || first.Corrupt != "":
			if first.Corrupt == "" && resp.Gap { // the leader may have copied the gap from a compacted replica
				corrupt = slices.DeleteFunc(corrupt, func(id int32) bool { return id == leader })
			}
			resp.CorruptReplicas, resp.BadObject = corrupt, badObject
			return resp, nil
		}
	}
	if first.Corrupt != "" && unreachable != nil {
		return Response{}, fmt.Errorf("the leader's data is corrupt (%s), and no other replica can be read: %w",
			first.Corrupt, unreachable)
	}
	return first, nil
}

// suspect reports whether the response may be corrupt, so that another replica should be read. An offset gap in a log
// that was never compacted is usually caused by a corrupt batch header, although a restore or a cluster link can also
// leave a gap.
func (r Response) suspect() bool {
	unexplainedGap := r.Gap && r.Reach() == 0
	return r.Corrupt != "" || unexplainedGap
}
