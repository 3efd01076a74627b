package sharecoord

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// maxCombinedBytes is how many bytes of records concurrent operations may write as one batch.
const maxCombinedBytes = 256 << 10

// Do executes operations in order. As many as possible share a batch of records. Each completes when everything that it
// saw or wrote is committed.
func (s *Shard) Do(out *coord.Output, ops []*Operation) {
	if len(ops) == 0 {
		return
	}
	var records []coord.Record
	answers := make([]Answer, 0, len(ops))
	written := map[Key]bool{} // by these operations, but not replayed yet
	size := 0
	for _, op := range ops {
		if written[op.Key] || size >= maxCombinedBytes {
			break
		}
		a, record := s.decide(out, op)
		if record != nil {
			size += len(record.Key) + len(record.Value)
			if size > maxCombinedBytes && len(records) > 0 {
				break
			}
			records = append(records, *record)
			written[op.Key] = true
		}
		answers = append(answers, a)
	}
	ops, rest := ops[:len(answers)], ops[len(answers):]
	if len(records) > 0 {
		s.scheduleMaintenance(out)
	}
	appended := false
	out.Write(coord.Write{Records: records, Appended: func(out *coord.Output) {
		appended = true
		s.Do(out, rest)
	}, Done: func(out *coord.Output, err error) {
		for i, op := range ops {
			a := answers[i]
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

// decide returns an operation's result, and the record that it writes, if any.
func (s *Shard) decide(out *coord.Output, op *Operation) (Answer, *coord.Record) {
	if op.Key.Partition < 0 {
		return refusal(kerr.InvalidRequest, "The partition id cannot be a negative number."), nil
	}
	if a := s.refuse(op); a.Code != 0 {
		return a, nil
	}
	if partitions, ok := s.topics(op.Key.TopicID); !ok || op.Key.Partition >= partitions {
		return refusal(kerr.UnknownTopicOrPartition, kerr.UnknownTopicOrPartition.Description), nil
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
			return Answer{}, nil
		}
		return Answer{}, new(tombstone(op.Key))
	default:
		if st == nil {
			return Answer{StartOffset: -1, CompleteCount: noCount}, nil
		}
		return st.answer(), nil
	}
}

// refuse rejects operations that the state doesn't allow, in the order of Kafka's checks. Its Code is 0 for others.
func (s *Shard) refuse(op *Operation) Answer {
	reads := op.Kind == Read || op.Kind == Write
	sets := op.Kind == Initialize || op.Kind == Write
	st := s.states[op.Key]
	switch {
	case reads && op.LeaderEpoch < 0:
		return refusal(kerr.InvalidRequest, "The leader epoch cannot be a negative number.")
	case sets && op.StateEpoch < 0:
		return refusal(kerr.InvalidRequest, "The state epoch cannot be a negative number.")
	case op.Kind == Read && st == nil:
		return refusal(kerr.InvalidRequest, "Read operation on uninitialized share partition not allowed.")
	case op.Kind == Write && st == nil:
		return refusal(kerr.InvalidRequest, "Write operation on uninitialized share partition not allowed.")
	case reads && op.LeaderEpoch < st.fence:
		return refusal(kerr.FencedLeaderEpoch, "The leader epoch in the request is older than the epoch on the broker.")
	case sets && st != nil && op.StateEpoch < st.stateEpoch:
		return refusal(kerr.FencedStateEpoch, kerr.FencedStateEpoch.Description)
	}
	return Answer{}
}

func (st *state) answer() Answer {
	return Answer{StateEpoch: st.stateEpoch, LeaderEpoch: st.leaderEpoch, StartOffset: st.startOffset,
		CompleteCount: st.completeCount}
}

// used reports whether a partition's leader has read or written the state since it was initialized. Every use raises
// the group's epoch before its offsets can be set again. So if an Initialize has the epoch of a state in use, it was
// sent before and has arrived late, and must not undo what was written since. Kafka does undo it.
func (st *state) used() bool {
	return st.updates > 0 || st.leaderEpoch > 0 || len(st.batches) > 0 || st.completeCount > 0
}

func (s *Shard) initialize(out *coord.Output, op *Operation, st *state) (Answer, *coord.Record) {
	next := snapshot{stateEpoch: op.StateEpoch, startOffset: op.StartOffset, createdWall: out.Wall, writtenWall: out.Wall}
	if op.StartOffset == -1 {
		next.completeCount = noCount
	}
	if st != nil {
		if op.StateEpoch == st.stateEpoch && st.used() {
			return Answer{}, nil
		}
		next.snapshotEpoch = st.snapshotEpoch + 1
	} else if len(op.Key.Group) > math.MaxInt16 {
		return refusal(kerr.InvalidRequest, "The group id is too long."), nil // for a record's key
	} else if len(s.states) >= s.cfg.Limits.PartitionsPerShard {
		return refusal(kerr.PolicyViolation, "The share coordinator has too many share partitions."), nil
	}
	return Answer{}, new(next.record(op.Key))
}

// read returns what a new leader needs. From then on, earlier leaders are fenced.
func (s *Shard) read(out *coord.Output, op *Operation, st *state) (Answer, *coord.Record) {
	a := st.answer()
	a.Batches = slices.Clone(st.batches)
	if op.LeaderEpoch == st.fence {
		return a, nil
	}
	return a, new(s.change(out, op.Key, st, update{leaderEpoch: op.LeaderEpoch, startOffset: st.startOffset,
		completeCount: st.completeCount}))
}

func (s *Shard) write(out *coord.Output, op *Operation, st *state) (Answer, *coord.Record) {
	limits := &s.cfg.Limits
	if len(st.batches)+len(op.Batches) > limits.BatchesPerPartition ||
		s.batches+len(op.Batches) > limits.BatchesPerShard {
		return refusal(kerr.PolicyViolation, "The share coordinator has too many state batches."), nil
	}
	u := update{leaderEpoch: st.leaderEpoch, startOffset: max(op.StartOffset, st.startOffset),
		completeCount: op.CompleteCount, batches: op.Batches}
	switch {
	case op.StartOffset == st.startOffset:
		u.completeCount = max(u.completeCount, st.completeCount)
	case op.StartOffset < st.startOffset: // a late write
		u.completeCount = st.completeCount
	}
	return Answer{}, new(s.change(out, op.Key, st, u))
}

// change returns the record of a change: an update, or a snapshot after so many updates.
func (s *Shard) change(out *coord.Output, key Key, st *state, u update) coord.Record {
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
