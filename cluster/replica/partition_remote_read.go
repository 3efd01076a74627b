package replica

import (
	"context"
	"errors"
	"fmt"

	"github.com/kbroker/kbroker/cluster/tier/object"
)

// Errors of reads from tiered storage.
var (
	// ErrRemotePending means that the data is being downloaded, or that a partly lost segment is being replayed. When that
	// completes, the partition wakes its watchers, and the caller must repeat the call. Callers that can block may use
	// AwaitRemote instead.
	ErrRemotePending = object.ErrPending
	// ErrRemoteThrottled is a special case of ErrRemotePending: the download is delayed because the broker's fetch quota
	// is exceeded.
	ErrRemoteThrottled = object.ErrThrottled
	// ErrMemoryPending means that ReadRequest.Memory hasn't admitted the read yet. Its owner knows when to repeat it.
	ErrMemoryPending = errors.New("waiting for the memory of unsent responses")
	// ErrRemoteUnavailable means that the store has failed, or that an object is missing or corrupt.
	ErrRemoteUnavailable = object.ErrUnavailable

	errNoRemoteReader = fmt.Errorf("%w: this broker was started without --tiered-storage", ErrRemoteUnavailable)
)

// tiered returns a reader of the partition's remote segments.
func (p *Partition) tiered() *tieredReader {
	return &tieredReader{host: p.host, tp: p.tp, topicID: p.key.topic, waiter: remoteWaiter{p}}
}

// remoteWaiter adapts a Partition to object.Waiter.
type remoteWaiter struct{ p *Partition }

// RemoteReady wakes the partition's readers. Followers never read from tiered storage, so they aren't woken.
func (r remoteWaiter) RemoteReady() {
	var w wakeups
	r.p.mu.Lock()
	r.p.watchers.readers.collect(&w)
	r.p.mu.Unlock()
	r.p.wake(&w)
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
		return p.host.Remote.Read(p.tiered().objectLog(segments[:1]), object.Request{Offset: offset,
			UpTo: segments[0].End, MaxBytes: 1, AtLeastOne: true, Aborted: true, Unmetered: true})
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
