package groupcoord

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Shard holds the groups of one __consumer_offsets partition. It is a deterministic state machine: its behavior depends
// only on its state and its arguments. It is not safe for concurrent use.
type Shard struct {
	cfg Config
	log *slog.Logger
	// newID returns the random part of a new member ID.
	newID func() string
	// topic returns the current ID of a topic; ok is false if no topic has that name.
	topic func(name string) (id [16]byte, ok bool)
	// expected looks up a topic that has yet to be imported from another cluster. The topic doesn't exist here, but its
	// committed offsets may already have been imported.
	expected func(name string) (metadata.ExpectedTopic, bool)

	// groups are the classic groups. Some have no members and exist only to hold committed offsets.
	groups map[string]*group
	// subscribers counts, for each topic, the classic groups that subscribe to it.
	subscribers map[string]int
	// modern holds the consumer, share and streams groups. A group ID is in at most one of the two maps.
	modern map[string]modern.Group
	// shareReaders holds, for each topic name, the share groups that have state for it.
	shareReaders setsByKey[string, string]
	// lastCreated is the ID of the most recently created modern group. That group may have no records in
	// __consumer_offsets yet; all other modern groups do.
	lastCreated string
	host        modern.Host
	offsets     offsetStore
	timers      coord.Timers
	history     shardHistory
	// cleanup is the timer that periodically removes expired offsets and empty groups.
	cleanup *coord.Timer
}

// newShard creates an empty shard. newID returns a random UUID. topic returns the current ID of a topic; it must use
// metadata that is at least as recent as the offset commits that the shard receives.
func newShard(cfg Config, log *slog.Logger, newID func() string,
	topic func(name string) (id [16]byte, ok bool)) *Shard {
	s := &Shard{cfg: cfg, log: log, newID: newID, topic: topic, history: new(rebalanceHistory).forNewShard()}
	s.host = modern.Host{Log: log, Timers: &s.timers, NewID: newID, MaxMembers: cfg.Limits.MembersPerGroup,
		MaxBytes: cfg.Limits.GroupBytes}
	s.expected = func(string) (e metadata.ExpectedTopic, ok bool) { return e, false }
	s.cleanup = coord.NewTimer(s.expire)
	return s
}

// Deadline implements coord.Machine.
func (s *Shard) Deadline() (int64, bool) { return s.timers.Earliest() }

// RealDeadline implements coord.Machine.
func (s *Shard) RealDeadline() (int64, bool) { return s.timers.EarliestReal() }

// Tick implements coord.Machine.
func (s *Shard) Tick(out *coord.Output) { s.timers.Tick(out) }

// getOrCreateGroup returns a group, and creates it if necessary. It returns nil if the shard is full.
func (s *Shard) getOrCreateGroup(id string, out *coord.Output) *group {
	if g := s.groups[id]; g != nil {
		return g
	}
	if s.isFull() {
		return nil
	}
	g := newGroup(id, out.Wall)
	s.put(g)
	s.scheduleCleanup(out)
	return g
}

func (s *Shard) put(g *group) {
	if s.groups == nil {
		s.groups, s.subscribers = map[string]*group{}, map[string]int{}
	}
	if old := s.groups[g.id]; old != nil {
		s.countSubscriber(old, -1)
	}
	s.groups[g.id] = g
	s.countSubscriber(g, +1)
}

// scheduleCleanup starts the periodic cleanup if it isn't running. A shard without groups has no timer.
func (s *Shard) scheduleCleanup(out *coord.Output) {
	if !s.cleanup.Pending() {
		s.timers.Set(s.cleanup, out.Now+s.cfg.OffsetsRetentionCheckMillis)
	}
}

// dropUnused removes groups that have neither members nor records in the log. A failed join can leave such a group
// behind.
func (s *Shard) dropUnused() {
	for id, g := range s.groups {
		if g.state == empty && !g.inLog && len(g.pending) == 0 {
			delete(s.groups, id)
		}
	}
	s.dropIfUnwritten(s.lastCreated)
}

// drop removes a group and its timers. Its members and delayed requests must already be gone.
func (s *Shard) drop(g *group) {
	s.timers.Cancel(g.joinTimer)
	s.timers.Cancel(g.syncTimer)
	for _, m := range g.members {
		s.timers.Cancel(m.session)
	}
	for _, t := range g.pending {
		s.timers.Cancel(t)
	}
	s.countSubscriber(g, -1)
	delete(s.groups, g.id)
}

// groupIDs lists the classic groups, sorted by ID.
func (s *Shard) groupIDs() []string { return slices.Sorted(maps.Keys(s.groups)) }

// modernIDs lists the modern groups, sorted by ID.
func (s *Shard) modernIDs() []string {
	return slices.Sorted(func(yield func(string) bool) {
		for id, g := range s.modern {
			if !g.IsDeleted() && !yield(id) {
				return
			}
		}
	})
}

// allIDs lists all groups, sorted by ID.
func (s *Shard) allIDs() []string {
	ids := append(s.groupIDs(), s.modernIDs()...)
	slices.Sort(ids)
	return ids
}

// Replay implements coord.Machine. An unreadable record is logged and skipped, so that the shard's other groups remain
// available.
func (s *Shard) Replay(at coord.Position, key, value []byte) error {
	if kind, err := schema.KindOf(key); err == nil && modern.TypeOf(kind) != "" {
		if err := s.replayModern(key, value); err != nil {
			s.log.Error("skipping an unreadable record in __consumer_offsets", "offset", at.Offset, "error", err)
		}
		return nil
	}
	o, g, err := decodeRecord(key, value)
	switch {
	case err != nil:
		s.log.Error("skipping an unreadable record in __consumer_offsets", "offset", at.Offset, "error", err)
	case o != nil:
		s.replayOffset(at, o)
	case g != nil:
		s.replayGroup(g)
	}
	return nil
}

// replayGroup restores a group from its metadata record. After the shard has loaded, it is called only for tombstones,
// downgrades and RestoreMembership, because writeGroup doesn't replay the records that it writes.
func (s *Shard) replayGroup(r *replayedGroup) {
	if r.value == nil {
		if g := s.groups[r.group]; g != nil {
			s.drop(g)
		}
		return
	}
	v := r.value
	// If a modern group has the same ID, the classic group replaces it. This happens if an older kbroker version, which
	// supported only classic groups, reused the group ID.
	if m := s.modern[r.group]; m != nil {
		s.dropModern(r.group, m)
	}
	g := newGroup(r.group, v.CurrentStateTimestamp)
	g.generation, g.protocol, g.inLog = v.Generation, v.Protocol, true
	if v.Version < 2 {
		g.stateSinceWall = -1
	}
	for _, w := range v.Members {
		m := &member{
			id: w.MemberID, instanceID: w.InstanceID, clientID: w.ClientID, clientHost: w.ClientHost,
			rebalanceTimeoutMillis: w.RebalanceTimeoutMillis, sessionTimeoutMillis: w.SessionTimeoutMillis,
			assignment: w.Assignment,
		}
		if v.Version < 1 || m.rebalanceTimeoutMillis == -1 {
			m.rebalanceTimeoutMillis = m.sessionTimeoutMillis
		}
		if v.Protocol != nil {
			m.protocols = []protocol{{*v.Protocol, w.Subscription}}
		}
		g.add(m, v.ProtocolType)
	}
	g.protocolType = v.ProtocolType
	if len(g.members) > 0 {
		g.state = stable
	}
	g.leader = ""
	if v.Leader != nil {
		g.leader = *v.Leader
	}
	g.computeSubscribedTopics()
	s.put(g)
}

// EndTransaction implements coord.Machine.
func (s *Shard) EndTransaction(producerID int64, committed bool) {
	s.offsets.endTransaction(producerID, committed)
}

// Loaded implements coord.Machine. It restarts the session timeouts of all loaded members (rule CGRP-40 in
// kafka-rules.md).
func (s *Shard) Loaded(out *coord.Output) {
	if len(s.groups)+len(s.modern) == 0 {
		return
	}
	s.scheduleCleanup(out)
	for _, id := range s.modernIDs() {
		s.modern[id].Loaded(out)
	}
	for _, id := range s.groupIDs() {
		g := s.groups[id]
		s.reportSubscription(g, modern.SubscriptionSeen)
		for _, m := range g.members {
			s.renewSession(out, g, m)
		}
		if len(g.members) > s.maxSize() {
			s.prepareRebalance(out, g, modern.Cause{Reason: "loaded group is larger than group.max.size"})
		}
	}
}

// Unloaded implements coord.Machine. Delayed requests fail with NOT_COORDINATOR, so that their clients find the new
// coordinator (CGRP-41).
func (s *Shard) Unloaded(out *coord.Output) {
	s.failDelayedRequests(out)
	for _, id := range s.groupIDs() {
		s.endRebalance(out, s.groups[id], modern.RebalanceInterrupted)
	}
	for _, id := range s.modernIDs() {
		s.modern[id].InterruptRebalance(out)
	}
	s.groups, s.modern, s.shareReaders = nil, nil, nil
}

// failDelayedRequests fails all delayed requests with NOT_COORDINATOR. The groups are kept, because this broker may
// still be the coordinator when the clients look it up again. A member that doesn't come back is removed when its
// session expires.
func (s *Shard) failDelayedRequests(out *coord.Output) {
	for _, id := range s.groupIDs() {
		g := s.groups[id]
		for _, m := range g.members {
			if !m.hasDelayedRequest() {
				continue
			}
			g.failDelayed(out, m, m.id, kerr.NotCoordinator)
			s.renewSession(out, g, m)
		}
	}
}

// maxSize returns the maximum number of members in a classic group.
func (s *Shard) maxSize() int { return min(int(s.cfg.MaxSize), s.cfg.Limits.MembersPerGroup) }

// writeGroup writes a group metadata record. The record is not replayed, so it must describe either the group's current
// state or a state that the caller applies in appended or done.
func (s *Shard) writeGroup(out *coord.Output, g *group, record coord.Record, appended func(*coord.Output),
	done func(*coord.Output, error)) {
	out.Write(coord.Write{
		Records: []coord.Record{record}, NoReplay: true,
		Appended: func(out *coord.Output) {
			g.inLog = true
			if appended != nil {
				appended(out)
			}
		},
		Done: done,
	})
}

var _ coord.Machine = (*Shard)(nil)

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func errorCode(e *kerr.Error) int16 {
	if e == nil {
		return 0
	}
	return e.Code
}

// isFull reports whether the shard has reached its maximum number of groups, even after it has dropped unused ones.
func (s *Shard) isFull() bool {
	if len(s.groups)+len(s.modern) >= s.cfg.Limits.GroupsPerShard {
		s.dropUnused()
	}
	return len(s.groups)+len(s.modern) >= s.cfg.Limits.GroupsPerShard
}
