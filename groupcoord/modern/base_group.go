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
	JoinEpoch        = 0
	LeaveEpoch       = -1
	StaticLeaveEpoch = -2 // a static member that leaves temporarily
)

// expireRetryMillis is the backoff before an expired member's removal is retried, if writing its records failed.
const expireRetryMillis = 500

// BaseMember is the state that members of all group types share. Each type's member embeds it.
type BaseMember struct {
	ID string
	// Epoch is the target epoch that the member has reached. PreviousEpoch is its epoch before that. The member may still
	// send PreviousEpoch if it missed the response that contained the new epoch.
	Epoch, PreviousEpoch int32
	// The session timer fires if the member stops sending heartbeats. The deadline timer fires if the member doesn't
	// complete a required action, such as a revocation, in time. Either timer removes the member.
	session, deadline *coord.Timer
}

// NewBaseMember returns the initial state of a new member.
func NewBaseMember(id string) BaseMember { return BaseMember{ID: id, PreviousEpoch: -1} }

func (s *BaseMember) base() *BaseMember { return s } //nolint:unused // the embedding types implement Member with it

// HasDeadline reports whether the member has a pending deadline.
func (s *BaseMember) HasDeadline() bool { return s.deadline.Pending() }

// ClassicSession returns the session timeout of a member that uses the classic protocol. Only consumer groups have such
// members, and their member type overrides this method.
func (s *BaseMember) ClassicSession() (millis int32, isClassic bool) { return 0, false }

// Member is a pointer to a struct that embeds BaseMember.
type Member interface {
	comparable
	base() *BaseMember
	ClassicSession() (millis int32, isClassic bool)
	// Client returns the client ID.
	Client() string
}

func isClassic[M Member](m M) bool {
	_, is := m.ClassicSession()
	return is
}

// Hooks holds the behavior that a BaseGroup delegates to the concrete group type.
type Hooks[M Member] struct {
	Type string
	// AddMember creates an empty member and includes it in the group's statistics, such as its memory usage.
	AddMember func(id string) M
	// Remove writes the records that remove members, and calls done once the write is committed or has failed.
	Remove func(out *coord.Output, members []M, cause Cause, done func(*coord.Output, error))
	// Epoch returns the group epoch. IsReconciled reports whether every member has its assignment for that epoch.
	Epoch        func() int32
	IsReconciled func() bool
	// Subscription returns what the members subscribe to. It is nil for share groups.
	Subscription func() Subscription
	// WatchRevocation sets the deadline of a member that must revoke partitions or tasks. It is nil for share groups.
	WatchRevocation func(*coord.Output, M)
	// AssignmentEpoch returns the epoch at which a partition was assigned to a member; has is false if the member may not
	// commit offsets for it. It is nil for share groups.
	AssignmentEpoch func(m M, topic [16]byte, partition int32) (epoch int32, has bool)
}

// BaseGroup holds a group's members and manages their sessions and removal. Each type's group embeds it.
type BaseGroup[M Member] struct {
	ID   string
	Host Host
	// InLog is set if the group has been persisted in __consumer_offsets.
	InLog   bool
	Members map[string]M
	// Instances maps the instance ID of each static member to its member ID.
	Instances map[string]string
	// Target holds the epoch of the latest target assignment, and the time at which it was computed.
	Target Target

	hooks Hooks[M]
	info  *typeInfo
	// lastAssignedAt is 1 plus the time at which this coordinator last computed an assignment, on the system clock
	// (Output.Real). It is 0 if this coordinator hasn't computed any.
	lastAssignedAt int64
	// expired are the IDs of members that are about to be removed. expiryCause is that of the first one.
	expired     []string
	expiryCause Cause
	// rebalance is the running rebalance, or nil. rebalanceEpoch is the group epoch that has started it.
	rebalance      *Rebalance
	rebalanceEpoch int32
}

// NewBaseGroup returns the state of an empty group.
func NewBaseGroup[M Member](id string, host Host, hooks Hooks[M]) BaseGroup[M] {
	return BaseGroup[M]{ID: id, Host: host, Members: map[string]M{}, Instances: map[string]string{},
		Target: Target{Epoch: 1}, hooks: hooks, info: typeInfoOf[hooks.Type]}
}

// Type implements Group.
func (r *BaseGroup[M]) Type() string { return r.hooks.Type }

// IsDeleted implements Group.
func (r *BaseGroup[M]) IsDeleted() bool { return !r.InLog }

// NumMembers implements Group.
func (r *BaseGroup[M]) NumMembers() int { return len(r.Members) }

// MemberIDs lists the members, sorted.
func (r *BaseGroup[M]) MemberIDs() []string { return slices.Sorted(maps.Keys(r.Members)) }

// Record calls NewRecord with this group's ID.
func (r *BaseGroup[M]) Record(kind int16, subkey string, value schema.Record) coord.Record {
	return NewRecord(kind, r.ID, subkey, value)
}

// MemberRemovalRecords returns the records that remove a member.
func (r *BaseGroup[M]) MemberRemovalRecords(memberID string) []coord.Record {
	return []coord.Record{r.Record(r.info.assignment, memberID, nil), r.Record(r.info.memberTarget, memberID, nil),
		r.Record(r.info.member, memberID, nil)}
}

// RemovalRecords returns the records that remove members, followed by the records in changes. One of the records in
// changes must set the group epoch to epoch.
func (r *BaseGroup[M]) RemovalRecords(members []M, epoch int32, changes ...coord.Record) (records []coord.Record) {
	for _, m := range members {
		records = append(records, r.MemberRemovalRecords(m.base().ID)...)
	}
	records = append(records, changes...)
	if len(members) == len(r.Members) {
		records = append(records, r.TargetRecord(epoch, 0)) // the group is now empty, so its assignment is up to date
	}
	return records
}

// MemberTombstones returns the records that delete all members and their target assignments, in the order that Kafka
// requires.
func (r *BaseGroup[M]) MemberTombstones() (records []coord.Record) {
	ids := r.MemberIDs()
	for _, kind := range []int16{r.info.assignment, r.info.memberTarget, r.info.member} {
		if kind == r.info.member {
			records = append(records, r.Record(r.info.target, "", nil))
		}
		for _, id := range ids {
			records = append(records, r.Record(kind, id, nil))
		}
	}
	return records
}

// ValidateMember returns the member identified by a member ID and, for a static member, an instance ID. If the error is
// FENCED_INSTANCE_ID, it also returns the member that now owns the instance ID.
func (r *BaseGroup[M]) ValidateMember(memberID string, instanceID *string) (M, *kerr.Error) {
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

// StaticMember returns the member that owns an instance ID, or nil if there is none or the ID is nil.
func (r *BaseGroup[M]) StaticMember(instanceID *string) (m M) {
	if instanceID == nil {
		return m
	}
	return r.Members[r.Instances[*instanceID]]
}

// GetOrCreateMember returns the member that a record belongs to, creating it if needed: after compaction, any of a
// member's records may be replayed first.
func (r *BaseGroup[M]) GetOrCreateMember(id string) M {
	m, known := r.Members[id]
	if !known {
		m = r.hooks.AddMember(id)
		r.Members[id] = m
	}
	return m
}

// SetInstance records a member's instance ID, which may be nil.
func (r *BaseGroup[M]) SetInstance(instanceID *string, m M) {
	if instanceID != nil {
		r.Instances[*instanceID] = m.base().ID
	}
}

// UnsetInstance frees an instance ID, unless another member has taken it.
func (r *BaseGroup[M]) UnsetInstance(instanceID *string, m M) {
	if instanceID != nil && r.Instances[*instanceID] == m.base().ID {
		delete(r.Instances, *instanceID)
	}
}

// Drop removes a member from the group. It is called when the member's tombstone is replayed.
func (r *BaseGroup[M]) Drop(m M) {
	r.cancelTimers(m)
	delete(r.Members, m.base().ID)
}

// Loaded implements Group. All members get a full session timeout to find their new coordinator.
func (r *BaseGroup[M]) Loaded(out *coord.Output) {
	r.ReportSubscription(SubscriptionSeen)
	for _, id := range r.MemberIDs() {
		r.StartSession(out, r.Members[id])
		if r.hooks.WatchRevocation != nil {
			r.hooks.WatchRevocation(out, r.Members[id])
		}
	}
}

// Renew implements Group. It affects only members that use the classic protocol. Other members can renew their sessions
// only by sending heartbeats.
func (r *BaseGroup[M]) Renew(out *coord.Output, memberID string) {
	if m, known := r.Members[memberID]; known && isClassic(m) {
		r.StartSession(out, m)
	}
}

// Close implements Group.
func (r *BaseGroup[M]) Close() {
	for _, m := range r.Members {
		r.cancelTimers(m)
	}
}

func (r *BaseGroup[M]) cancelTimers(m M) {
	r.Host.Timers.Cancel(m.base().session)
	r.CancelDeadline(m)
}

// StartSession restarts the member's session timeout.
func (r *BaseGroup[M]) StartSession(out *coord.Output, m M) {
	s := m.base()
	if s.session == nil {
		s.session = coord.NewTimer(func(out *coord.Output) { r.expire(out, s.ID, SessionExpired) })
	}
	if millis, isClassic := m.ClassicSession(); isClassic {
		r.Host.Timers.Set(s.session, out.Now+int64(millis))
	} else {
		r.Host.Timers.Set(s.session, out.Now+r.info.sessionTimeout.valueIn(r.Settings()))
	}
}

// SetDeadline schedules the removal of the member after a delay. Canceling or replacing the deadline prevents the
// removal.
func (r *BaseGroup[M]) SetDeadline(out *coord.Output, m M, millis int32, reason string) {
	r.setDeadline(out, m, millis, func(out *coord.Output) { r.expire(out, m.base().ID, reason) })
}

// AwaitNextEpoch is like SetDeadline, but keeps the member if its epoch has changed by the deadline.
func (r *BaseGroup[M]) AwaitNextEpoch(out *coord.Output, m M, millis int32, reason string) {
	id, epoch := m.base().ID, m.base().Epoch
	r.setDeadline(out, m, millis, func(out *coord.Output) {
		if now, known := r.Members[id]; known && now.base().Epoch == epoch {
			r.expire(out, id, reason)
		}
	})
}

func (r *BaseGroup[M]) setDeadline(out *coord.Output, m M, millis int32, passed func(*coord.Output)) {
	r.CancelDeadline(m)
	m.base().deadline = coord.NewTimer(passed)
	r.Host.Timers.Set(m.base().deadline, out.Now+int64(millis))
}

// CancelDeadline cancels a member's deadline.
func (r *BaseGroup[M]) CancelDeadline(m M) { r.Host.Timers.Cancel(m.base().deadline) }

// expire removes a member whose session or deadline has expired. All members that expire in the same tick are removed
// with one write.
func (r *BaseGroup[M]) expire(out *coord.Output, id, reason string) {
	r.Host.Log.Info("removing group member", "group", r.ID, "type", r.hooks.Type, "member", id, "reason", reason)
	if m, known := r.Members[id]; known {
		Departure{Group: r.ID, Member: id, ClientID: m.Client(), RemovedFor: reason}.Report(out, &r.Host)
	}
	r.expired = append(r.expired, id)
	if len(r.expired) == 1 {
		r.expiryCause = Cause{Reason: reason, Member: id}
		out.Write(coord.Write{Appended: r.removeExpired})
	}
}

func (r *BaseGroup[M]) removeExpired(out *coord.Output) {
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
	r.hooks.Remove(out, members, r.expiryCause, func(out *coord.Output, err error) {
		for _, m := range members {
			if s := m.base(); err != nil && r.Members[s.ID] == m && !s.session.Pending() {
				r.Host.Timers.Set(s.session, out.Now+expireRetryMillis)
			}
		}
	})
}

// AddCounts adds n to the counts of keys. A key whose count is 0 is removed.
func AddCounts[K comparable](counts map[K]int, n int, keys ...K) {
	for _, key := range keys {
		counts[key] += n
		if counts[key] == 0 {
			delete(counts, key)
		}
	}
}

// EqualNullable reports whether two nullable fields are equal.
func EqualNullable[T comparable](a, b *T) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}
