package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/cluster/tier/object"
	"github.com/kbroker/kbroker/storage"
)

// Errors of reads from tiered storage.
var (
	// ErrRemotePending means that the data is being downloaded. When the download completes, the partition wakes its
	// watchers, and the caller must repeat the call. Callers that can block may use AwaitRemote instead.
	ErrRemotePending = object.ErrPending
	// ErrRemoteThrottled is a special case of ErrRemotePending: the download is delayed because the broker's fetch quota
	// is exceeded.
	ErrRemoteThrottled = object.ErrThrottled
	// ErrRemoteUnavailable means that the store has failed, or that an object is missing or corrupt.
	ErrRemoteUnavailable = object.ErrUnavailable

	errNoRemoteReader = fmt.Errorf("%w: this broker was started without --tiered-storage", ErrRemoteUnavailable)
)

// remoteWaiter adapts a Partition to object.Waiter.
type remoteWaiter struct{ p *Partition }

// RemoteReady wakes the partition's readers. Followers never read from tiered storage, so they aren't woken.
func (r remoteWaiter) RemoteReady() {
	var w wakeups
	r.p.mu.Lock()
	r.p.watchers.collect(&w)
	r.p.mu.Unlock()
	r.p.wake(&w)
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

func (p *Partition) objectLog(segments []metadata.RemoteSegment) *object.Log {
	return &object.Log{Name: p.Name(), TopicID: p.TopicID(), Segments: segments, Waiter: remoteWaiter{p}}
}

// consumedLog is objectLog for readers that skip acknowledged losses.
func (p *Partition) consumedLog(segments []metadata.RemoteSegment) *object.Log {
	l := p.objectLog(segments)
	l.Lost = p.host.Remote.Lost(l.TopicID, l.Name.Partition)
	return l
}

// readRemote fills in the records for a read below the local log start offset. It returns false if there are no records
// between the requested offset and the local log start offset, which happens after compaction. Offsets that were
// never copied are an error, so that consumers don't skip them, until their loss is recorded.
func (p *Partition) readRemote(v view, r *ReadRequest, upTo int64, result *ReadResult) (bool, error) {
	if p.host.Remote == nil {
		return true, errNoRemoteReader
	}
	found, err := p.host.Remote.Read(p.consumedLog(v.remoteOnly()), object.Request{Offset: r.Offset, UpTo: upTo,
		MaxBytes: r.MaxBytes, AtLeastOne: r.AtLeastOne, Enough: r.Enough, Aborted: r.Isolation == ReadCommitted,
		Unmetered: r.Unmetered})
	l, from := p.opened.Load(), v.remote.Next()
	uncopied := []storage.OffsetRange{{Start: from, End: v.localStart}}
	switch {
	case err != nil:
		return true, err
	case found.Exhausted && from < v.localStart && len(l.Losses().Unrecorded(uncopied)) > 0:
		return true, fmt.Errorf("%w: offsets %d to %d of %v are neither in tiered storage nor in this replica's log",
			ErrRemoteUnavailable, from, v.localStart-1, p.tp)
	case found.Exhausted && v.localStart >= upTo && !r.Unmetered: // a consumer must arrive at the end of the log
		found.Records = l.EmptyBatchAt(upTo - 1)
	case found.Exhausted:
		return false, nil
	}
	result.Records, result.Aborted = found.Records, append(result.Aborted, found.Aborted...)
	result.OlderSegment = true
	return true, nil
}

// remoteOffsetForTimestamp is like storage.Log.OffsetForTimestamp, for the records that are only in tiered storage. The
// from parameter is the offset at which the search starts.
func (p *Partition) remoteOffsetForTimestamp(v view, timestampMillis, from int64) (storage.TimestampOffset, error) {
	segments := v.remoteOnly()
	switch {
	case len(segments) == 0:
		return noTimestampOffset, nil
	case p.host.Remote == nil:
		return noTimestampOffset, errNoRemoteReader
	}
	return p.host.Remote.OffsetForTimestamp(p.consumedLog(segments), timestampMillis, from)
}

func (p *Partition) offsetForTimestamp(l *storage.Log, v view, timestampMillis, upTo int64) (storage.TimestampOffset,
	error) {
	found, err := p.remoteOffsetForTimestamp(v, timestampMillis, v.start)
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
func (p *Partition) maxTimestamp(l *storage.Log, v view) (storage.TimestampOffset, error) {
	largest := int64(-1)
	for _, s := range v.remoteOnly() {
		largest = max(largest, s.MaxTimestamp)
	}
	if largest < 0 {
		return l.MaxTimestamp(v.highWatermark)
	}
	found, err := l.MaxTimestamp(v.end)
	if err == nil && found.TimestampMillis <= largest {
		found, err = p.remoteOffsetForTimestamp(v, largest, 0)
	}
	if found.Offset >= v.highWatermark {
		found = noTimestampOffset
	}
	return found, err
}

// Watchable is a source of records that wakes watchers when there may be more to read. *Partition implements it.
type Watchable interface {
	Watch(w Watcher)
	Unwatch(w Watcher)
}

// signal is a Watcher that a goroutine can wait for.
type signal chan struct{}

func (s signal) Wake(more int64, _ bool) {
	if more > 0 {
		return
	}
	select {
	case s <- struct{}{}:
	default:
	}
}

// AwaitRemote repeats a read or a lookup of p until it no longer returns ErrRemotePending, or ctx is done. It blocks,
// so request handlers must not use it.
func AwaitRemote[T any](ctx context.Context, p Watchable, read func() (T, error)) (T, error) {
	result, err := read()
	if !errors.Is(err, ErrRemotePending) {
		return result, err
	}
	woken := make(signal, 1)
	p.Watch(woken)
	defer p.Unwatch(woken)
	for {
		if result, err = read(); !errors.Is(err, ErrRemotePending) {
			return result, err
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return result, fmt.Errorf("waiting for tiered storage: %w", ctx.Err())
		}
	}
}

// ReadWait is like Read, for the broker's internal readers. It blocks on tiered storage, and the fetch quota doesn't
// apply.
func (p *Partition) ReadWait(ctx context.Context, r ReadRequest) (ReadResult, error) {
	r.Unmetered = true
	return AwaitRemote(ctx, p, func() (ReadResult, error) { return p.Read(r) })
}

// RemoteAborted returns the IDs of the producers whose transaction is open after the batch at an offset, and was
// aborted according to tiered storage. known is false if no object has that offset. It blocks like ReadWait.
func (p *Partition) RemoteAborted(ctx context.Context, offset int64) (producerIDs []int64, known bool, err error) {
	segments := p.RemoteLog().From(offset)
	if len(segments) == 0 || segments[0].Base > offset || p.host.Remote == nil {
		return nil, false, nil
	}
	found, err := AwaitRemote(ctx, p, func() (object.Result, error) {
		return p.host.Remote.Read(p.objectLog(segments[:1]), object.Request{Offset: offset, UpTo: segments[0].End,
			MaxBytes: 1, AtLeastOne: true, Aborted: true, Unmetered: true})
	})
	if err != nil {
		return nil, false, err
	}
	defer found.Records.Release()
	for _, txn := range found.Aborted {
		if txn.FirstOffset <= offset && txn.LastOffset > offset {
			producerIDs = append(producerIDs, txn.ProducerID)
		}
	}
	return producerIDs, found.Records.Bytes > 0, nil
}
