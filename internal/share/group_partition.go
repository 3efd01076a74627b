package share

import (
	"container/list"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/base/clock"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/vfs"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Log is the leader's log of a partition (*replica.Partition).
type Log interface {
	LeaderEpoch() int32
	Serving() error
	Read(r replica.ReadRequest) (replica.ReadResult, error)
	Offsets() (logStart, highWatermark, lastStable int64)
	// OffsetsKnown returns an error while a new leader has not established its high watermark yet.
	OffsetsKnown() error
	OffsetForTimestamp(timestampMillis int64, iso replica.Isolation) (storage.TimestampOffset, error)
	Watch(w replica.Watcher)
	Unwatch(w replica.Watcher)
}

// GroupPartition is one share group's state for a partition, on the partition's leader. It wraps a Partition with
// locking, log reads, timers and writes to the share coordinator.
type GroupPartition struct {
	svc   *Service
	group *group
	key   Key
	log   Log
	// epoch is the leader epoch in which the state was loaded. The state is discarded when that epoch ends.
	epoch int32

	// reading is held while a fetch reads the log and acquires the records, so that concurrent fetches don't read the same
	// data. It must be locked before mu.
	reading sync.Mutex

	mu         sync.Mutex
	state      *Partition  // nil while it is being loaded
	failed     *kerr.Error // set once the partition is no longer usable
	stateEpoch int32
	// saving is set while a write to the share coordinator is in flight. Acknowledgements that arrive in the meantime are
	// batched into the next write.
	saving bool
	// saveAgain is set if another write may be needed after the current one.
	saveAgain bool
	// savingCallbacks holds the callbacks of the in-flight write, and nextCallbacks those of the next write.
	savingCallbacks, nextCallbacks []func(*kerr.Error)
	// mayDeadLetter is set if there may be records for the dead-letter topic. deadLettering counts the ranges that are
	// being written to it.
	mayDeadLetter bool
	deadLettering int

	timer   coord.Alarm   // expires acquisition locks
	timerAt time.Duration // when the timer fires; 0 if it isn't set

	// waiters holds the delayed fetches (Waiter), oldest first.
	waiters list.List
	waiting atomic.Int32 // the length of waiters
	// serving is set while a goroutine is trying to complete the delayed fetches. serveAgain is set if more records may
	// have arrived since that goroutine last tried.
	serving, serveAgain bool
}

// Waiter is a delayed fetch that is waiting for records.
type Waiter interface {
	// TryComplete makes the fetch try to acquire records again. If the fetch completes, it must call EndWait on each
	// partition that it was waiting for.
	TryComplete()
}

// Wait registers w to be notified when there may be records for it. A partition's delayed fetches are served one at a
// time for as long as records remain, so an append doesn't wake them all.
func (p *GroupPartition) Wait(w Waiter) *list.Element {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting.Add(1)
	return p.waiters.PushBack(w)
}

// EndWait unregisters a waiter. e is the result of Wait.
func (p *GroupPartition) EndWait(e *list.Element) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters.Remove(e)
	p.waiting.Add(-1)
}

// Wake implements replica.Watcher. It is called when the log has new records or its leadership may have changed.
func (p *GroupPartition) Wake(more int64, now bool) {
	if more == 0 {
		p.svc.runInBackground(p.checkLeadership)
		return
	}
	if p.waiting.Load() > 0 {
		p.serve(now)
	}
}

// checkLeadership drops the partition if this broker doesn't lead it any more, or leads it in a new epoch.
func (p *GroupPartition) checkLeadership() {
	if p.log.Serving() != nil || p.log.LeaderEpoch() != p.epoch {
		p.fail(kerr.NotLeaderForPartition)
		return
	}
	p.serve(false)
}

// fail marks the partition as unusable, and passes the error to all fetches and acknowledgements that are waiting on
// the partition.
func (p *GroupPartition) fail(err *kerr.Error) {
	p.svc.drop(p)
	p.mu.Lock()
	if p.failed == nil {
		p.failed = err
		if p.timer != nil {
			p.timer.Stop()
		}
	}
	p.mu.Unlock()
	p.log.Unwatch(p)
	p.serve(false)
}

// serve makes the delayed fetches try to acquire records. They run on the calling goroutine if the parameter now is
// true, and otherwise in the background.
func (p *GroupPartition) serve(now bool) {
	p.mu.Lock()
	p.serveAgain = true
	begin := !p.serving && p.waiters.Len() > 0
	p.serving = p.serving || begin
	p.mu.Unlock()
	if !begin {
		return
	}
	if now {
		p.serveWaiters()
	} else {
		p.svc.runInBackground(p.serveWaiters)
	}
}

func (p *GroupPartition) serveWaiters() {
	for {
		p.mu.Lock()
		if !p.serveAgain || p.waiters.Len() == 0 {
			p.serving = false
			p.mu.Unlock()
			return
		}
		p.serveAgain = false
		left := p.waiters.Len()
		p.mu.Unlock()
		for ; left > 0 && p.hasMore(); left-- {
			p.mu.Lock()
			first := p.waiters.Front()
			if first != nil {
				p.waiters.MoveToBack(first)
			}
			p.mu.Unlock()
			if first == nil {
				break
			}
			first.Value.(Waiter).TryComplete()
		}
	}
}

// hasMore reports whether a fetch would return records or an error.
func (p *GroupPartition) hasMore() bool {
	p.mu.Lock()
	if p.failed != nil || p.state == nil {
		defer p.mu.Unlock()
		return p.failed != nil
	}
	g := p.group.settings.Load()
	offset, _, ok := p.state.Next(1, &g.Rules)
	p.mu.Unlock()
	if !ok {
		return false
	}
	r, err := p.log.Read(replica.ReadRequest{Offset: offset, Isolation: g.Isolation, CurrentLeaderEpoch: p.epoch,
		LastFetchedEpoch: -1})
	if err != nil {
		return true
	}
	return offset < readableEnd(&r, g.Isolation)
}

// FetchRequest requests records for a member.
type FetchRequest struct {
	Member string
	// MaxBytes may be exceeded by the first batch if AtLeastOne is set.
	MaxBytes   int64
	AtLeastOne bool
	// MaxRecords, Exact and BatchSize have the same meaning as in Acquisition.
	MaxRecords int64
	Exact      bool
	BatchSize  int64
	// Memory, if set, admits the read. A fetch that has to wait for memory acquires nothing.
	Memory replica.ReadMemory
}

// Fetched is the result of a fetch: complete record batches, and the ranges in them that the member has acquired.
type Fetched struct {
	Records    storage.Records
	Deliveries []Delivery
	Count      int64 // number of acquired records
}

// Fetch acquires records for a member. It doesn't wait for records to arrive, so the result may be empty. The error is
// either a log error or a *kerr.Error.
func (p *GroupPartition) Fetch(f FetchRequest) (Fetched, error) {
	p.reading.Lock()
	defer p.reading.Unlock()
	found := foundBatches.Get().(*batchLists)
	defer foundBatches.Put(found)

	skipped := false
	defer func() {
		if skipped { // in the background, because a write may complete other requests, and the caller holds locks
			p.svc.runInBackground(p.save)
		}
	}()
	for {
		p.mu.Lock()
		if p.failed != nil || p.state == nil {
			defer p.mu.Unlock()
			return Fetched{}, p.failure()
		}
		g := p.group.settings.Load()
		offset, upTo, ok := p.state.Next(f.MaxRecords, &g.Rules)
		p.mu.Unlock()
		if !ok {
			return Fetched{}, nil
		}
		r, err := p.log.Read(replica.ReadRequest{Offset: offset, MaxBytes: f.MaxBytes, AtLeastOne: f.AtLeastOne,
			Isolation: g.Isolation, CurrentLeaderEpoch: p.epoch, LastFetchedEpoch: -1,
			Enough: upTo, Memory: f.Memory})
		if errors.Is(err, replica.ErrRemotePending) || errors.Is(err, replica.ErrMemoryPending) {
			return Fetched{}, nil // the fetch is woken once the records are downloaded, or once it is its turn
		}
		if errors.Is(err, storage.ErrOffsetOutOfRange) {
			if logStart, _, _ := p.log.Offsets(); logStart > offset {
				p.advanceLogStart(logStart)
				continue
			}
		}
		if err != nil {
			return Fetched{}, err
		}
		if r.Records.Bytes == 0 {
			r.Records.Release()
			return Fetched{}, nil
		}
		if found.found, err = findBatches(found.found[:0], &r.Records, r.Aborted, upTo); err != nil {
			r.Records.Release()
			return Fetched{}, errors.Join(storage.ErrCorruptMessage, err)
		}
		got := p.acquire(&f, g, offset, r.LogStartOffset, found)
		if len(got.Deliveries) > 0 {
			from, to := found.byteRangeOf(got.Deliveries)
			chunks := vfs.ChunkList(r.Records.Chunks)
			got.Records = storage.Records{Chunks: chunks.AppendRange(chunks[:0], from, to), Bytes: to - from,
				Release: r.Records.Release}
			return got, nil
		}
		// Nothing was acquired, because all batches were aborted or empty, or earlier records have become available in the
		// meantime.
		r.Records.Release()
		skipped = true
	}
}

// failure returns the error that has made the partition unusable, or nil if there is none. A partition that is still
// loading has no error.
func (p *GroupPartition) failure() error {
	if p.failed != nil {
		return p.failed
	}
	return nil
}

func (p *GroupPartition) acquire(f *FetchRequest, g *Settings, offset, logStart int64,
	found *batchLists) (got Fetched) {
	found.batches = found.batches[:0]
	for i := range found.found {
		found.batches = append(found.batches, found.found[i].Batch)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		return Fetched{}
	}
	p.state.advanceLogStart(logStart)
	now := p.svc.now()
	got.Deliveries = p.state.acquire(Acquisition{Member: f.Member, Now: now, Rules: &g.Rules, MaxRecords: f.MaxRecords,
		Exact: f.Exact, BatchSize: f.BatchSize, Offset: offset, Batches: found.batches})
	for _, d := range got.Deliveries {
		got.Count += d.Last - d.First + 1
	}
	if got.Count > 0 {
		p.setTimer(now + g.LockDuration)
	}
	return got
}

func (p *GroupPartition) advanceLogStart(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.state != nil {
		p.state.advanceLogStart(offset)
	}
}

// batchLists is a buffer for the batches that a fetch finds.
type batchLists struct {
	found   []foundBatch
	batches []Batch
}

var foundBatches = sync.Pool{New: func() any { return new(batchLists) }}

// byteRangeOf returns the byte range of the batches that contain the deliveries.
func (b *batchLists) byteRangeOf(deliveries []Delivery) (from, to int64) {
	first, last := deliveries[0].First, deliveries[len(deliveries)-1].Last
	from = -1
	for i := range b.found {
		f := &b.found[i]
		if f.Last < first || f.First > last {
			continue
		}
		if from < 0 {
			from = f.from
		}
		to = f.to
	}
	return max(from, 0), to
}

// setTimer schedules the release of the locks that expire at the given time.
func (p *GroupPartition) setTimer(at time.Duration) {
	firesInTime := p.timerAt != 0 && p.timerAt <= at
	if at == 0 || firesInTime || p.failed != nil {
		return
	}
	p.timerAt = at
	wait := at - p.svc.now()
	if p.timer == nil {
		p.timer = p.svc.host.AfterFunc(wait, p.expire)
	} else {
		p.timer.Reset(wait)
	}
}

// expire releases records whose locks have expired.
func (p *GroupPartition) expire() {
	p.mu.Lock()
	p.timerAt = 0
	if p.failed != nil || p.state == nil {
		p.mu.Unlock()
		return
	}
	released, next := p.state.expire(p.svc.now(), &p.group.settings.Load().Rules)
	p.setTimer(next)
	p.mu.Unlock()
	if released {
		p.svc.host.RecordDue(clock.Due{LocksEnded: 1})
		p.save()
		p.serve(false)
	}
}

// Available returns how many bytes a member could acquire, reading up to maxBytes. If there is an error to report, or
// if the log has more records than one read returns, the fetch must not wait any longer. Available then returns
// minBytes.
func (p *GroupPartition) Available(minBytes, maxBytes int64) int64 {
	p.mu.Lock()
	if p.failed != nil || p.state == nil {
		defer p.mu.Unlock()
		if p.failed != nil {
			return minBytes
		}
		return 0
	}
	g := p.group.settings.Load()
	offset, _, ok := p.state.Next(1, &g.Rules)
	p.mu.Unlock()
	if !ok {
		return 0
	}

	r, err := p.log.Read(replica.ReadRequest{Offset: offset, MaxBytes: maxBytes, AtLeastOne: true, Isolation: g.Isolation,
		CurrentLeaderEpoch: p.epoch, LastFetchedEpoch: -1, Unmetered: true})
	if errors.Is(err, replica.ErrRemotePending) {
		return 0
	}
	if err != nil {
		return minBytes
	}
	r.Records.Release()
	hasMore := r.Records.Bytes > 0 && r.Records.Next < readableEnd(&r, g.Isolation)
	if r.OlderSegment || hasMore {
		return minBytes
	}
	return r.Records.Bytes
}

// readableEnd returns the offset up to which a group may read at its isolation level.
func readableEnd(r *replica.ReadResult, iso replica.Isolation) int64 {
	if iso == replica.ReadCommitted {
		return r.LastStableOffset
	}
	return r.HighWatermark
}
