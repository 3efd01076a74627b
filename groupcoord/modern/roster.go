package modern

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
)

// Epochs with special meanings in requests and records.
const (
	Joins        = 0
	Leaves       = -1
	LeavesAWhile = -2 // a static member that leaves temporarily
)

// expireRetryMillis is the backoff before retrying a member's removal that could not be written.
const expireRetryMillis = 500

// Seat is the state that members of all group types share. Each type's member embeds it.
type Seat struct {
	ID string
	// Epoch is the target epoch that the member has reached. PreviousEpoch is the one before, which the member may still
	// use if it missed the response with the new one.
	Epoch, PreviousEpoch int32
	// session removes the member if its heartbeats stop, and deadline if it doesn't complete a required action in time.
	session, deadline *coord.Timer
}

// NewSeat returns the Seat of a new member.
func NewSeat(id string) Seat { return Seat{ID: id, PreviousEpoch: -1} }

func (s *Seat) seat() *Seat { return s }

// HasDeadline reports whether the member has a pending deadline.
func (s *Seat) HasDeadline() bool { return s.deadline.Pending() }

// ClassicSession returns the session timeout of a member that uses JoinGroup. Only consumer groups have such members,
// and they override this method.
func (s *Seat) ClassicSession() (millis int32, isClassic bool) { return 0, false }

// Member is a pointer to a struct that embeds Seat.
type Member interface {
	comparable
	seat() *Seat
	ClassicSession() (millis int32, isClassic bool)
}

func isClassic[M Member](m M) bool {
	_, is := m.ClassicSession()
	return is
}

// Kind is what a Roster needs from its group.
type Kind[M Member] struct {
	Type string
	// Enroll creates an empty member and adds it to the group's counts.
	Enroll func(id string) M
	// Remove writes the records that remove members, and calls done like coord.Write.Done.
	Remove func(out *coord.Output, members []M, done func(*coord.Output, error))
	// WatchRevocation sets the deadline of a member that must revoke partitions or tasks. It is nil for share groups.
	WatchRevocation func(*coord.Output, M)
	// Since returns the epoch at which a member was assigned a partition that it may commit for. It is nil for share
	// groups.
	Since func(m M, topic [16]byte, partition int32) (epoch int32, has bool)
}

// Roster holds a group's members and manages their sessions and removal. Each type's group embeds it.
type Roster[M Member] struct {
	ID   string
	Host Host
	// InLog is set if the log has records of the group.
	InLog   bool
	Members map[string]M
	// Instances has the member ID of each static member, by its instance ID.
	Instances map[string]string
	// Target is the epoch and time of the last assignment.
	Target Target

	kind  Kind[M]
	names *names
	// assigned is the Output.Real of this coordinator's last assignment, plus 1.
	assigned int64
	// expired are the IDs of members that are about to be removed.
	expired []string
}

// NewRoster returns the roster of an empty group.
func NewRoster[M Member](id string, host Host, kind Kind[M]) Roster[M] {
	return Roster[M]{ID: id, Host: host, Members: map[string]M{}, Instances: map[string]string{},
		Target: Target{Epoch: 1}, kind: kind, names: namesOf[kind.Type]}
}

// Type is part of Group.
func (r *Roster[M]) Type() string { return r.kind.Type }

// Gone is part of Group.
func (r *Roster[M]) Gone() bool { return !r.InLog }

// NumMembers is part of Group.
func (r *Roster[M]) NumMembers() int { return len(r.Members) }

// MemberIDs lists the members, sorted.
func (r *Roster[M]) MemberIDs() []string { return slices.Sorted(maps.Keys(r.Members)) }

// Record is NewRecord for this group.
func (r *Roster[M]) Record(kind int16, about string, value schema.Record) coord.Record {
	return NewRecord(kind, r.ID, about, value)
}

// Removal returns the records that remove a member.
func (r *Roster[M]) Removal(memberID string) []coord.Record {
	return []coord.Record{r.Record(r.names.assignment, memberID, nil), r.Record(r.names.memberTarget, memberID, nil),
		r.Record(r.names.member, memberID, nil)}
}

// Without returns the records that remove members. changes are the records that bump the group epoch to epoch.
func (r *Roster[M]) Without(members []M, epoch int32, changes ...coord.Record) (records []coord.Record) {
	for _, m := range members {
		records = append(records, r.Removal(m.seat().ID)...)
	}
	records = append(records, changes...)
	if len(members) == len(r.Members) {
		records = append(records, r.TargetRecord(epoch, 0)) // nothing is left to assign
	}
	return records
}

// MemberTombstones returns the records that delete all members and their targets, in the order that Kafka needs.
func (r *Roster[M]) MemberTombstones() (records []coord.Record) {
	ids := r.MemberIDs()
	for _, kind := range []int16{r.names.assignment, r.names.memberTarget, r.names.member} {
		if kind == r.names.member {
			records = append(records, r.Record(r.names.target, "", nil))
		}
		for _, id := range ids {
			records = append(records, r.Record(kind, id, nil))
		}
	}
	return records
}

// Named returns the member that a request names by its ID and, if it is static, its instance ID. With
// FENCED_INSTANCE_ID it returns the member that has the instance ID now.
func (r *Roster[M]) Named(memberID string, instanceID *string) (M, *kerr.Error) {
	id := memberID
	if instanceID != nil {
		id = r.Instances[*instanceID]
	}
	switch m, known := r.Members[id]; {
	case !known:
		return m, kerr.UnknownMemberID
	case id != memberID:
		return m, kerr.FencedInstanceID
	default:
		return m, nil
	}
}

// Static returns the member that has an instance ID; nil if none has, or if the ID is nil.
func (r *Roster[M]) Static(instanceID *string) (m M) {
	if instanceID == nil {
		return m
	}
	return r.Members[r.Instances[*instanceID]]
}

// Replayed returns the member that a record belongs to, creating it if needed: after compaction, any of its records may
// be the first.
func (r *Roster[M]) Replayed(id string) M {
	m, known := r.Members[id]
	if !known {
		m = r.kind.Enroll(id)
		r.Members[id] = m
	}
	return m
}

// SetInstance records a member's instance ID, which may be nil.
func (r *Roster[M]) SetInstance(instanceID *string, m M) {
	if instanceID != nil {
		r.Instances[*instanceID] = m.seat().ID
	}
}

// UnsetInstance frees an instance ID, unless another member has taken it.
func (r *Roster[M]) UnsetInstance(instanceID *string, m M) {
	if instanceID != nil && r.Instances[*instanceID] == m.seat().ID {
		delete(r.Instances, *instanceID)
	}
}

// Drop removes a member whose tombstone is replayed.
func (r *Roster[M]) Drop(m M) {
	r.cancelTimers(m)
	delete(r.Members, m.seat().ID)
}

// Loaded is part of Group. All members get a full session timeout to find their new coordinator.
func (r *Roster[M]) Loaded(out *coord.Output) {
	for _, id := range r.MemberIDs() {
		r.StartSession(out, r.Members[id])
		if r.kind.WatchRevocation != nil {
			r.kind.WatchRevocation(out, r.Members[id])
		}
	}
}

// Renew is part of Group. It applies only to classic members; others renew their sessions only with heartbeats.
func (r *Roster[M]) Renew(out *coord.Output, memberID string) {
	if m, known := r.Members[memberID]; known && isClassic(m) {
		r.StartSession(out, m)
	}
}

// Close is part of Group.
func (r *Roster[M]) Close() {
	for _, m := range r.Members {
		r.cancelTimers(m)
	}
}

func (r *Roster[M]) cancelTimers(m M) {
	r.Host.Timers.Cancel(m.seat().session)
	r.CancelDeadline(m)
}

// StartSession restarts the member's session timeout.
func (r *Roster[M]) StartSession(out *coord.Output, m M) {
	s := m.seat()
	if s.session == nil {
		s.session = coord.NewTimer(func(out *coord.Output) { r.expire(out, s.ID, "its session expired") })
	}
	if millis, isClassic := m.ClassicSession(); isClassic {
		r.Host.Timers.Set(s.session, out.Now+int64(millis))
	} else {
		r.Host.Timers.Set(s.session, out.Now+r.names.sessionTimeout.of(r.Settings()))
	}
}

// SetDeadline removes the member after a delay, unless the deadline is canceled or replaced first.
func (r *Roster[M]) SetDeadline(out *coord.Output, m M, millis int32, reason string) {
	r.setDeadline(out, m, millis, func(out *coord.Output) { r.expire(out, m.seat().ID, reason) })
}

// AwaitNextEpoch is SetDeadline for a member that stays if it has reached another epoch by then.
func (r *Roster[M]) AwaitNextEpoch(out *coord.Output, m M, millis int32, reason string) {
	id, epoch := m.seat().ID, m.seat().Epoch
	r.setDeadline(out, m, millis, func(out *coord.Output) {
		if now, known := r.Members[id]; known && now.seat().Epoch == epoch {
			r.expire(out, id, reason)
		}
	})
}

func (r *Roster[M]) setDeadline(out *coord.Output, m M, millis int32, passed func(*coord.Output)) {
	r.CancelDeadline(m)
	m.seat().deadline = coord.NewTimer(passed)
	r.Host.Timers.Set(m.seat().deadline, out.Now+int64(millis))
}

// CancelDeadline cancels a member's deadline.
func (r *Roster[M]) CancelDeadline(m M) { r.Host.Timers.Cancel(m.seat().deadline) }

// expire removes a member whose session or deadline has expired, in one write with all others that expire in the same
// tick.
func (r *Roster[M]) expire(out *coord.Output, id, reason string) {
	r.Host.Log.Info("removing group member", "group", r.ID, "type", r.kind.Type, "member", id, "reason", reason)
	r.expired = append(r.expired, id)
	if len(r.expired) == 1 {
		out.Write(coord.Write{Appended: r.removeExpired})
	}
}

func (r *Roster[M]) removeExpired(out *coord.Output) {
	var members []M
	slices.Sort(r.expired)
	for _, id := range slices.Compact(r.expired) {
		if m, known := r.Members[id]; known {
			members = append(members, m)
		}
	}
	r.expired = nil
	if len(members) == 0 {
		return
	}
	out.Due.MembersExpired += len(members)
	if len(members) < len(r.Members) {
		out.Due.Rebalances++
	}
	r.kind.Remove(out, members, func(out *coord.Output, err error) {
		for _, m := range members {
			if s := m.seat(); err != nil && r.Members[s.ID] == m && !s.session.Pending() {
				r.Host.Timers.Set(s.session, out.Now+expireRetryMillis)
			}
		}
	})
}

// Count adds n to the counts of keys. A key whose count is 0 is removed.
func Count[K comparable](counts map[K]int, n int, keys ...K) {
	for _, key := range keys {
		counts[key] += n
		if counts[key] == 0 {
			delete(counts, key)
		}
	}
}

// Same reports whether two nullable fields are equal.
func Same[T comparable](a, b *T) bool { return a == b || a != nil && b != nil && *a == *b }
