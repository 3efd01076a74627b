package sharecoord

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// maxCombinedBytes limits the size of a record batch that combines the writes of concurrent operations.
const maxCombinedBytes = 256 << 10

// Do executes operations in order, combining as many as possible into one record batch. Each operation completes once
// all state that it read or wrote is committed.
func (s *Shard) Do(out *coord.Output, ops []*Operation) {
	if len(ops) == 0 {
		return
	}
	var records []coord.Record
	results := make([]Result, 0, len(ops))
	written := map[Key]bool{} // keys written by these operations but not replayed yet
	size := 0
	for _, op := range ops {
		if written[op.Key] || size >= maxCombinedBytes {
			break
		}
		a, record := s.execute(out, op)
		if record != nil {
			size += len(record.Key) + len(record.Value)
			if size > maxCombinedBytes && len(records) > 0 {
				break
			}
			records = append(records, *record)
			written[op.Key] = true
		}
		results = append(results, a)
	}
	ops, rest := ops[:len(results)], ops[len(results):]
	if len(records) > 0 {
		s.scheduleMaintenance(out)
	}
	appended := false
	out.Write(coord.Write{Records: records, Appended: func(out *coord.Output) {
		appended = true
		s.Do(out, rest)
	}, Done: func(out *coord.Output, err error) {
		for i, op := range ops {
			a := results[i]
			if err != nil {
				a = op.Kind.failed(coord.ResponseCode(err))
			}
			out.Reply(func() { op.Done(a) })
		}
		if !appended {
			s.Do(out, rest)
		}
	}})
}

// execute returns an operation's result, and the record that it writes, if any.
func (s *Shard) execute(out *coord.Output, op *Operation) (Result, *coord.Record) {
	if op.Key.Partition < 0 {
		return errorResult(kerr.InvalidRequest, "The partition id cannot be a negative number."), nil
	}
	if a := s.validate(op); a.Code != 0 {
		return a, nil
	}
	if partitions, ok := s.topics(op.Key.TopicID); !ok || op.Key.Partition >= partitions {
		return errorResult(kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition.Description), nil
	}
	st := s.states[op.Key]
	switch op.Kind {
	case Initialize:
		return s.initialize(out, op, st)
	case Read:
		return s.read(out, op, st)
	case Write:
		return s.write(out, op, st)
	case Delete:
		if st == nil {
			return Result{}, nil
		}
		return Result{}, new(tombstone(op.Key))
	default:
		if st == nil {
			return Result{StartOffset: -1, CompleteCount: noCount}, nil
		}
		return st.result(), nil
	}
}

// validate checks an operation against the current state, in the same order as Kafka. The result's Code is 0 if the
// operation is valid.
func (s *Shard) validate(op *Operation) Result {
	reads := op.Kind == Read || op.Kind == Write
	sets := op.Kind == Initialize || op.Kind == Write
	st := s.states[op.Key]
	switch {
	case reads && op.LeaderEpoch < 0:
		return errorResult(kerr.InvalidRequest, "The leader epoch cannot be a negative number.")
	case sets && op.StateEpoch < 0:
		return errorResult(kerr.InvalidRequest, "The state epoch cannot be a negative number.")
	case op.Kind == Read && st == nil:
		return errorResult(kerr.InvalidRequest, "Read operation on uninitialized share partition not allowed.")
	case op.Kind == Write && st == nil:
		return errorResult(kerr.InvalidRequest, "Write operation on uninitialized share partition not allowed.")
	case reads && op.LeaderEpoch < st.fencingEpoch:
		return errorResult(kerr.FencedLeaderEpoch, "The leader epoch in the request is older than the epoch on the broker.")
	case sets && st != nil && op.StateEpoch < st.stateEpoch:
		return errorResult(kerr.FencedStateEpoch, kerr.FencedStateEpoch.Description)
	}
	return Result{}
}

func (st *state) result() Result {
	return Result{StateEpoch: st.stateEpoch, LeaderEpoch: st.leaderEpoch, StartOffset: st.startOffset,
		CompleteCount: st.completeCount}
}

// used reports whether a partition leader has read or written the state since it was initialized. If so, an Initialize
// with the same state epoch is a delayed duplicate, and is ignored so that it doesn't overwrite later writes. Kafka
// applies such a duplicate. An offset reset would have a higher state epoch, because it bumps the group epoch.
func (st *state) used() bool {
	return st.updates > 0 || st.leaderEpoch > 0 || len(st.batches) > 0 || st.completeCount > 0
}

func (s *Shard) initialize(out *coord.Output, op *Operation, st *state) (Result, *coord.Record) {
	next := snapshot{stateEpoch: op.StateEpoch, startOffset: op.StartOffset, createdWall: out.Wall, writtenWall: out.Wall}
	if op.StartOffset == -1 {
		next.completeCount = noCount
	}
	if st != nil {
		if op.StateEpoch == st.stateEpoch && st.used() {
			return Result{}, nil
		}
		next.snapshotEpoch = st.snapshotEpoch + 1
	} else if len(op.Key.Group) > math.MaxInt16 {
		// The group ID must fit in a record key.
		return errorResult(kerr.InvalidRequest, "The group ID is too long."), nil
	} else if len(s.states) >= s.cfg.Limits.PartitionsPerShard {
		return errorResult(kerr.PolicyViolation, "The share coordinator has reached its limit on share partitions."), nil
	}
	return Result{}, new(next.record(op.Key))
}

// read returns the state to a new partition leader, and fences earlier leaders.
func (s *Shard) read(out *coord.Output, op *Operation, st *state) (Result, *coord.Record) {
	a := st.result()
	a.Batches = slices.Clone(st.batches)
	if op.LeaderEpoch == st.fencingEpoch {
		return a, nil
	}
	return a, new(s.changeRecord(out, op.Key, st, update{leaderEpoch: op.LeaderEpoch, startOffset: st.startOffset,
		completeCount: st.completeCount}))
}

func (s *Shard) write(out *coord.Output, op *Operation, st *state) (Result, *coord.Record) {
	limits := &s.cfg.Limits
	if len(st.batches)+len(op.Batches) > limits.BatchesPerPartition ||
		s.batches+len(op.Batches) > limits.BatchesPerShard {
		return errorResult(kerr.PolicyViolation, "The share coordinator has reached its limit on state batches."), nil
	}
	u := update{leaderEpoch: st.leaderEpoch, startOffset: max(op.StartOffset, st.startOffset),
		completeCount: op.CompleteCount, batches: op.Batches}
	switch {
	case op.StartOffset == st.startOffset:
		u.completeCount = max(u.completeCount, st.completeCount)
	case op.StartOffset < st.startOffset: // the write is stale, so keep the stored count
		u.completeCount = st.completeCount
	}
	return Result{}, new(s.changeRecord(out, op.Key, st, u))
}

// changeRecord returns the record for a change: an update, or a snapshot once Config.UpdatesPerSnapshot is reached.
func (s *Shard) changeRecord(out *coord.Output, key Key, st *state, u update) coord.Record {
	if st.updates < s.cfg.UpdatesPerSnapshot {
		u.snapshotEpoch = st.snapshotEpoch
		u.batches = combine(nil, u.batches, u.startOffset)
		return u.record(key)
	}
	return (&snapshot{
		snapshotEpoch: st.snapshotEpoch + 1, stateEpoch: st.stateEpoch, leaderEpoch: u.leaderEpoch,
		startOffset: u.startOffset, completeCount: u.completeCount, createdWall: out.Wall, writtenWall: out.Wall,
		batches: combine(slices.Clone(st.batches), u.batches, u.startOffset),
	}).record(key)
}
