package groupcoord

import (
	"github.com/kbroker/kbroker/groupcoord/consumer"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/groupcoord/share"
	"github.com/kbroker/kbroker/groupcoord/streams"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
)

// newModern creates an empty group, or returns nil for an unsupported type.
func (s *Shard) newModern(groupType, id string) modern.Group {
	switch groupType {
	case modern.Consumer:
		g := consumer.New(id, s.host)
		g.Downgrade = func(out *coord.Output, c consumer.ClassicGroup, done func(*coord.Output, error)) bool {
			return s.downgrade(out, g, id, c, done)
		}
		return g
	case modern.Share:
		return share.New(id, s.host)
	case modern.Streams:
		return streams.New(id, s.host)
	default:
		return nil
	}
}

// modernGroup returns the consumer, share or streams group with this ID, or nil if there is none.
func (s *Shard) modernGroup(id string) modern.Group {
	if g := s.modern[id]; g != nil && !g.IsDeleted() {
		return g
	}
	return nil
}

// getOrCreateModern returns the group with this ID and type. If create is set, it creates the group if the ID is unused
// or belongs to an empty classic group (rule MIGR-01 in kafka-rules.md). A new group exists only in memory until its
// first record is written.
func (s *Shard) getOrCreateModern(out *coord.Output, groupType, id string, create bool) (modern.Group, *kerr.Error) {
	if g := s.modernGroup(id); g != nil {
		if g.Type() != groupType {
			return nil, kerr.GroupIDNotFound
		}
		return g, nil
	}
	if !create {
		return nil, kerr.GroupIDNotFound
	}

	classic := s.groups[id]
	if classic != nil && !classic.hasNoMembers() {
		return nil, kerr.GroupIDNotFound
	}
	if classic != nil && classic.inLog {
		out.Prepend(groupTombstone(id)) // Kafka requires this tombstone before the new group's records
	}

	// An earlier request may have created the group without writing a record.
	if g := s.modern[id]; g != nil && g.Type() == groupType {
		return g, nil
	}

	if classic == nil && s.isFull() {
		return nil, kerr.GroupMaxSizeReached
	}
	g := s.newModern(groupType, id)
	if g == nil {
		return nil, kerr.UnsupportedVersion
	}
	s.dropIfUnwritten(s.lastCreated)
	s.lastCreated = id
	s.putModern(id, g)
	s.scheduleCleanup(out)
	return g, nil
}

// dropIfUnwritten removes a modern group that has no records because the join that created it was rejected.
func (s *Shard) dropIfUnwritten(id string) {
	if g := s.modern[id]; g != nil && g.IsDeleted() {
		s.dropModern(id, g)
	}
}

func (s *Shard) putModern(id string, g modern.Group) {
	if s.modern == nil {
		s.modern = map[string]modern.Group{}
	}
	s.updateShareReaders(id, s.shareReaders.remove) // g may replace a share group
	s.modern[id] = g
}

func (s *Shard) dropModern(id string, g modern.Group) {
	g.Close()
	s.updateShareReaders(id, s.shareReaders.remove)
	delete(s.modern, id)
}

// updateShareReaders calls update for each topic for which the share group with this ID, if any, has state.
func (s *Shard) updateShareReaders(id string, update func(topic, group string)) {
	if g, ok := s.modern[id].(*share.Group); ok {
		g.EachTopicWithState(func(topic string) { update(topic, id) })
	}
}

// replayInto applies a record to a modern group of the shard.
func (s *Shard) replayInto(g modern.Group, id string, kind int16, subkey string, value []byte) error {
	if kind == modern.ShareInitialized { // the only record that changes for which topics the group has state
		s.updateShareReaders(id, s.shareReaders.remove)
		defer s.updateShareReaders(id, s.shareReaders.add)
	}
	return g.Replay(kind, subkey, value)
}

// replayModern applies a record of a modern group. If an empty classic group has the same ID, the modern group replaces
// it.
func (s *Shard) replayModern(key, value []byte) error {
	kind, id, subkey, err := modern.ReadKey(key)
	if err != nil {
		return err
	}
	groupType := modern.TypeOf(kind)
	g := s.modern[id]
	if g == nil || g.Type() != groupType {
		if value == nil {
			return nil
		}
		if g != nil {
			g.Close()
		}
		if g = s.newModern(groupType, id); g == nil {
			return nil
		}
		s.putModern(id, g)
	}
	if err := s.replayInto(g, id, kind, subkey, value); err != nil {
		return err
	}
	if !g.IsDeleted() {
		// The modern group replaces an empty classic group with the same ID, unless this record is a tombstone. A downgrade
		// writes tombstones for the modern group, and those must not drop the classic group that the downgrade creates.
		if c := s.groups[id]; c != nil && c.hasNoMembers() && value != nil {
			s.drop(c)
		}
		return nil
	}
	s.dropModern(id, g)
	if s.groups[id] == nil && s.offsets.has(id) {
		s.put(newGroup(id, -1)) // an empty classic group keeps the offsets until they expire
		s.groups[id].inLog = true
	}
	return nil
}
