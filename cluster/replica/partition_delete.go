package replica

import "github.com/kbroker/kbroker/storage"

// DeletedRecords is the result of DeleteRecords.
type DeletedRecords struct {
	// Before is the requested offset. The log start offset is now at least this value.
	Before int64
	// LowWatermark is the smallest log start offset of the live replicas (KIP-107), or -1 if one of them hasn't reported
	// it yet. Use Partition.LowWatermark to see when the followers have caught up.
	LowWatermark int64
	// Advanced is set if the call has deleted records. A tiered partition may do that and still return an error.
	Advanced bool
}

// MaxConcurrentDeletions is for how many partitions a request calls DeleteRecords at a time. These share their fsyncs.
const MaxConcurrentDeletions = 64

// DeleteRecords advances the log start offset to the given offset; -1 means the high watermark. The new log start
// offset is durable on this node when the call returns. An offset above the high watermark or below -1 fails with
// storage.ErrOffsetOutOfRange. An offset at or below the log start offset changes nothing (rule DREC-02 in
// docs/contributing/kafka-rules.md).
func (p *Partition) DeleteRecords(before int64) (DeletedRecords, error) {
	l, err := p.logForClient()
	if err != nil {
		return DeletedRecords{}, err
	}
	p.syncAcknowledged()
	d, tiered, moved, err := p.advanceLogStart(l, before)
	if tiered != nil {
		d, err = p.deleteRemoteRecords(l, tiered.info.LeaderEpoch, d.Before)
	}
	if err != nil {
		return d, p.Reason(l, err)
	}
	if moved {
		p.WakeAll()
	}
	return d, nil
}

// advanceLogStart validates the offset and makes it the log start offset. For a tiered partition, only the controller
// can advance the log start offset. In that case advanceLogStart changes nothing and returns the partition state in
// tiered. The caller sends the request to the controller with that state's leader epoch.
func (p *Partition) advanceLogStart(l *storage.Log, before int64) (d DeletedRecords, tiered *partitionState, moved bool,
	err error) {
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	s, err := p.usable()
	if err == nil {
		err = s.checkMirrorAppend(p.tp.Topic, storage.OriginClient)
	}
	if err != nil {
		return DeletedRecords{}, nil, false, err
	}
	v := p.view(l)
	if before == -1 {
		before = v.highWatermark
	}
	if before < 0 || before > v.highWatermark {
		return DeletedRecords{}, nil, false, storage.ErrOffsetOutOfRange
	}
	if before > v.start && v.remote != nil {
		return DeletedRecords{Before: before}, s, true, nil
	}
	if before > v.start {
		if err := l.AdvanceLogStart(before); err != nil {
			return DeletedRecords{}, nil, false, err
		}
		moved = true
	}
	return DeletedRecords{Before: before, LowWatermark: p.lowWatermark(l), Advanced: moved}, nil, moved, nil
}

// LowWatermark returns the smallest log start offset of the live replicas, as known to this leader. It returns the same
// errors as Serving.
func (p *Partition) LowWatermark() (int64, error) {
	l, err := p.logForClient()
	if err != nil {
		return -1, err
	}
	p.leadership.RLock()
	defer p.leadership.RUnlock()
	if _, err := p.usable(); err != nil {
		return -1, err
	}
	if err := l.Err(); err != nil {
		return -1, err
	}
	return p.lowWatermark(l), nil
}

// lowWatermark is LowWatermark without the checks. The leadership lock is held.
func (p *Partition) lowWatermark(l *storage.Log) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leader.lowWatermark(p.logStart(l), p.host.alive)
}

// WatchStarts registers w to be woken when the low watermark may have changed or this node stops leading the partition,
// until UnwatchStarts is called. It is idempotent.
func (p *Partition) WatchStarts(w Watcher) {
	p.mu.Lock()
	p.watchers.starts = p.watchers.starts.with(w)
	p.mu.Unlock()
}

// UnwatchStarts undoes WatchStarts. A call of Wake may still be running when UnwatchStarts returns.
func (p *Partition) UnwatchStarts(w Watcher) {
	p.mu.Lock()
	p.watchers.starts.remove(w)
	p.mu.Unlock()
}
