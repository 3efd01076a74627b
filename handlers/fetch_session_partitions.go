package handlers

import "github.com/kbroker/kbroker/cluster/metadata"

// sessionPartitions holds the partitions of a session. A fetch session can hold thousands of partitions for the
// client's lifetime, so entries use slice indexes instead of pointers and topic names. This saves more than half of the
// memory.
type sessionPartitions struct {
	// order lists the partitions in the order in which they are read. Removed partitions stay in the list until compact is
	// called.
	order      []sessionPartition
	partitions map[sessionPartitionKey]int32 // indexes into order
	// If mostlyIdle is set, active has the keys of all active partitions (fetch_session_idle.go), and may have duplicates
	// and obsolete keys. Otherwise it is cheaper to look for them in order.
	mostlyIdle bool
	active     []sessionPartitionKey

	topics    []sessionTopic
	topicAt   map[topicKey]int32 // indexes into topics
	unused    []int32            // indexes of the free slots in topics
	lastTopic int32              // last topic looked up; consecutive partitions usually belong to the same topic
}

// sessionPartition is a partition of a session, with the client's fetch parameters and the offsets that were last sent
// to the client.
type sessionPartition struct {
	offset                  int64
	highWatermark, logStart int64
	sessionPartitionKey
	maxBytes           int32
	currentLeaderEpoch int32
	lastFetchedEpoch   int32
	takenIn            int32 // session epoch of the last fetch that has read the partition
	removed, active    bool
	changed            bool       // the watch has reported a change
	watch              *idleWatch // never nil while the partition is idle
}

// sessionPartitionKey identifies a partition by its topic's index in sessionPartitions.topics.
type sessionPartitionKey struct{ topic, partition int32 }

type sessionTopic struct {
	topicKey
	resolved   string // see fetchPartition.resolved
	partitions int    // number of this topic's partitions in the session
}

type topicKey struct {
	topic string
	id    metadata.TopicID
}

func newSessionPartitions(n int) sessionPartitions {
	return sessionPartitions{order: make([]sessionPartition, 0, n), partitions: make(map[sessionPartitionKey]int32, n),
		topicAt: map[topicKey]int32{}}
}

func (s *sessionPartitions) findTopic(key topicKey) (at int32, ok bool) {
	if int(s.lastTopic) < len(s.topics) && s.topics[s.lastTopic].partitions > 0 && s.topics[s.lastTopic].topicKey == key {
		return s.lastTopic, true
	}
	if at, ok = s.topicAt[key]; ok {
		s.lastTopic = at
	}
	return at, ok
}

// find returns the index of a partition in s.order, or -1.
func (s *sessionPartitions) find(topic string, id metadata.TopicID, partition int32) int {
	if t, ok := s.findTopic(topicKey{topic, id}); ok {
		if at, ok := s.partitions[sessionPartitionKey{t, partition}]; ok {
			return int(at)
		}
	}
	return -1
}

// add adds a partition that is not in the session yet. The returned pointer is valid until the next call.
func (s *sessionPartitions) add(fp *fetchPartition) *sessionPartition {
	key := topicKey{fp.topic, fp.id}
	t, ok := s.findTopic(key)
	if !ok {
		if n := len(s.unused); n > 0 {
			t, s.unused = s.unused[n-1], s.unused[:n-1]
		} else {
			t = int32(len(s.topics))
			s.topics = append(s.topics, sessionTopic{})
		}
		s.topics[t] = sessionTopic{topicKey: key, resolved: fp.resolved}
		s.topicAt[key], s.lastTopic = t, t
	}
	s.topics[t].partitions++
	place := sessionPartitionKey{t, fp.partition}
	s.partitions[place] = int32(len(s.order))
	s.order = append(s.order, sessionPartition{sessionPartitionKey: place, highWatermark: -1, logStart: -1})
	p := &s.order[len(s.order)-1]
	p.applyRequest(fp)
	s.activate(p)
	return p
}

// remove removes the partition s.order[at].
func (s *sessionPartitions) remove(at int) {
	p := &s.order[at]
	p.removed = true
	p.unwatch()
	delete(s.partitions, p.sessionPartitionKey)
	t := &s.topics[p.topic]
	t.partitions--
	if t.partitions == 0 {
		delete(s.topicAt, t.topicKey)
		*t = sessionTopic{}
		s.unused = append(s.unused, p.topic)
	}
}

// moveToEnd moves the partition s.order[at] to the end of the read order.
func (s *sessionPartitions) moveToEnd(at int) {
	moved := s.order[at]
	s.order[at] = sessionPartition{removed: true}
	s.partitions[moved.sessionPartitionKey] = int32(len(s.order))
	s.order = append(s.order, moved)
}

// compact drops the removed partitions from s.order once they make up about a third of it.
func (s *sessionPartitions) compact() {
	if len(s.order) < len(s.partitions)*3/2+16 {
		return
	}
	kept := s.order[:0]
	for _, p := range s.order {
		if !p.removed {
			s.partitions[p.sessionPartitionKey] = int32(len(kept))
			kept = append(kept, p)
		}
	}
	s.order = kept
}

// applyRequest stores the partition's fields from a request.
func (p *sessionPartition) applyRequest(fp *fetchPartition) {
	p.offset, p.maxBytes = fp.offset, fp.maxBytes
	p.currentLeaderEpoch, p.lastFetchedEpoch = fp.currentLeaderEpoch, fp.lastFetchedEpoch
}

// toFetchPartition converts the cached partition to its form in a sessionless fetch request. t is its topic.
func (p *sessionPartition) toFetchPartition(t *sessionTopic) fetchPartition {
	return fetchPartition{
		topic: t.topic, id: t.id, partition: p.partition, resolved: t.resolved, offset: p.offset, maxBytes: p.maxBytes,
		currentLeaderEpoch: p.currentLeaderEpoch, lastFetchedEpoch: p.lastFetchedEpoch,
	}
}

// recordSent stores the offsets of a response entry. It reports whether an incremental response must include the entry,
// because the entry has records, an error or another change (rules SESS-08, SESS-09 in kafka-rules.md).
func (p *sessionPartition) recordSent(row *fetchRow) bool {
	if row.code != 0 {
		// Reset the cached high watermark, so that the next response without an error includes the partition.
		p.highWatermark = -1
		return true
	}
	changed := row.read.Records.Bytes > 0 || row.hasPreferred || p.hasOtherOffsets(row) || row.read.Diverging != nil
	p.highWatermark, p.logStart = row.read.HighWatermark, row.read.LogStartOffset
	if row.read.Diverging != nil {
		p.highWatermark = -1
	}
	return changed
}

// hasOtherOffsets reports whether the offsets that were last sent to the client differ from those of a response entry.
func (p *sessionPartition) hasOtherOffsets(row *fetchRow) bool {
	return row.read.HighWatermark != p.highWatermark || row.read.LogStartOffset != p.logStart
}
