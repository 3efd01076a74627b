package share

import (
	"bytes"
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/cluster/replica"
	"github.com/kbroker/kbroker/internal/coord"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Persister reads and writes share partition state through the share coordinator, like Kafka's Persister. Calls are
// retried, up to a timeout, during a coordinator failover. done is called exactly once, from any goroutine, possibly
// before the method returns.
type Persister interface {
	Read(r *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse))
	Write(r *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse))
}

// DeadLetterTopics writes records to the dead-letter topics of share groups. done is called exactly once, from any
// goroutine, when the write has succeeded or failed.
type DeadLetterTopics interface {
	Write(d DeadLetters, done func())
}

// DeadLetters are records of one partition that must be written to a group's dead-letter topic.
type DeadLetters struct {
	DeadLetterRange
	Group string
	Key
	Log Log
}

// Settings are a share group's configs.
type Settings struct {
	Rules
	Isolation replica.Isolation
	// Reset determines where a group starts in a partition that it has never read.
	Reset Reset
}

// Reset is share.auto.offset.reset. The zero value means the end of the log.
type Reset struct {
	Earliest bool
	// Since, if not 0, selects the first record that is no older than this duration (by_duration).
	Since time.Duration
}

// Key identifies a partition by topic ID.
type Key struct {
	Topic     [16]byte
	Partition int32
}

func (k Key) compare(l Key) int {
	return cmp.Or(bytes.Compare(k.Topic[:], l.Topic[:]), cmp.Compare(k.Partition, l.Partition))
}

// Service manages the share sessions on this broker, and the share partitions that it leads.
type Service struct {
	persister   Persister
	deadLetters DeadLetterTopics
	settingsOf  func(group string) *Settings
	host        coord.Host
	// background tracks the service's goroutines. They are short-lived, and nothing waits for them.
	background sync.WaitGroup

	mu     sync.Mutex // acquired before GroupPartition.mu
	groups map[string]*group
	// sessions and partitions are totals over all groups. A partition counts once for each session that includes it.
	sessions, partitions, maxSessions int
	closed                            bool
}

// group is this broker's state for a share group.
type group struct {
	id         string
	settings   atomic.Pointer[Settings]
	sessions   map[string]*session // by member
	members    atomic.Int32        // len(sessions), readable without Service.mu
	partitions map[Key]*GroupPartition
}

// NewService returns the service. The function settings returns a group's current configs. maxSessions is
// group.share.max.share.sessions.
func NewService(states Persister, deadLetters DeadLetterTopics, settings func(group string) *Settings,
	maxSessions int) *Service {
	return NewHosted(coord.Host{}, states, deadLetters, settings, maxSessions)
}

// NewHosted is like NewService, but takes a coord.Host, which supplies the clock, timers and goroutines. host.Go must
// run its function asynchronously.
func NewHosted(host coord.Host, states Persister, deadLetters DeadLetterTopics, settings func(group string) *Settings,
	maxSessions int) *Service {
	return &Service{persister: states, deadLetters: deadLetters, settingsOf: settings, maxSessions: maxSessions,
		host: host.OrDefault(), groups: map[string]*group{}}
}

// now returns the monotonic time.
func (s *Service) now() time.Duration { return time.Duration(s.host.NowMillis()) * time.Millisecond }

// runInBackground runs a function in the background.
func (s *Service) runInBackground(f func()) { s.host.Go(&s.background, f) }

// HasLoaded reports whether a group has its start offset in a partition. The share coordinator learns that offset only
// with the first acknowledgement.
func (s *Service) HasLoaded(group string, key Key) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	g := s.groups[group]
	if g == nil || g.partitions[key] == nil {
		return false
	}
	p := g.partitions[key]
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state != nil && p.failed == nil
}

// Settings returns the configs of a group.
func (s *Service) Settings(id string) *Settings {
	s.mu.Lock()
	g := s.groups[id]
	s.mu.Unlock()
	if g != nil {
		return g.settings.Load()
	}
	return s.settingsOf(id)
}

// SettingsChanged reloads the configs of a group, or of all groups if id is "".
func (s *Service) SettingsChanged(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id != "" {
		if g := s.groups[id]; g != nil {
			s.reloadSettings(g)
		}
		return
	}
	for _, g := range s.groups {
		s.reloadSettings(g)
	}
}

func (s *Service) reloadSettings(g *group) {
	g.settings.Store(s.settingsOf(g.id))
	for _, p := range g.partitions {
		p.serve(false) // another isolation level, or a higher limit on locks, may make records available
	}
}

// Partition returns a group's share partition, and starts loading it if necessary. The group must have a session.
func (s *Service) Partition(groupID string, key Key, log Log) *GroupPartition {
	epoch := log.LeaderEpoch()
	s.mu.Lock()
	g := s.groups[groupID]
	if g == nil || s.closed { // the session has just ended
		s.mu.Unlock()
		return &GroupPartition{svc: s, group: &group{}, failed: kerr.ShareSessionNotFound}
	}
	old := g.partitions[key]
	if old != nil && old.epoch == epoch && old.log == log {
		s.mu.Unlock()
		return old
	}
	p := &GroupPartition{svc: s, group: g, key: key, log: log, epoch: epoch}
	g.partitions[key] = p
	s.mu.Unlock()
	if old != nil {
		old.fail(kerr.NotLeaderForPartition)
	}
	log.Watch(p)
	p.mu.Lock()
	ended := p.failed != nil
	p.mu.Unlock()
	// If p failed before log.Watch was called, the Unwatch call in p.fail had no effect. Repeat it.
	if ended {
		log.Unwatch(p)
	}
	p.load(0)
	return p
}

// Loaded returns a group's share partition if it is in memory.
func (s *Service) Loaded(groupID string, key Key) *GroupPartition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[groupID]; g != nil {
		return g.partitions[key]
	}
	return nil
}

// ErrReinitialized is the error of a GroupPartition after Service.Reload. A fetch should complete without an error, so
// that the member's next fetch loads the new state. An acknowledgement fails, because the member's locks are gone.
var ErrReinitialized = new(*kerr.InvalidRecordState)

// Reload discards a group's share partition, because the share coordinator has initialized its state.
func (s *Service) Reload(groupID string, key Key) {
	if p := s.Loaded(groupID, key); p != nil {
		p.fail(ErrReinitialized)
	}
}

// drop evicts a partition, so that the next fetch loads it again.
func (s *Service) drop(p *GroupPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.group.partitions[p.key] == p {
		delete(p.group.partitions, p.key)
		s.evictGroup(p.group)
	}
}

// evictGroup drops a group that has no state left.
func (s *Service) evictGroup(g *group) {
	if len(g.sessions) == 0 && len(g.partitions) == 0 && s.groups[g.id] == g {
		delete(s.groups, g.id)
	}
}

// evictIfUnused drops a partition whose group has no sessions left, once all changes are persisted.
func (s *Service) evictIfUnused(p *GroupPartition) {
	// The group usually still has sessions. This method is called again when the last one ends.
	if p.group.members.Load() > 0 {
		return
	}
	s.mu.Lock()
	p.mu.Lock()
	ended := len(p.group.sessions) == 0 && p.failed == nil && p.state != nil && !p.saving && !p.saveAgain &&
		p.deadLettering == 0
	p.mu.Unlock()
	if ended {
		delete(p.group.partitions, p.key)
		s.evictGroup(p.group)
	}
	s.mu.Unlock()
	if ended {
		p.fail(kerr.ShareSessionNotFound)
	}
}

// Close releases all acquisition locks and cancels all delayed share fetches. The share coordinator must still be
// running.
func (s *Service) Close() {
	s.mu.Lock()
	s.closed = true
	var all []*GroupPartition
	for _, g := range s.groups {
		for _, p := range g.partitions {
			all = append(all, p)
		}
	}
	s.mu.Unlock()
	for _, p := range all {
		p.fail(kerr.NotLeaderForPartition)
	}
}
