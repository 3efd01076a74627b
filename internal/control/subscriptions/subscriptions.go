// Package subscriptions remembers what groups last subscribed to, so that their topics are known while their members
// are away. A coordinator forgets a subscription together with its member.
package subscriptions

import (
	"container/list"
	"slices"
	"sync"

	"github.com/kbroker/kbroker/groupcoord/modern"
)

const (
	// maxGroups is the maximum number of groups that are remembered.
	maxGroups = 10_000
	// maxBytes limits the total length of the remembered names and patterns.
	maxBytes = 32 << 20
)

// Memory holds the last subscription of each group. At a limit, it evicts the group that was reported longest ago. It
// is safe for concurrent use, and the zero value is empty.
type Memory struct {
	mu      sync.Mutex
	byGroup map[string]*list.Element
	order   list.List // of *entry, the latest report last
	bytes   int
}

type entry struct {
	group string
	Last
}

// Last is a group's subscription when it was last Stable, together with what its members have subscribed to since.
type Last struct {
	modern.Subscription
	// Deleted is set if a request has deleted the group since. Its former members may still be running.
	Deleted bool
}

func (e *entry) size() int {
	size := len(e.group)
	for _, name := range slices.Concat(e.Topics, e.Patterns, e.Denied) {
		size += len(name)
	}
	return size
}

// Note records what a coordinator reports about a group.
func (m *Memory) Note(group string, event modern.SubscriptionEvent, s modern.Subscription) {
	m.mu.Lock()
	defer m.mu.Unlock()
	last := m.lookup(group)
	switch {
	case event == modern.GroupDeleted:
		last.Deleted = true
	case event == modern.SubscriptionSettled || last.Deleted:
		last = Last{Subscription: s}
	default:
		// Members leave one by one, so a rebalancing group may have lost the only member that reads a topic.
		last.Topics = union(last.Topics, s.Topics)
		last.Patterns = union(last.Patterns, s.Patterns)
		last.Denied = union(last.Denied, s.Denied)
	}

	m.remove(group)
	if len(last.Topics)+len(last.Patterns) > 0 {
		m.add(&entry{group: group, Last: last})
	}
}

func union(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

func (m *Memory) add(e *entry) {
	if m.byGroup == nil {
		m.byGroup = map[string]*list.Element{}
	}
	m.byGroup[e.group] = m.order.PushBack(e)
	m.bytes += e.size()
	for len(m.byGroup) > maxGroups || m.bytes > maxBytes {
		m.remove(m.order.Front().Value.(*entry).group)
	}
}

func (m *Memory) remove(group string) {
	if element := m.byGroup[group]; element != nil {
		m.bytes -= m.order.Remove(element).(*entry).size()
		delete(m.byGroup, group)
	}
}

func (m *Memory) lookup(group string) Last {
	if element := m.byGroup[group]; element != nil {
		return element.Value.(*entry).Last
	}
	return Last{}
}

// Of returns a group's last subscription, which is empty if none is remembered.
func (m *Memory) Of(group string) Last {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lookup(group)
}

// Groups lists the remembered groups.
func (m *Memory) Groups() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	groups := make([]string, 0, len(m.byGroup))
	for group := range m.byGroup {
		groups = append(groups, group)
	}
	return groups
}

// Forget removes a group.
func (m *Memory) Forget(group string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(group)
}
