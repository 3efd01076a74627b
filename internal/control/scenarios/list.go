package scenarios

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kbroker/kbroker/internal/control/traffic"
)

// maxHistory is how many scenarios a List remembers.
const maxHistory = 20

// UnknownOffset stands for a consumer's position that no request has shown.
const UnknownOffset = -1

// Cluster is what scenarios read and change. Only AppendMarker waits for another broker. A change has no effect
// while its coordinator or leader is moving; the scenario's State then shows what didn't happen.
type Cluster interface {
	// Consumers describes one group or, if id is empty, all groups that have members.
	Consumers(id string) []traffic.Group
	// CommitMissing commits offsets for the partitions that have none. UnknownOffset is used only in an empty partition,
	// where it means the end.
	CommitMissing(group string, offsets traffic.Offsets)
	// Commit replaces offsets, even if the group has members.
	Commit(group string, offsets traffic.Offsets)
	Evict(group, memberID string)
	// Rebalance makes a group of either type compute a new assignment.
	Rebalance(group string)
	// Revoke takes partitions from a member of a consumer group (KIP-848), until the next Rebalance.
	Revoke(group, memberID string, partitions []traffic.Partition)
	// LogEndOffset returns the offset of a partition's next record, or -1 if it is unknown.
	LogEndOffset(p traffic.Partition) int64
	// AppendMarker appends the marker of an empty transaction, and returns its offset.
	AppendMarker(p traffic.Partition) (offset int64, ok bool)
	// Warn adds a warning.
	Warn(d Duplicate)
}

// List runs the scenarios of a cluster. It is safe for concurrent use.
type List struct {
	cluster Cluster
	// onSettled is called when a scenario is no longer in progress. It must not block.
	onSettled func()
	// active is nil unless a scenario has started and not ended.
	active atomic.Pointer[run]

	// stepMu makes a step atomic, from reading the groups to changing them. It is never taken while a response is being
	// completed, because a change may complete responses.
	stepMu sync.Mutex
	// mu guards the fields below, and each run's script and stage. It isn't held during calls of the Cluster.
	mu        sync.Mutex
	history   []*run
	settledAt time.Time
	test      testActivity
}

// run is the shell around one script.
type run struct {
	stage  stage
	script script
	gates  [numGates]struct {
		ctx  context.Context
		open context.CancelFunc
	}
	timer *time.Timer // fires at stage.wakeAt
}

// New returns a List without scenarios.
func New(cluster Cluster, onSettled func()) *List {
	return &List{cluster: cluster, onSettled: onSettled}
}

// Start starts a scenario, and ends the previous one.
func (l *List) Start(s Scenario) (State, error) {
	s, err := s.check()
	if err != nil {
		return State{}, err
	}
	r := &run{stage: stage{State: State{Scenario: s}}}
	r.script = newScript(&r.stage)
	for i := range r.gates {
		r.gates[i].ctx, r.gates[i].open = context.WithCancel(context.Background())
	}
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.endActive()
	r.stage.groups = l.groupsOf(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = append(l.history[max(0, len(l.history)+1-maxHistory):], r)
	l.active.Store(r)
	return r.state(), nil
}

// End ends the active scenario, and returns its State, which remains in the List. It returns nil if there is none.
func (l *List) End() *State {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	return l.endActive()
}

// endActive implements End. The caller holds l.stepMu.
func (l *List) endActive() *State {
	r := l.active.Load()
	if r == nil {
		return nil
	}
	var last State
	l.apply(r, l.decide(r, func() {
		r.script.end()
		for _, d := range r.stage.duplicates {
			r.stage.change(func(c Cluster) { c.Warn(d) })
		}
		r.stage.settle(r.stage.Summary)
		r.stage.Ended = true
		r.stage.groups = nil
		last = r.state()
	}))
	l.active.Store(nil)
	for _, g := range r.gates {
		g.open()
	}
	return &last
}

// Clear ends the active scenario, and empties the List.
func (l *List) Clear() {
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	l.endActive()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.history = nil
}

// All lists the scenarios, oldest first.
func (l *List) All() []State {
	l.step(l.active.Load(), func() {})
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make([]State, len(l.history))
	for i, r := range l.history {
		all[i] = r.state()
	}
	return all
}

func (r *run) state() State {
	s := r.stage.State
	s.Evidence = append([]Evidence{}, s.Evidence...)
	return s
}

// InProgress describes the scenario that is in progress, or returns "". settledAt is when the last one ceased to be.
func (l *List) InProgress() (description string, settledAt time.Time) {
	r := l.active.Load()
	l.step(r, func() {})
	l.mu.Lock()
	defer l.mu.Unlock()
	if r != nil && r.stage.InProgress && !r.stage.deferring() {
		description = "scenario " + r.stage.Name + " is in progress: " + r.stage.Summary
	}
	return description, l.settledAt
}

// Enter tells the scenarios that the test is in a call of the control API, until leave is called.
func (l *List) Enter(call Call) (leave func()) {
	l.mu.Lock()
	l.test.calls[call]++
	l.mu.Unlock()
	return func() {
		l.mu.Lock()
		l.test.calls[call]--
		l.test.returnedAt = time.Now()
		l.mu.Unlock()
		l.step(l.active.Load(), func() {})
	}
}

// Withheld lists the partitions that have no owner in a group because of a scenario.
func (l *List) Withheld(group string) []traffic.Partition {
	r := l.active.Load()
	if r == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(r.script.withheld(group))
}

// Gaps tells the records call how to write to a partition.
type Gaps struct {
	// Transactions is set if each record needs its own transaction. If Aborted is set too, an aborted copy precedes it.
	Transactions, Aborted bool
}

// BeforeWrite must be called before the records call writes to partitions, which it lists in the order of their first
// records. It returns one element per partition.
func (l *List) BeforeWrite(partitions []traffic.Partition) []Gaps {
	gaps := make([]Gaps, len(partitions))
	r := l.active.Load()
	l.step(r, func() {
		for i, change := range r.script.write(write{partitions: partitions, byTest: true}) {
			if change == withMarker {
				gaps[i] = Gaps{Transactions: true, Aborted: r.stage.Aborted}
			}
		}
	})
	return gaps
}

// NoteMarker records a transaction marker that was written for the scenario offset-gaps.
func (l *List) NoteMarker(p traffic.Partition, offset int64) {
	l.noteGap("transaction marker", p, offset, offset+1)
}

// NoteAborted records an aborted record that was written for the scenario offset-gaps, and its marker.
func (l *List) NoteAborted(p traffic.Partition, offset, markerOffset int64) {
	l.noteGap("aborted transaction", p, offset, markerOffset+1)
}

func (l *List) noteGap(what string, p traffic.Partition, first, next int64) {
	r := l.active.Load()
	if r == nil {
		return
	}
	if script, ok := r.script.(*offsetGaps); ok {
		l.decide(r, func() { script.skipped(what, p, first, next) })
	}
}

// groupsOf describes the groups that a script needs. The caller holds l.stepMu.
func (l *List) groupsOf(r *run) []traffic.Group {
	if r.stage.Name == RejectedBatch {
		return l.cluster.Consumers("")
	}
	groups, focus := l.cluster.Consumers(r.stage.Group), r.stage.focus
	if focus != "" && !slices.ContainsFunc(groups, func(g traffic.Group) bool { return g.ID == focus }) {
		groups = append(groups, l.cluster.Consumers(focus)...)
	}
	return groups
}

// step reads the groups, passes an event to the script, and applies its changes. It does nothing if r is nil or has
// ended.
func (l *List) step(r *run, event func()) {
	if r == nil {
		return
	}
	l.stepMu.Lock()
	defer l.stepMu.Unlock()
	if l.active.Load() != r {
		return
	}
	groups := l.groupsOf(r)
	l.apply(r, l.decide(r, func() {
		r.stage.groups = groups
		r.script.advance()
		event()
		r.script.advance()
	}))
}

// decisions is what a script has decided in response to an event.
type decisions struct {
	changes []func(Cluster)
	opened  []gate
}

// decide passes an event to the script, unless the scenario has ended. It doesn't call the Cluster.
func (l *List) decide(r *run, event func()) decisions {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &r.stage
	if s.Ended {
		return decisions{}
	}
	s.now, s.test = time.Now(), l.test
	wasInProgress, wakeAt := s.InProgress, s.wakeAt
	event()
	if wasInProgress && !s.InProgress {
		l.settledAt = s.now
		l.onSettled()
	}
	if !s.wakeAt.Equal(wakeAt) {
		if r.timer != nil {
			r.timer.Stop()
		}
		if !s.wakeAt.IsZero() {
			r.timer = time.AfterFunc(s.wakeAt.Sub(s.now), func() { l.step(r, func() {}) })
		}
	}
	d := decisions{changes: s.changes, opened: s.opened}
	s.changes = nil
	s.opened = nil
	return d
}

func (l *List) apply(r *run, d decisions) {
	for _, g := range d.opened {
		r.gates[g].open()
	}
	for _, change := range d.changes {
		change(l.cluster)
	}
}
