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

// States is the share coordinator, which looks for a while if it is moving. done is called exactly once, from any
// goroutine, possibly before the method returns.
type States interface {
	Read(r *kmsg.ReadShareGroupStateRequest, done func(*kmsg.ReadShareGroupStateResponse))
	Write(r *kmsg.WriteShareGroupStateRequest, done func(*kmsg.WriteShareGroupStateResponse))
}

// DeadLetterTopics writes records to the dead-letter topics of share groups. done is called exactly once, from any
// goroutine, when that has succeeded or failed.
type DeadLetterTopics interface {
	Bury(d DeadLetters, done func())
}

// DeadLetters are records of a partition for a group's dead-letter topic.
type DeadLetters struct {
	DeadRecords
	Group string
	Key
	Log Log
}

// Settings are a group's settings.
type Settings struct {
	Rules
	Isolation replica.Isolation
	// Reset is where a group starts that has never read a partition.
	Reset Reset
}

// Reset is share.auto.offset.reset. The zero value means the end of the log.
type Reset struct {
	Earliest bool
	// Since, unless 0, means the first record that isn't older.
	Since time.Duration
}

// Key names a partition.
type Key struct {
	Topic     [16]byte
	Partition int32
}

func (k Key) compare(l Key) int {
	return cmp.Or(bytes.Compare(k.Topic[:], l.Topic[:]), cmp.Compare(k.Partition, l.Partition))
}

// Service has the sessions of share groups and the partitions that they read, as far as this broker leads them.
type Service struct {
	states      States
	deadLetters DeadLetterTopics
	settingsOf  func(group string) *Settings
	host        coord.Host
	// background has the service's goroutines. They are short, and nothing waits for them.
	background sync.WaitGroup

	mu     sync.Mutex // locked before that of a GroupPartition
	groups map[string]*group
	// sessions and partitions count those of all groups. A partition counts once for each session.
	sessions, partitions, maxSessions int
	closed                            bool
}

// group has what this broker has of a share group.
type group struct {
	id         string
	settings   atomic.Pointer[Settings]
	sessions   map[string]*session // by member
	members    atomic.Int32        // len(sessions), to read without the service's mu
	partitions map[Key]*GroupPartition
}

// NewService returns the service. settings returns a group's current settings. maxSessions is
// group.share.max.share.sessions.
func NewService(states States, deadLetters DeadLetterTopics, settings func(group string) *Settings,
	maxSessions int) *Service {
	return NewHosted(coord.Host{}, states, deadLetters, settings, maxSessions)
}

// NewHosted returns a service whose time, timers and goroutines come from a host. Go must not run the function before
// it returns.
func NewHosted(host coord.Host, states States, deadLetters DeadLetterTopics, settings func(group string) *Settings,
	maxSessions int) *Service {
	return &Service{states: states, deadLetters: deadLetters, settingsOf: settings, maxSessions: maxSessions,
		host: host.OrProcess(), groups: map[string]*group{}}
}

// now is the time on a clock that doesn't go back.
func (s *Service) now() time.Duration { return time.Duration(s.host.NowMillis()) * time.Millisecond }

// start runs a function in the background.
func (s *Service) start(f func()) { s.host.Go(&s.background, f) }

// Settings returns the settings of a group.
func (s *Service) Settings(id string) *Settings {
	s.mu.Lock()
	g := s.groups[id]
	s.mu.Unlock()
	if g != nil {
		return g.settings.Load()
	}
	return s.settingsOf(id)
}

// SettingsChanged reads the settings of a group again, or of all if ID is "".
func (s *Service) SettingsChanged(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id != "" {
		if g := s.groups[id]; g != nil {
			g.settings.Store(s.settingsOf(id))
		}
		return
	}
	for _, g := range s.groups {
		g.settings.Store(s.settingsOf(g.id))
	}
}

// Partition returns a partition as a group with a session has it, and begins to load it if need be.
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
	over := p.failed != nil
	p.mu.Unlock()
	if over { // the watch came too late to be ended with it
		log.Unwatch(p)
	}
	p.load(0)
	return p
}

// Loaded returns a partition if the group has it.
func (s *Service) Loaded(groupID string, key Key) *GroupPartition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if g := s.groups[groupID]; g != nil {
		return g.partitions[key]
	}
	return nil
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

// retire drops a partition whose group has no session any more, once everything is stored: until a member reads again,
// an administrator may change the group's offsets.
func (s *Service) retire(p *GroupPartition) {
	if p.group.members.Load() > 0 { // almost always; when the last session ends, it calls retire again
		return
	}
	s.mu.Lock()
	p.mu.Lock()
	over := len(p.group.sessions) == 0 && p.failed == nil && p.state != nil && !p.saving && !p.saveAgain && p.burying == 0
	p.mu.Unlock()
	if over {
		delete(p.group.partitions, p.key)
		s.evictGroup(p.group)
	}
	s.mu.Unlock()
	if over {
		p.fail(kerr.ShareSessionNotFound)
	}
}

// Close ends all locks and waits. The share coordinator must still respond.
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
