package share

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// maxSessionPartitions limits the total number of partitions in all sessions.
	maxSessionPartitions = 300_000
	// maxGroupID is the maximum length of a group ID in bytes. Kafka's other requests have the same limit.
	maxGroupID = math.MaxInt16

	// OpenEpoch and FinalEpoch are the share session epochs with which a request opens and closes a session.
	OpenEpoch, FinalEpoch int32 = 0, -1
)

// session is a member's share session, which tracks the partitions that it reads. The session is bound to a connection,
// and ends when that connection closes (rules SHARE-10, SHARE-13 in kafka-rules.md).
type session struct {
	group      *group
	member     string
	conn       Conn
	epoch      int32 // the expected epoch of the next request
	partitions []SessionPartition
	// cancelOnClose unregisters the callback that runs when the connection closes.
	cancelOnClose func()
}

// Conn is a member's connection (*wire.Conn).
type Conn interface {
	// OnClose calls f when the connection closes, unless cancel is called first.
	OnClose(f func()) (cancel func())
}

// SessionPartition is a partition of a session.
type SessionPartition struct {
	Key
	// Added is set if the request added the partition, in which case the response must include it.
	Added bool
}

// Open opens a member's session, replacing its previous one. If there is no capacity for the new session, the previous
// one is kept. The session closes when conn does.
//
// A member that replaces its session on the same connection has abandoned that session, so its records are released.
// franz-go does so when it rejoins its group. After a reconnection, other clients still acknowledge their records.
func (s *Service) Open(groupID, member string, keys []Key, conn Conn) *kerr.Error {
	if len(groupID) > maxGroupID {
		return kerr.InvalidRequest
	}
	s.mu.Lock()
	g := s.groups[groupID]
	var old *session
	if g != nil {
		old = g.sessions[member]
	}
	sessions, partitions := s.sessions, s.partitions+len(keys)
	if old != nil {
		sessions, partitions = sessions-1, partitions-len(old.partitions)
	}
	if sessions >= s.maxSessions || partitions > maxSessionPartitions || s.closed {
		s.mu.Unlock()
		return kerr.ShareSessionLimitReached
	}
	if old != nil {
		s.remove(old)
	}
	if g == nil {
		g = &group{id: groupID, sessions: map[string]*session{}, partitions: map[Key]*GroupPartition{}}
		g.settings.Store(s.settingsOf(groupID))
	}
	s.groups[groupID] = g
	x := &session{group: g, member: member, conn: conn, epoch: 1}
	x.change(keys, nil)
	for i := range x.partitions {
		x.partitions[i].Added = false // the first response includes all partitions anyway
	}
	g.sessions[member] = x
	g.members.Store(int32(len(g.sessions)))
	s.sessions++
	s.partitions += len(x.partitions)
	finishRelease := func() {}
	if old != nil && old.conn == conn {
		finishRelease = s.releaseRecords(old)
	}
	s.mu.Unlock()
	finishRelease()

	withdraw := conn.OnClose(func() { s.endSession(x) })
	s.mu.Lock()
	x.cancelOnClose = withdraw
	ended := g.sessions[member] != x
	s.mu.Unlock()
	if ended {
		withdraw()
	}
	return nil
}

// remove deletes a session. The member's acquired records stay locked.
func (s *Service) remove(x *session) {
	delete(x.group.sessions, x.member)
	x.group.members.Store(int32(len(x.group.sessions)))
	s.sessions--
	s.partitions -= len(x.partitions)
	if x.cancelOnClose != nil {
		// Call cancelOnClose in a goroutine, because it takes the connection's lock.
		s.runInBackground(x.cancelOnClose)
	}
}

// find returns a member's session if the epoch is the expected one.
func (s *Service) find(groupID, member string, epoch int32) (*session, *kerr.Error) {
	var x *session
	if g := s.groups[groupID]; g != nil {
		x = g.sessions[member]
	}
	switch {
	case x == nil:
		return nil, kerr.ShareSessionNotFound
	case epoch != x.epoch && epoch != FinalEpoch:
		return nil, kerr.InvalidShareSessionEpoch
	}
	return x, nil
}

func (x *session) incrementEpoch() {
	if x.epoch == math.MaxInt32 {
		x.epoch = 0
	}
	x.epoch++
}

// Continue applies a ShareFetch request to an existing session: it checks and increments the session epoch, adds and
// removes partitions, and returns all partitions of the session. If epoch is FinalEpoch, it changes nothing and returns
// no partitions.
func (s *Service) Continue(groupID, member string, epoch int32, add, forget []Key) ([]SessionPartition, *kerr.Error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	x, err := s.find(groupID, member, epoch)
	if err != nil || epoch == FinalEpoch {
		return nil, err
	}
	if s.partitions+len(add) > maxSessionPartitions {
		return nil, kerr.ShareSessionLimitReached
	}
	before := len(x.partitions)
	x.change(add, forget)
	s.partitions += len(x.partitions) - before
	x.incrementEpoch()
	all := slices.Clone(x.partitions)
	for i := range x.partitions {
		x.partitions[i].Added = false
	}
	return all, nil
}

// Session lists the partitions of a member's session.
func (s *Service) Session(groupID, member string) (keys []Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[groupID]; g != nil && g.sessions[member] != nil {
		for _, p := range g.sessions[member].partitions {
			keys = append(keys, p.Key)
		}
	}
	return keys
}

// change adds a request's partitions to the session, and then removes the request's forgotten partitions.
func (x *session) change(add, forget []Key) {
	if len(add) > 0 {
		has := make(map[Key]bool, len(x.partitions)+len(add))
		for _, p := range x.partitions {
			has[p.Key] = true
		}
		for _, k := range add {
			if !has[k] {
				has[k] = true
				x.partitions = append(x.partitions, SessionPartition{Key: k, Added: true})
			}
		}
	}
	if len(forget) > 0 {
		forgotten := make(map[Key]bool, len(forget))
		for _, k := range forget {
			forgotten[k] = true
		}
		x.partitions = slices.DeleteFunc(x.partitions, func(p SessionPartition) bool { return forgotten[p.Key] })
	}
}

// MarkFailed records the partitions for which a response had errors, so that the session's next response includes them
// again.
func (s *Service) MarkFailed(groupID, member string, failed []Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[groupID]; g != nil && g.sessions[member] != nil {
		reported := make(map[Key]bool, len(failed))
		for _, k := range failed {
			reported[k] = true
		}
		x := g.sessions[member]
		for i := range x.partitions {
			x.partitions[i].Added = x.partitions[i].Added || reported[x.partitions[i].Key]
		}
	}
}

// ContinueForAcknowledge checks and increments the session epoch for a ShareAcknowledge request.
func (s *Service) ContinueForAcknowledge(groupID, member string, epoch int32) *kerr.Error {
	if epoch == OpenEpoch {
		return kerr.InvalidShareSessionEpoch
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	x, err := s.find(groupID, member, epoch)
	if err == nil && epoch != FinalEpoch {
		x.incrementEpoch()
	}
	return err
}

// CloseSession closes a member's session and releases its acquired records.
func (s *Service) CloseSession(groupID, member string) {
	s.mu.Lock()
	var x *session
	if g := s.groups[groupID]; g != nil {
		x = g.sessions[member]
	}
	s.mu.Unlock()
	if x != nil {
		s.endSession(x)
	}
}

// endSession closes a session, unless another one has replaced it.
func (s *Service) endSession(x *session) {
	s.mu.Lock()
	if x.group.sessions[x.member] != x {
		s.mu.Unlock()
		return
	}
	s.remove(x)
	s.evictGroup(x.group)
	finishRelease := s.releaseRecords(x)
	s.mu.Unlock()
	finishRelease()
}

// releaseRecords releases the records of a session that was just removed. The caller must hold s.mu, so that the
// member's next session can't have acquired any, and must call the result once it holds no lock.
func (s *Service) releaseRecords(x *session) (finish func()) {
	held := make([]*GroupPartition, 0, len(x.partitions))
	if len(x.group.sessions) == 0 {
		// This was the group's last session, so release records in all of the group's partitions, including those that were
		// removed from the session earlier.
		for _, p := range x.group.partitions {
			held = append(held, p)
		}
		// Sort the partitions, so that the order doesn't depend on map iteration.
		slices.SortFunc(held, func(p, q *GroupPartition) int { return p.key.compare(q.key) })
	} else {
		for _, p := range x.partitions {
			if gp := x.group.partitions[p.Key]; gp != nil {
				held = append(held, gp)
			}
		}
	}
	var releases []func()
	for _, p := range held {
		releases = append(releases, p.release(x.member, func() { s.evictIfUnused(p) }))
	}
	return func() {
		for _, finish := range releases {
			finish()
		}
	}
}
