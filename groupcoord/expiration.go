package groupcoord

import (
	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
)

// expire deletes expired offsets, offsets of deleted topics, and empty groups that have no offsets (rules OFFS-13 to
// OFFS-16 in kafka-rules.md). It runs every offsets.retention.check.interval.ms while the shard has groups.
func (s *Shard) expire(out *coord.Output) {
	s.deleteMissedTopics(out)
	var records []coord.Record
	offsets, groups := 0, 0
	for _, id := range s.groupIDs() {
		g := s.groups[id]
		expired, all := s.expiredOffsets(g, out.Wall)
		records, offsets = append(records, expired...), offsets+len(expired)
		if !all || g.state != empty || len(g.pending) > 0 {
			continue
		}
		if g.inLog {
			groups++
			records = append(records, groupTombstone(id))
		} else {
			s.drop(g)
		}
	}
	for _, id := range s.modernIDs() {
		g := s.modern[id]
		// As in Kafka, an offset expires only if the group doesn't subscribe to its topic. The retention period starts at the
		// commit time.
		expired, all := s.expiredOffsetsOf(id, out.Wall, g.Subscribes, func(o *offset) int64 { return o.commitWall })
		records, offsets = append(records, expired...), offsets+len(expired)
		if all && g.NumMembers() == 0 && g.Type() != modern.Share { // a share group remains until it is deleted
			groups++
			records = append(records, g.Tombstones()...)
		}
	}
	if len(records) > 0 {
		out.Write(coord.Write{Records: records, AllowSplit: true, Done: func(out *coord.Output, err error) {
			if err != nil {
				s.log.Warn("failed to delete expired offsets; retrying at the next retention check", "error", err)
			} else {
				out.Due.OffsetsExpired, out.Due.GroupsExpired = out.Due.OffsetsExpired+offsets, out.Due.GroupsExpired+groups
				s.log.Info("deleted expired offsets and groups", "tombstones", len(records))
			}
		}})
	}
	if len(s.groups)+len(s.modern) > 0 {
		s.timers.Set(s.cleanup, out.Now+s.cfg.OffsetsRetentionCheckMillis)
	}
}

// expiredOffsets returns tombstones for a group's expired offsets. It also reports whether all of the group's offsets
// have expired.
func (s *Shard) expiredOffsets(g *group, wall int64) (records []coord.Record, all bool) {
	if !s.offsets.has(g.id) {
		return nil, true
	}
	var since func(*offset) int64
	switch {
	case g.protocolType == "":
		since = func(o *offset) int64 { return o.commitWall }
	case g.state == empty:
		since = func(o *offset) int64 {
			if g.stateSinceWall >= 0 {
				return g.stateSinceWall
			}
			return o.commitWall
		}
	case g.state == stable && g.subscribed != nil:
		since = func(o *offset) int64 { return o.commitWall }
	default:
		return nil, false // the group may still use its offsets
	}
	return s.expiredOffsetsOf(g.id, wall, g.subscribesTo, since)
}

// expiredOffsetsOf is like expiredOffsets, for any group type. since returns the start of an offset's retention period.
func (s *Shard) expiredOffsetsOf(group string, wall int64, subscribed func(topic string) bool,
	since func(*offset) int64) (records []coord.Record, all bool) {
	offsets := s.offsets.committed[group]
	all = true
	for _, topic := range offsets.topics() {
		if subscribed(topic) {
			all = false
			continue
		}
		for _, p := range offsets.partitions(topic) {
			o := offsets.get(topic, p)
			expired := wall-since(o) >= s.cfg.OffsetsRetentionMillis
			if o.expireWall >= 0 {
				expired = wall >= o.expireWall
			}
			// An offset doesn't expire while an open transaction has an offset for the same partition (OFFS-15).
			if !expired || s.offsets.isPending(group, topic, p) {
				all = false
				continue
			}
			records = append(records, offsetTombstone(group, topic, p))
		}
	}
	return records, all && s.offsets.open[group] == nil
}

// deleteTopics deletes the offsets of deleted topics in all groups (OFFS-18).
func (s *Shard) deleteTopics(out *coord.Output, topics []string) {
	deleted := map[string]bool{}
	for _, topic := range topics {
		deleted[topic] = true
	}
	s.tombstoneDeletedTopics(out, s.offsets.possibleReaders(deleted),
		func(topic string, _ *offset) bool { return deleted[topic] })
	s.deleteShareTopics(out, sortedGroups(s.shareReaders, deleted))
}

// deleteMissedTopics deletes the offsets of deleted topics that deleteTopics didn't handle. That happens if the shard
// wasn't loaded when the topic was deleted, or if the coordinator stopped before it wrote the tombstones. The offsets
// of a topic that has yet to be imported from another cluster (metadata.ExpectedTopic) are kept.
func (s *Shard) deleteMissedTopics(out *coord.Output) {
	type topicStatus struct {
		id               [16]byte
		exists, expected bool // whether the topic exists, and whether it has yet to be imported
	}
	known := map[string]topicStatus{}
	groups := s.allIDs()
	s.tombstoneDeletedTopics(out, groups, func(topic string, o *offset) bool {
		a, requested := known[topic]
		if !requested {
			if a.id, a.exists = s.topic(topic); !a.exists {
				var e metadata.ExpectedTopic
				e, a.expected = s.expected(topic)
				a.id = e.ID
			}
			known[topic] = a
		}
		if a.exists {
			return isRecreatedTopic(s.committedTopicID(topic, o), a.id)
		}
		return !a.expected || s.committedTopicID(topic, o) != a.id
	})
	s.deleteShareTopics(out, groups)
}

// tombstoneDeletedTopics writes tombstones for the groups' offsets of deleted topics, including the pending offsets of
// open transactions.
func (s *Shard) tombstoneDeletedTopics(out *coord.Output, groups []string,
	isDeleted func(topic string, o *offset) bool) {
	type row struct {
		group, topic string
		partition    int32
	}
	seen := map[row]bool{}
	var records []coord.Record
	add := func(group, topic string, partition int32, x *offset) {
		if r := (row{group, topic, partition}); !seen[r] && isDeleted(topic, x) {
			seen[r] = true
			records = append(records, offsetTombstone(group, topic, partition))
		}
	}
	for _, group := range groups {
		offsets := s.offsets.committed[group]
		for _, topic := range offsets.topics() {
			for _, p := range offsets.partitions(topic) {
				add(group, topic, p, offsets.get(topic, p))
			}
		}
		if s.offsets.open[group] != nil {
			s.offsets.eachPending(group, func(topic string, p int32, x *offset) { add(group, topic, p, x) })
		}
	}
	if len(records) == 0 {
		return
	}
	out.Write(coord.Write{Records: records, AllowSplit: true, Done: func(_ *coord.Output, err error) {
		if err != nil {
			s.log.Warn("failed to delete offsets of deleted topics; retrying at the next retention check",
				"offsets", len(records), "error", err)
		}
	}})
}
