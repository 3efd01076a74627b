package replica

import (
	"fmt"
	"sync"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// tieredReader reads a partition's records from the object store, and looks up timestamps across both tiers. It works
// on a view, so it needs none of the partition's locks.
type tieredReader struct {
	host    *Host
	tp      storage.TopicPartition
	topicID metadata.TopicID
	// waiter is told when a download has completed.
	waiter object.Waiter
}

// remoteOnly returns the remote segments that have offsets below the local log.
func (v view) remoteOnly() []metadata.RemoteSegment {
	if v.remote == nil || v.start >= v.localStart {
		return nil
	}
	alsoLocal := v.remote.From(v.localStart)
	if len(alsoLocal) > 0 && alsoLocal[0].Base < v.localStart {
		alsoLocal = alsoLocal[1:]
	}
	return v.remote.Segments[:len(v.remote.Segments)-len(alsoLocal)]
}

func (t *tieredReader) objectLog(segments []metadata.RemoteSegment) *object.Log {
	return &object.Log{Name: t.tp, TopicID: t.topicID, Segments: segments, Waiter: t.waiter}
}

// consumedLog is objectLog for readers that skip acknowledged losses.
func (t *tieredReader) consumedLog(segments []metadata.RemoteSegment) *object.Log {
	l := t.objectLog(segments)
	l.Lost = t.host.Remote.Lost(l.TopicID, l.Name.Partition)
	return l
}

// readRemote fills in the records for a read below the local log start offset. It returns false if there are no records
// between the requested offset and the local log start offset, which happens after compaction. Offsets that were
// never copied are an error, so that consumers don't skip them, until their loss is recorded.
func (t *tieredReader) readRemote(
	l *storage.Log, v view, r *ReadRequest, upTo int64, result *ReadResult,
) (bool, error) {
	if t.host.Remote == nil {
		return true, errNoRemoteReader
	}
	found, err := t.readAdmitted(t.consumedLog(v.remoteOnly()), r.Memory, object.Request{Offset: r.Offset, UpTo: upTo,
		MaxBytes: r.MaxBytes, AtLeastOne: r.AtLeastOne, Enough: r.Enough, Aborted: r.Isolation == ReadCommitted,
		Unmetered: r.Unmetered})
	from := v.remote.Next()
	uncopied := storage.OffsetRange{Start: from, End: v.localStart}
	switch {
	case err != nil:
		return true, err
	case found.Exhausted && !l.Integrity().Lost().Contains(uncopied):
		return true, fmt.Errorf("%w: offsets %d to %d of %v are neither in tiered storage nor in this replica's log",
			ErrRemoteUnavailable, from, v.localStart-1, t.tp)
	case found.Exhausted && v.localStart >= upTo && !r.Unmetered: // a consumer must arrive at the end of the log
		found.Records = l.Placeholder(upTo - 1)
	case found.Exhausted:
		return false, nil
	}
	result.Records, result.Aborted = found.Records, append(result.Aborted, found.Aborted...)
	result.OlderSegment = true
	return true, nil
}

// readAdmitted reads from the object store within the limits of memory, which may be nil. A read that has to wait for
// memory starts no download, because the cache could evict the block before the read's turn.
func (t *tieredReader) readAdmitted(l *object.Log, memory ReadMemory, q object.Request) (object.Result, error) {
	wantsRecords := q.MaxBytes > 0 || q.AtLeastOne
	if memory == nil || !wantsRecords {
		return t.host.Remote.Read(l, q)
	}

	var admitted bool
	q.MaxBytes, admitted = memory.Allow(q.MaxBytes)
	if !admitted {
		return object.Result{}, ErrMemoryPending
	}
	found, err := t.host.Remote.Read(l, q)
	if err != nil || found.Records.Bytes == 0 {
		return found, err
	}

	releaseMemory, ownBytes := memory.Hold(found.Records.Chunks)
	if releaseMemory == nil {
		found.Records.Release()
		return object.Result{}, ErrMemoryPending
	}
	if ownBytes {
		found.CopyOutOfCache()
	}
	releaseRecords := found.Records.Release
	found.Records.Release = sync.OnceFunc(func() {
		releaseRecords()
		releaseMemory()
	})
	return found, nil
}

// remoteOffsetForTimestamp is like storage.Log.OffsetForTimestamp, for the records that are only in tiered storage. The
// from parameter is the offset at which the search starts.
func (t *tieredReader) remoteOffsetForTimestamp(v view, timestampMillis, from int64) (storage.TimestampOffset, error) {
	segments := v.remoteOnly()
	switch {
	case len(segments) == 0:
		return noTimestampOffset, nil
	case t.host.Remote == nil:
		return noTimestampOffset, errNoRemoteReader
	}
	return t.host.Remote.OffsetForTimestamp(t.consumedLog(segments), timestampMillis, from)
}

func (t *tieredReader) offsetForTimestamp(
	l *storage.Log, v view, timestampMillis, upTo int64,
) (storage.TimestampOffset, error) {
	found, err := t.remoteOffsetForTimestamp(v, timestampMillis, v.start)
	if err == nil && found.Offset < 0 {
		found, err = l.OffsetForTimestamp(timestampMillis, upTo)
	}
	if found.Offset >= upTo {
		found = noTimestampOffset
	}
	return found, err
}

// maxTimestamp is like storage.Log.MaxTimestamp, across both tiers. It reads from the object store only if the record
// is there.
func (t *tieredReader) maxTimestamp(l *storage.Log, v view) (storage.TimestampOffset, error) {
	largest := int64(-1)
	for _, s := range v.remoteOnly() {
		largest = max(largest, s.MaxTimestamp)
	}
	if largest < 0 {
		return l.MaxTimestamp(v.highWatermark)
	}
	found, err := l.MaxTimestamp(v.end)
	if err == nil && found.TimestampMillis <= largest {
		local := found
		found, err = t.remoteOffsetForTimestamp(v, largest, 0)
		if err == nil && found.Offset < 0 { // a batch keeps its timestamp when compaction empties it
			found = local
		}
	}
	if found.Offset >= v.highWatermark {
		found = noTimestampOffset
	}
	return found, err
}
