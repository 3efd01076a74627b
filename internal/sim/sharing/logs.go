package sharing

import (
	"errors"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/sim/events"
	"github.com/kbroker/kbroker/storage/batch"
)

// leadership is one view of a partition's leader and epoch.
type leadership struct {
	leader int // -1 if there is no leader
	epoch  int32
}

// stateLog models all replicas of a state topic partition. Committed records are never lost. A new leader may be
// missing the rest.
type stateLog struct {
	w             *world
	leader        int
	epoch         int32
	batches       []stateBatch
	start, end    int64
	highWatermark int64
	waiting       []*commitWait
}

type stateBatch struct {
	bytes      []byte
	base, next int64
}

type commitWait struct {
	offset int64
	epoch  int32
	done   func(error)
}

func (l *stateLog) now() leadership { return leadership{l.leader, l.epoch} }

// elect makes a broker the leader. Some of what isn't committed is lost.
func (l *stateLog) elect(leader int) {
	l.leader = leader
	l.epoch++
	for n := len(l.batches); n > 0 && l.batches[n-1].next > l.highWatermark && l.w.Chance(0.5); n-- {
		l.end = l.batches[n-1].base
		l.batches = l.batches[:n-1]
	}
	l.commitLater()
}

// commitLater schedules the replication of the uncommitted records.
func (l *stateLog) commitLater() {
	epoch, upTo := l.epoch, l.end
	l.w.After(l.w.Between(100, 30*events.Millisecond), "commit", func() {
		if l.epoch != epoch || upTo <= l.highWatermark {
			return
		}
		l.highWatermark = upTo
		l.wake()
	})
}

// wake completes the waiters whose records are committed, or can no longer be.
func (l *stateLog) wake() {
	waiting := l.waiting
	l.waiting = nil
	for _, x := range waiting {
		switch {
		case x.epoch != l.epoch:
			x.done(replica.ErrNotLeader)
		case x.offset < l.highWatermark:
			x.done(nil)
		default:
			l.waiting = append(l.waiting, x)
		}
	}
}

// prune deletes records before an offset.
func (l *stateLog) prune(before int64) {
	if l.w.cfg.Faulty.PruneTooMuch {
		before = l.highWatermark
	}
	if before > l.highWatermark {
		l.w.Broken("Prune", "before %d, but only %d records are committed", before, l.highWatermark)
	}
	if before > l.start {
		l.start = before
		l.w.stats.Prunes++
		for len(l.batches) > 0 && l.batches[0].next <= before {
			l.batches = l.batches[1:]
		}
	}
}

// leaderLog is a stateLog as seen by the leader of one epoch. It implements coord.Log.
type leaderLog struct {
	*stateLog
	as int32 // the leader epoch
}

func (l leaderLog) CheckLeader() error {
	if l.epoch != l.as {
		return replica.ErrNotLeader
	}
	return nil
}

// AwaitLatestMetadata has nothing to wait for, because CheckLeader always knows the latest epoch.
func (l leaderLog) AwaitLatestMetadata(done func(error)) { done(nil) }

func (l leaderLog) LogStartOffset() (int64, error) { return l.start, l.CheckLeader() }
func (l leaderLog) LogEndOffset() (int64, error)   { return l.end, l.CheckLeader() }
func (l leaderLog) MaxBatchBytes() int             { return 1 << 20 }

func (l leaderLog) HighWatermark() int64 {
	if l.CheckLeader() != nil {
		return 0
	}
	return l.highWatermark
}

func (l leaderLog) Read(offset int64, _ int) ([]byte, error) {
	for _, b := range l.batches {
		if b.next > offset {
			return b.bytes, l.CheckLeader()
		}
	}
	return nil, l.CheckLeader()
}

func (l leaderLog) Append(b coord.Batch) (int64, error) {
	if err := l.CheckLeader(); err != nil {
		return 0, err
	}
	if l.w.Chance(0.01) && !l.w.Healing {
		return 0, replica.ErrNotEnoughReplicas
	}
	h, err := batch.ParseHeader(b.Bytes)
	if err != nil {
		return 0, errors.Join(errors.New("a coordinator's batch"), err)
	}
	bytes := append([]byte(nil), b.Bytes...)
	batch.SetBaseOffset(bytes, l.end)
	next := l.end + int64(h.LastOffsetDelta) + 1
	l.batches = append(l.batches, stateBatch{bytes, l.end, next})
	l.end = next
	l.commitLater()
	return next - 1, nil
}

func (l leaderLog) AwaitCommitted(offset int64, done func(error)) (already bool, withdraw func()) {
	if l.epoch == l.as && offset < l.highWatermark {
		return true, func() {}
	}
	x := &commitWait{offset, l.as, done}
	l.waiting = append(l.waiting, x)
	return false, func() { x.done = func(error) {} }
}

var _ coord.Log = leaderLog{}
