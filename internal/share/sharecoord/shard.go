package sharecoord

import (
	"bytes"
	"log/slog"
	"slices"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// Topics returns the partition count of the topic with the given ID; ok is false if there is no such topic.
type Topics func(id [16]byte) (partitions int32, ok bool)

// Expected returns the IDs of topics that are about to be imported (metadata.ExpectedTopic).
type Expected func() map[[16]byte]bool

// Shard holds the share partitions of one partition of __share_group_state. It is a deterministic state machine: its
// behavior depends only on its state and its arguments. It is not safe for concurrent use.
type Shard struct {
	cfg       Config
	log       *slog.Logger
	partition int32
	topics    Topics
	expected  Expected
	prune     func(before int64)

	states map[Key]*state
	// keysByTopic has the keys of states by topic ID, so that deleting a topic visits only its own share partitions.
	keysByTopic map[[16]byte]map[Key]struct{}
	// batches is the total number of state batches in the shard.
	batches int
	// end is the offset after the last record that was replayed.
	end         int64
	timers      coord.Timers
	maintenance *coord.Timer
	// maintainedEnd is end as of the latest maintenance run.
	maintainedEnd int64
}

// state is the in-memory state of a share partition.
type state struct {
	snapshot
	// fencingEpoch is the highest leader epoch that was ever recorded, and is used to fence older leaders. It can be
	// higher than leaderEpoch, because an Initialize operation resets only leaderEpoch.
	fencingEpoch int32
	// updates is how many updates were written since the last snapshot.
	updates int
	// snapshotOffset is the offset of the last snapshot. The share partition needs no earlier records.
	snapshotOffset int64
}

// newShard returns an empty shard for a partition of __share_group_state. prune is called, with no lock held, when the
// records below an offset are no longer needed and all records that supersede them are committed.
func newShard(cfg Config, log *slog.Logger, partition int32, topics Topics, expected Expected,
	prune func(before int64)) *Shard {
	s := &Shard{cfg: cfg, log: log, partition: partition, topics: topics, expected: expected, prune: prune,
		states: map[Key]*state{}, keysByTopic: map[[16]byte]map[Key]struct{}{}}
	s.maintenance = coord.NewTimer(s.runMaintenance)
	return s
}

// Deadline implements coord.Machine.
func (s *Shard) Deadline() (int64, bool) { return s.timers.Earliest() }

// RealDeadline implements coord.Machine.
func (s *Shard) RealDeadline() (int64, bool) { return s.timers.EarliestReal() }

// Tick implements coord.Machine.
func (s *Shard) Tick(out *coord.Output) { s.timers.Tick(out) }

// EndTransaction implements coord.Machine. Nothing in __share_group_state is transactional.
func (s *Shard) EndTransaction(int64, bool) {}

// Replay implements coord.Machine. An unreadable record is logged and skipped, so that the shard's other share
// partitions remain available.
func (s *Shard) Replay(at coord.Position, key, value []byte) error {
	s.end = at.Offset + 1
	if err := s.replay(at.Offset, key, value); err != nil {
		s.log.Error("skipping an unreadable record in __share_group_state", "partition", s.partition,
			"offset", at.Offset, "error", err)
	}
	return nil
}

func (s *Shard) replay(offset int64, key, value []byte) error {
	kind, err := schema.KindOf(key)
	if err != nil {
		return err
	}
	if kind != schema.KindShareSnapshot && kind != schema.KindShareUpdate {
		return nil // skip unknown record types, which later Kafka versions may write
	}
	var k Key
	if err := schema.ReadKey(key, &k); err != nil {
		return err
	}

	switch {
	case value == nil:
		if old := s.states[k]; old != nil {
			s.batches -= len(old.batches)
			delete(s.states, k)
			delete(s.keysByTopic[k.TopicID], k)
			if len(s.keysByTopic[k.TopicID]) == 0 {
				delete(s.keysByTopic, k.TopicID)
			}
		}
		return nil
	case kind == schema.KindShareSnapshot:
		v, err := readSnapshot(value)
		if err != nil {
			return err
		}
		v.batches = combine(nil, v.batches, v.startOffset)
		next := &state{snapshot: v, fencingEpoch: v.leaderEpoch, snapshotOffset: offset}
		if old := s.states[k]; old != nil {
			next.fencingEpoch = max(next.fencingEpoch, old.fencingEpoch)
			s.batches -= len(old.batches)
		} else {
			s.indexKey(k)
		}
		s.batches += len(next.batches)
		s.states[k] = next
		return nil
	}

	v, err := readUpdate(value)
	if err != nil {
		return err
	}
	st := s.states[k]
	if st == nil { // its snapshot was pruned, so a newer snapshot follows in the log
		st = &state{snapshot: snapshot{snapshotEpoch: v.snapshotEpoch, startOffset: -1}, snapshotOffset: offset}
		s.states[k] = st
		s.indexKey(k)
	}
	s.batches -= len(st.batches)
	st.apply(&v)
	s.batches += len(st.batches)
	return nil
}

func (s *Shard) indexKey(k Key) {
	if s.keysByTopic[k.TopicID] == nil {
		s.keysByTopic[k.TopicID] = map[Key]struct{}{}
	}
	s.keysByTopic[k.TopicID][k] = struct{}{}
}

func (st *state) apply(u *update) {
	if u.startOffset != -1 {
		st.startOffset = u.startOffset
	}
	if u.leaderEpoch != -1 {
		st.leaderEpoch = u.leaderEpoch
		st.fencingEpoch = max(st.fencingEpoch, u.leaderEpoch)
	}
	st.completeCount = u.completeCount
	st.batches = combine(st.batches, u.batches, st.startOffset)
	st.updates++
}

// Loaded implements coord.Machine.
func (s *Shard) Loaded(out *coord.Output) {
	if s.end > 0 {
		s.scheduleMaintenance(out)
	}
}

// Unloaded implements coord.Machine.
func (s *Shard) Unloaded(*coord.Output) { s.states, s.keysByTopic, s.batches = nil, nil, 0 }

// deletedTopics removes the share partitions of deleted topics.
func (s *Shard) deletedTopics(out *coord.Output, ids map[[16]byte]bool) {
	var records []coord.Record
	for id := range ids {
		for k := range s.keysByTopic[id] {
			records = append(records, tombstone(k))
		}
	}
	if len(records) == 0 {
		return
	}

	slices.SortFunc(records, func(a, b coord.Record) int { return bytes.Compare(a.Key, b.Key) })
	s.scheduleMaintenance(out)
	out.Write(coord.Write{Records: records, AllowSplit: true, Done: func(_ *coord.Output, err error) {
		if err != nil {
			s.log.Debug("failed to delete share group state of deleted topics; retrying later",
				"partition", s.partition, "error", err)
		}
	}})
}

var _ coord.Machine = (*Shard)(nil)
