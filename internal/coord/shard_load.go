package coord

import (
	"errors"
	"fmt"
	"time"

	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
)

// load replays the log, unless another goroutine has already started the load.
func (s *shard[M]) load() {
	if !s.claimed.CompareAndSwap(false, true) {
		return
	}
	defer s.endLoad()

	m := s.runtime.newMachine(s.partition, s.leaderEpoch)
	started := time.Now()
	records, end, err := s.replayAll(m)
	if err != nil {
		s.retryLoad(err)
		return
	}
	if records > 0 {
		s.runtime.cfg.Logger.Debug("coordinator partition loaded",
			"partition", s.partition, "records", records, "elapsed", time.Since(started))
	}

	s.activate(m, end-1)
	if s.runtime.cfg.Loaded != nil {
		s.runtime.cfg.Loaded(s.partition)
	}
}

// activate makes the shard active, with a loaded machine. lastOffset is -1 if the log is empty.
func (s *shard[M]) activate(m M, lastOffset int64) {
	defer s.endLoad()
	s.mu.Lock()
	if s.state != loading { // the shard was unloaded in the meantime
		s.mu.Unlock()
		return
	}

	s.state = active
	s.machine = m
	s.lastOffset = lastOffset
	s.deadline.at, s.realDeadline.at = never, never

	out := s.runtime.output()
	m.Loaded(out)
	s.finishAndUnlock(out)
	s.runtime.watchers.notify(true)
}

// awaitLoad starts the load if it hasn't started, and waits for it until loadWaitTimeout has elapsed.
func (s *shard[M]) awaitLoad() {
	left := loadWaitTimeout - time.Duration(s.runtime.cfg.Host.RealMillis()-s.loadRequestedAt)*time.Millisecond
	if left <= 0 {
		return
	}
	if !s.claimed.Load() {
		s.runtime.loadNow(s)
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-s.loaded:
	case <-timer.C:
	}
}

// endLoad wakes the requests that wait for the load.
func (s *shard[M]) endLoad() {
	s.closeLoaded.Do(func() {
		close(s.loaded)
		s.hold.Release()
	})
}

// retryLoad schedules another attempt after a load has failed. It never gives up, because no other broker can take over
// as coordinator while this one leads the partition.
func (s *shard[M]) retryLoad(err error) {
	if s.unloading.Load() {
		return
	}
	wait := failedLoadRetry
	// The partition already logs these causes.
	if errors.Is(err, storage.ErrNoSpace) || errors.Is(err, storage.ErrMemoryBudget) ||
		errors.Is(err, storage.ErrDamaged) {
		wait = passingLoadRetry
	} else if s.log.CheckLeader() == nil {
		s.runtime.cfg.Logger.Error("failed to load coordinator partition; retrying", "partition",
			s.partition, "error", err)
	}
	s.runtime.cfg.Host.AfterReal(wait, func() {
		if !s.unloading.Load() {
			s.claimed.Store(false)
			s.runtime.loadNow(s)
		}
	})
}

// replayAll replays the log up to its current end. The end can't move during the replay, because only this shard
// appends to the log.
func (s *shard[M]) replayAll(m M) (records int, end int64, err error) {
	end, err = s.log.LogEndOffset()
	if err != nil {
		return 0, 0, err
	}
	offset, err := s.log.LogStartOffset()
	if err != nil {
		return 0, 0, err
	}
	for offset < end {
		if s.unloading.Load() {
			return records, end, ErrNotCoordinator
		}
		b, err := s.log.Read(offset, loadReadBytes)
		if err != nil {
			return records, end, fmt.Errorf("reading from offset %d: %w", offset, err)
		}
		if len(b) == 0 {
			break // compaction has removed the remaining records
		}
		for len(b) > 0 {
			h, err := batch.ParseHeader(b)
			if err != nil {
				return records, end, fmt.Errorf("parsing the batch at offset %d: %w", offset, err)
			}
			if h.Size() > len(b) {
				return records, end, fmt.Errorf("batch at offset %d is truncated: got %d of %d bytes", offset, len(b), h.Size())
			}
			n, err := replayBatch(m, b[:h.Size()], h, offset)
			records += n
			if err != nil {
				return records, end, err
			}
			offset = max(offset, h.NextOffset())
			b = b[h.Size():]
		}
	}
	return records, end, nil
}

// replayBatch replays a batch's records, skipping those below the given start offset.
func replayBatch[M Machine](m M, b []byte, h batch.Header, from int64) (records int, err error) {
	producerID := int64(-1)
	if h.IsTransactional() {
		producerID = h.ProducerID
	}
	err = batch.EachRecord(b, maxDecompressedBytes, func(_ int, r batch.Record) error {
		at := Position{Offset: h.BaseOffset + int64(r.OffsetDelta), ProducerID: producerID}
		if at.Offset < from {
			return nil
		}
		records++
		if !h.IsControl() {
			if err := m.Replay(at, r.Key, r.Value); err != nil {
				return fmt.Errorf("replaying the record at offset %d: %w", at.Offset, err)
			}
			return nil
		}
		switch kind, err := batch.ParseControl(r.Key); {
		case err != nil:
			return fmt.Errorf("parsing the control record at offset %d: %w", at.Offset, err)
		case kind == batch.ControlCommit:
			m.EndTransaction(h.ProducerID, true)
		case kind == batch.ControlAbort:
			m.EndTransaction(h.ProducerID, false)
		}
		return nil
	})
	return records, err
}
