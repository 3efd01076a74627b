package handlers

import (
	"errors"
	"slices"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/storage"
)

// Several clients fail at the batches that compaction has emptied:
//
//   - If a response has nothing else, KafkaJS repeats its fetch forever, and kafka-go rewinds. librdkafka doubles its
//     fetch size each time, and fails at 1 GiB.
//   - kafka-go misparses adjacent empty batches.
//   - With read_committed, kafka-python and aiokafka fail at an empty control batch.
//   - An empty batch keeps its aborted transaction listed, unlike later ones without a batch. @platformatic/kafka
//     1.35 extends a listed transaction to its producer's last abort marker, and drops the committed records between.

const (
	// fetchEmptyBatchesSince is the first version in which read_uncommitted consumers get all batches.
	fetchEmptyBatchesSince = 12
	// emptyBatchProbeBytes is the size of the reads that search for the end of a run of empty batches.
	emptyBatchProbeBytes = 64 << 10
	// maxJoinedReads limits the segments in one response for a partition.
	maxJoinedReads = 4096
	// maxJoinedOffsets limits the offsets that those segments span, because a cluster link appends them to one segment.
	maxJoinedOffsets = storage.MaxRelativeOffset / 2
)

// readBatches reads a partition in the way that suits the client. A cluster link needs every batch, and can't be told
// from a read_uncommitted consumer with a recent version.
func (f *fetchCall) readBatches(part Partition, req replica.ReadRequest) (replica.ReadResult, error) {
	switch {
	case f.replicaID != consumerReplica:
		return part.Read(req)
	case f.r.Version < fetchEmptyBatchesSince || f.isolation == replica.ReadCommitted:
		read, err := readSkippingEmptyBatches(part, req)
		read.Aborted = abortedToList(&read)
		return read, err
	}
	return readThroughEmptyBatches(part, req)
}

// abortedToList returns the aborted transactions of a read, or none if compaction has left no record of any in it. It
// never returns only some, because @platformatic/kafka 1.35 then fails at the abort marker of an unlisted producer.
func abortedToList(read *replica.ReadResult) []storage.AbortedTxn {
	if len(read.Aborted) == 0 || !read.Records.MayHaveEmptyBatches {
		return read.Aborted
	}
	if storage.NewAbortedSet(read.Aborted).MayHaveRecordIn(read.Records) {
		return read.Aborted
	}
	return read.Aborted[:0] // not null (FETCH-17)
}

// readSkippingEmptyBatches is like Partition.Read, but omits batches without records. If only those remain, it returns
// the last one, which takes other clients to the end of the log.
func readSkippingEmptyBatches(part Partition, req replica.ReadRequest) (replica.ReadResult, error) {
	fromOlderSegment, onlyEmptyRemain := false, false
	for {
		read, err := part.Read(req)
		if err != nil || read.Records.Bytes == 0 {
			return read, err
		}
		fromOlderSegment = fromOlderSegment || read.OlderSegment
		read.OlderSegment = fromOlderSegment

		kept, offsets := read.Records.WithoutEmptyBatches(req.Offset)
		switch {
		case kept.Bytes == read.Records.Bytes:
			return read, nil
		case kept.Bytes > 0:
			read.Records = kept
			read.Aborted = slices.DeleteFunc(read.Aborted, func(t storage.AbortedTxn) bool {
				return t.LastOffset < offsets.Start || t.FirstOffset >= offsets.End
			})
			return read, nil
		case onlyEmptyRemain:
			return read, nil
		}

		read.Records.Release()
		req.LastFetchedEpoch = -1 // it describes the client's position, which the first read has checked
		req.Offset, onlyEmptyRemain = seekPastEmptyBatches(part, req, offsets, read.Records.Next)
	}
}

// seekPastEmptyBatches continues a read that has ended with the empty batch last, at the offset next. It returns the
// offset at which a read finds records, or fails or has to wait. If there is none, it returns one of the last batch.
func seekPastEmptyBatches(part Partition, req replica.ReadRequest, last storage.OffsetRange,
	next int64) (offset int64, onlyEmptyRemain bool) {
	req.MaxBytes, req.AtLeastOne = emptyBatchProbeBytes, true
	for next > req.Offset { // a corrupt base offset must not cause an endless search
		lastOffset := max(req.Offset, last.Start)
		req.Offset = next
		read, err := part.Read(req)
		if err != nil || read.Redirect != nil {
			return next, false
		}
		if read.Records.Bytes == 0 {
			return lastOffset, true
		}

		kept, offsets := read.Records.WithoutEmptyBatches(next)
		read.Records.Release()
		if kept.Bytes > 0 {
			return max(next, offsets.Start), false
		}
		last, next = offsets, read.Records.Next
	}
	return req.Offset, true
}

// readThroughEmptyBatches is like a read_uncommitted Partition.Read, but adds the batches of the following segments
// until one has a record, within the same size limit.
func readThroughEmptyBatches(part Partition, req replica.ReadRequest) (replica.ReadResult, error) {
	read, err := part.Read(req)
	if err != nil || !read.Records.HasOnlyEmptyBatches(req.Offset) {
		return read, err
	}

	joined := read.Records
	releases := []func(){joined.Release}
	joined.Release = func() {
		for _, release := range releases {
			release()
		}
	}
	rest := req
	rest.AtLeastOne = false
	rest.LastFetchedEpoch = -1
	for onlyEmpty := true; onlyEmpty && len(releases) < maxJoinedReads; {
		rest.Offset, rest.MaxBytes = joined.Next, req.MaxBytes-joined.Bytes
		next, err := part.Read(rest)
		if errors.Is(err, replica.ErrRemotePending) {
			joined.Release()
			return next, err
		}
		if err != nil || next.Records.Bytes == 0 {
			break // the next fetch gets any error
		}
		releases = append(releases, next.Records.Release)
		if next.Records.Next-req.Offset > maxJoinedOffsets {
			break
		}

		joined.Chunks = append(joined.Chunks, next.Records.Chunks...)
		joined.Bytes += next.Records.Bytes
		joined.Next = next.Records.Next
		onlyEmpty = next.Records.HasOnlyEmptyBatches(rest.Offset)

		// Only the last read's high watermark is sure to cover all batches.
		next.OlderSegment = read.OlderSegment
		read = next
	}
	read.Records = joined
	return read, nil
}
