package replica

import (
	"math"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
)

// leader is the state machine of a partition leader. It decides which replicas are in sync, which ISR change to
// request, and the high watermark. It has no I/O, lock or clock: a Partition owns it, and passes the current time to
// the methods that need it.
//
// For the high watermark, the leader's own records count as soon as they are appended or, with fsync durability, once
// they are synced. A follower's log end offset is the offset of its latest fetch. An ISR member that has not fetched
// yet prevents the high watermark from advancing.
//
// The high watermark is the smallest log end offset in the maximal ISR: the committed ISR plus the replicas that the
// leader has asked to add. The controller may have added those replicas before the leader learns of it. If the leader
// did not wait for them and one of them became the leader, acknowledged records would be lost (KIP-497). While the ISR
// is smaller than min.insync.replicas, the high watermark does not advance (KIP-966). The leader also waits for
// replicas that are caught up but not yet in the ISR, since they might otherwise never reach the high watermark and
// join.
//
// The methods for events that can raise the high watermark return the number of bytes that became readable, or
// unknownBytes. Waiting fetches count them towards their fetch.min.bytes.
type leader struct {
	self  int32
	fsync bool
	// lagMillis is replica.lag.time.max.ms.
	lagMillis int64
	// unreachableMillis is Host.UnreachableMillis.
	unreachableMillis int64
	// registered is Host.Registered, and may be nil.
	registered func() bool

	epoch, partitionEpoch int32
	// epochStart is the log end offset at the start of the leader epoch. All records acknowledged in earlier epochs are
	// below it.
	epochStart int64
	// copiedInherited is set once a follower has fetched below epochStart.
	copiedInherited bool
	// recovering is set for an uncleanly elected leader until the controller knows that it has recovered (KIP-704).
	recovering bool
	// isrSize is the size of the ISR, this node included. minISR is the effective min.insync.replicas.
	isrSize, minISR int
	members         []member // the other replicas, in the metadata's order

	end, durable  int64 // log end offset and durable end offset of this node's log
	highWatermark int64
	nowMillis     int64 // the latest time passed in
	checkedMillis int64 // time of the last checkContacts, 0 before the first

	change isrChange

	// unread lists the appends above the high watermark, ordered by end offset. Each entry has the number of bytes that
	// become readable once the append is committed.
	unread []appendedBytes
}

// appendedBytes is the end offset and the size of an append. The size may be unknownBytes.
type appendedBytes struct{ end, bytes int64 }

// member is the leader's state for one follower.
type member struct {
	id    int32
	inISR bool
	// joining and leaving are set while a request to add the replica to the ISR, or to remove it, is pending.
	joining, leaving bool
	// eligible is set if the metadata allows the replica in the ISR: its broker isn't fenced or stopping and hasn't
	// restarted since its last fetch, and its data directory works. offline is set if its data directory has failed.
	eligible, offline bool
	// divergedAhead is set if its log had an epoch that the leader abandons, and truncated by its next valid fetch.
	divergedAhead, truncated bool
	// end is the follower's log end offset, or -1 before its first fetch in this epoch. start is its log start offset, or
	// -1 while that is unknown.
	end, start int64
	// servesFrom is ReplicaRead.ServesFrom of its last fetch.
	servesFrom int64
	// brokerEpoch is the broker epoch in its last fetch, -1 while unknown (KIP-903).
	brokerEpoch int64
	// proposedEpoch is brokerEpoch at the time when the pending ISR change was proposed. A retry must not vouch for a
	// later process, whose log may be shorter.
	proposedEpoch int64
	// caughtUpMillis is when the follower was last fully caught up.
	caughtUpMillis int64
	// fetchMillis is the time of its last fetch. fetchEnd is the leader's log end at that time, -1 before the first
	// fetch.
	fetchMillis, fetchEnd int64
	// contacts is the value of Contacts.Count for the follower's broker at the last check. idleMillis is how long that
	// value has been unchanged.
	contacts   uint64
	idleMillis int64
	// repeatedOffset is the last offset that the follower fetched again although the records had already been sent.
	// repeatedSinceMillis is when it first did so.
	repeatedOffset, repeatedSinceMillis int64
	// fullUntilMillis is the time until which the follower counts as out of disk space.
	fullUntilMillis int64
}

// newMember returns the state of a follower that hasn't fetched in this leader epoch.
func newMember(id int32) member {
	return member{
		id:             id,
		end:            -1,
		start:          -1,
		brokerEpoch:    -1,
		proposedEpoch:  -1,
		caughtUpMillis: neverMillis,
		fetchEnd:       -1,
		repeatedOffset: -1,
	}
}

// neverMillis is earlier than any other time.
const neverMillis = math.MinInt64 / 2

// eligibility reports whether the metadata allows a replica to join the ISR, given the broker epoch in the replica's
// fetch (-1 if unknown).
type eligibility func(id int32, brokerEpoch int64) bool

// caughtUp reports whether a follower is fully caught up, or was within replica.lag.time.max.ms (Kafka's
// ReplicaState.isCaughtUp).
func (l *leader) caughtUp(m *member) bool {
	return m.end == l.end || l.nowMillis-m.caughtUpMillis <= l.lagMillis
}

// lead starts a leader epoch. The parameter end is the log end offset, durable is the offset up to which the log is
// synced, and highWatermark is this replica's current high watermark.
func (l *leader) lead(now int64, info *metadata.PartitionInfo, minISR int, end, durable, highWatermark int64,
	eligible eligibility) (readable int64) {
	l.nowMillis = max(l.nowMillis, now)
	l.epoch = info.LeaderEpoch
	l.epochStart = end
	l.end = end
	l.durable = durable
	l.highWatermark = highWatermark

	// Nothing that was known about the followers carries over from an earlier epoch.
	l.members = nil
	l.copiedInherited = false
	l.checkedMillis = 0
	l.change = isrChange{}
	l.unread = nil
	return l.updateMetadata(info, minISR, eligible)
}

// resign ends the leadership.
func (l *leader) resign() {
	l.members = nil
	l.unread = nil
	l.change = isrChange{}
	l.recovering = false
}

// updateMetadata applies a metadata change within the same leader epoch.
func (l *leader) updateMetadata(info *metadata.PartitionInfo, minISR int, eligible eligibility) (readable int64) {
	if info.PartitionEpoch != l.partitionEpoch || info.LeaderEpoch != l.epoch {
		l.finishChange(l.change.reverting) // the partition epoch advanced, so the change was accepted or is obsolete
	}
	l.partitionEpoch = info.PartitionEpoch
	l.recovering = info.Recovering
	l.isrSize = len(info.ISR)
	l.minISR = minISR

	members := make([]member, 0, max(len(info.Replicas)-1, 0))
	for _, id := range info.Replicas {
		if id == l.self {
			continue
		}
		inISR := slices.Contains(info.ISR, id)
		m := newMember(id)
		if known := l.member(id); known != nil {
			m = *known
		} else if inISR {
			// A new ISR member gets the full replica.lag.time.max.ms to catch up.
			m.caughtUpMillis = l.nowMillis
		}
		m.inISR = inISR
		m.offline = slices.Contains(info.Offline, id)
		m.eligible = !m.offline && eligible(id, m.brokerEpoch)
		members = append(members, m)
	}
	l.members = members
	return l.advance()
}

// member returns the follower with the given ID, or nil if there is none.
func (l *leader) member(id int32) *member {
	for i := range l.members {
		if l.members[i].id == id {
			return &l.members[i]
		}
	}
	return nil
}

// fetched records a replica's fetch from the given offset, which acknowledges all records before that offset.
func (l *leader) fetched(now int64, id int32, brokerEpoch, offset, start int64, eligible eligibility) (readable int64) {
	l.nowMillis = max(l.nowMillis, now)
	m := l.member(id)
	if m == nil {
		return 0
	}

	switch {
	case offset >= l.end:
		m.caughtUpMillis = max(m.caughtUpMillis, l.nowMillis)
	case m.fetchEnd >= 0 && offset >= m.fetchEnd:
		// The follower has reached the log end offset that the leader had at the previous fetch, so it counts as caught up at
		// the time of that fetch.
		m.caughtUpMillis = max(m.caughtUpMillis, m.fetchMillis)
	}
	m.fetchMillis = l.nowMillis
	m.fetchEnd = l.end
	m.idleMillis = 0

	m.end = offset
	m.start = start
	m.brokerEpoch = brokerEpoch
	m.eligible = !m.offline && eligible(id, brokerEpoch)

	// These two are the evidence for abandonsEpochs.
	m.truncated = m.divergedAhead
	if offset < l.epochStart {
		l.copiedInherited = true
	}
	return l.advance()
}

// tick advances the time, and checks again which replicas are eligible for the ISR.
func (l *leader) tick(now int64, eligible eligibility) (readable int64) {
	l.nowMillis = max(l.nowMillis, now)
	for i := range l.members {
		m := &l.members[i]
		m.eligible = !m.offline && eligible(m.id, m.brokerEpoch)
	}
	return l.advance()
}

// appended records that the log grew by the given number of bytes, which may be unknownBytes, and now ends at or after
// the given offset.
func (l *leader) appended(end, bytes int64) (readable int64) {
	l.end = max(l.end, end)

	// An append that is committed immediately, as on a leader without followers, needs no entry in unread.
	if len(l.unread) == 0 && l.committable() >= end {
		l.advance()
		return bytes
	}

	// Concurrent appends may get here in another order than they have in the log.
	i := len(l.unread)
	for i > 0 && l.unread[i-1].end > end {
		i--
	}
	l.unread = slices.Insert(l.unread, i, appendedBytes{end: end, bytes: bytes})
	return l.advance()
}

// synced records that the log is durable up to an offset.
func (l *leader) synced(durable int64) (readable int64) {
	l.durable = max(l.durable, durable)
	return l.advance()
}

// committable returns the offset up to which every member of the maximal ISR has replicated the log.
func (l *leader) committable() int64 {
	if l.fsync {
		return l.minReplicatedOffset(min(l.end, l.durable))
	}
	return l.minReplicatedOffset(l.end)
}

// needsSyncBelow reports whether syncing this log would commit any records below the given offset. The caller passes
// the end offset of the records that were acknowledged before they were synced.
func (l *leader) needsSyncBelow(offset int64) bool {
	return l.fsync && l.highWatermark < offset && l.highWatermark < l.minReplicatedOffset(l.end)
}

// minReplicatedOffset is like committable, but takes ownEnd for the end of this node's own log.
func (l *leader) minReplicatedOffset(ownEnd int64) int64 {
	if l.belowMinISR() {
		return l.highWatermark // REPL-04
	}
	// A restarted broker finds itself the leader in old metadata. It doesn't know the maximal ISR, because the controller
	// may have accepted a request of the previous process since, or may still accept one.
	if len(l.members) > 0 && l.registered != nil && !l.registered() {
		return l.highWatermark
	}

	lowest := ownEnd
	for i := range l.members {
		if m := &l.members[i]; m.end < lowest && l.waitsFor(m) {
			lowest = m.end
		}
	}
	return lowest
}

// waitsFor reports whether a record is committed only once this follower has it.
func (l *leader) waitsFor(m *member) bool {
	if m.inISR || m.joining { // the maximal ISR
		return true
	}
	// A follower that is about to join might never reach a high watermark that doesn't wait for it.
	hasFetched := m.end >= 0
	return hasFetched && l.fitForISR(m)
}

// fitForISR reports whether the metadata allows a follower in the ISR, and it wouldn't be removed again immediately.
func (l *leader) fitForISR(m *member) bool { return m.eligible && l.caughtUp(m) && !l.unavailable(m) }

// advance raises the high watermark as far as possible; it never decreases.
func (l *leader) advance() (readable int64) {
	l.highWatermark = max(l.highWatermark, l.committable())

	committed := 0
	sizeUnknown := false
	for _, a := range l.unread {
		if a.end > l.highWatermark {
			break
		}
		committed++
		readable += a.bytes
		sizeUnknown = sizeUnknown || a.bytes == unknownBytes
	}
	if committed > 0 {
		l.unread = slices.Delete(l.unread, 0, committed)
	}

	if sizeUnknown {
		return unknownBytes
	}
	return readable
}

// unsynced reports whether there are records to sync.
func (l *leader) unsynced() bool { return l.durable < l.end }

// belowMinISR reports whether too few replicas are in sync, in which case nothing is committed.
func (l *leader) belowMinISR() bool { return l.isrSize < l.minISR }

// highWatermarkUncertain reports whether the high watermark may still be lower than the previous leader's (KIP-207).
func (l *leader) highWatermarkUncertain() bool { return l.highWatermark < l.epochStart }

// lowWatermark returns the smallest log start offset among this log (start) and all live replicas (KIP-107), or -1 if a
// replica has not reported its log start offset. It ignores replicas whose data directory has failed, since they have
// nothing to delete.
func (l *leader) lowWatermark(start int64, alive func(id int32) bool) int64 {
	low := start
	for i := range l.members {
		if m := &l.members[i]; !m.offline && alive(m.id) {
			low = min(low, m.start)
		}
	}
	return low
}
