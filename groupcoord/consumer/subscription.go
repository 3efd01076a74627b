package consumer

import (
	"maps"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/groupcoord/modern"
)

// subscription is a set of subscribed topics. Members with equal subscriptions point to the same value.
type subscription struct {
	topics []string // sorted, without duplicates
	// pattern is the subscribed regular expression, or "".
	pattern string
	// members is the number of members with this subscription. The group drops the subscription when the count reaches
	// zero.
	members int
}

func (s *subscription) key() string { return strings.Join(s.topics, "\x00") + "\x00\x00" + s.pattern }

// size estimates the memory used by the subscription.
func (s *subscription) size() int { return 16*len(s.topics) + 2*len(s.key()) }

// subscriptions holds the subscriptions of all members of a group.
type subscriptions struct {
	byKey map[string]*subscription
	// patterns counts, for each regular expression, the subscriptions that use it.
	patterns map[string]int
	// matches are the topics that the regular expressions match, as recorded in the log.
	matches map[string]*Matches
	// topics counts, for each topic, the subscriptions that name it and the regular expressions that match it.
	topics map[string]int
	// bytes is the size of all subscriptions.
	bytes int
}

func newSubscriptions() subscriptions {
	return subscriptions{byKey: map[string]*subscription{}, patterns: map[string]int{}, matches: map[string]*Matches{},
		topics: map[string]int{}}
}

// find returns the existing subscription with these topics and this pattern, or a new one if there is none.
func (s *subscriptions) find(topics []string, pattern string) *subscription {
	n := &subscription{topics: slices.Clone(topics), pattern: pattern}
	slices.Sort(n.topics)
	n.topics = slices.Compact(n.topics)
	if known := s.byKey[n.key()]; known != nil {
		return known
	}
	return n
}

// add records that one more member uses the subscription.
func (s *subscriptions) add(sub *subscription) {
	sub.members++
	if sub.members > 1 {
		return
	}
	s.byKey[sub.key()] = sub
	s.bytes += sub.size()
	modern.AddCounts(s.topics, 1, sub.topics...)
	if sub.pattern != "" {
		s.patterns[sub.pattern]++
	}
}

// remove undoes add.
func (s *subscriptions) remove(sub *subscription) {
	sub.members--
	if sub.members > 0 {
		return
	}
	delete(s.byKey, sub.key())
	s.bytes -= sub.size()
	modern.AddCounts(s.topics, -1, sub.topics...)
	if sub.pattern != "" {
		modern.AddCounts(s.patterns, -1, sub.pattern)
	}
}

// setMatches replaces the topics that a regular expression matches. If m is nil, it removes the expression's entry.
func (s *subscriptions) setMatches(pattern string, m *Matches) {
	if old := s.matches[pattern]; old != nil {
		modern.AddCounts(s.topics, -1, old.Topics...)
		delete(s.matches, pattern)
	}
	if m != nil {
		s.matches[pattern] = m
		modern.AddCounts(s.topics, 1, m.Topics...)
	}
}

// includes reports whether a subscription includes a topic, by name or by regular expression.
func (s *subscriptions) includes(sub *subscription, topic string) bool {
	if _, ok := slices.BinarySearch(sub.topics, topic); ok {
		return true
	}
	m := s.matches[sub.pattern]
	if m == nil {
		return false
	}
	_, ok := slices.BinarySearch(m.Topics, topic)
	return ok
}

// combined implements modern.Hooks.Subscription.
func (s *subscriptions) combined() modern.Subscription {
	var denied []string
	for _, m := range s.matches {
		denied = append(denied, m.denied...)
	}
	slices.Sort(denied)
	return modern.Subscription{Topics: slices.Sorted(maps.Keys(s.topics)), Patterns: slices.Sorted(maps.Keys(s.patterns)),
		Denied: slices.Compact(denied)}
}

// subscriptionChange describes how a request changes a group's subscriptions.
type subscriptionChange struct {
	// leaving counts the members that drop each subscription.
	leaving map[*subscription]int
	// joining is a subscription that gains a member, or nil.
	joining *subscription
	// matched holds the regular expressions that were resolved again.
	matched map[string]*Matches
}

// removes reports whether no member has the subscription after the change.
func (c subscriptionChange) removes(sub *subscription) bool {
	return c.leaving[sub] == sub.members && sub != c.joining
}

// unused lists the regular expressions that are no longer used after a change, sorted.
func (s *subscriptions) unused(c subscriptionChange) []string {
	ending := map[string]int{}
	for sub := range c.leaving {
		if sub.pattern != "" && c.removes(sub) && (c.joining == nil || c.joining.pattern != sub.pattern) {
			ending[sub.pattern]++
		}
	}
	var unused []string
	for _, p := range slices.Sorted(maps.Keys(ending)) {
		if ending[p] == s.patterns[p] {
			unused = append(unused, p)
		}
	}
	return unused
}

// topicsAfter returns the group's subscribed topics after a change, sorted. If the change doesn't affect them, it
// returns nil and false.
func (s *subscriptions) topicsAfter(c subscriptionChange) (topics []string, changed bool) {
	counts := map[string]int{}
	for sub := range c.leaving {
		if c.removes(sub) {
			modern.AddCounts(counts, -1, sub.topics...)
		}
	}
	if c.joining != nil && c.joining.members == 0 {
		modern.AddCounts(counts, 1, c.joining.topics...)
	}
	for _, p := range s.unused(c) {
		if m := s.matches[p]; m != nil {
			modern.AddCounts(counts, -1, m.Topics...)
		}
	}
	for p, m := range c.matched {
		if old := s.matches[p]; old != nil {
			modern.AddCounts(counts, -1, old.Topics...)
		}
		modern.AddCounts(counts, 1, m.Topics...)
	}
	for t, n := range counts {
		changed = changed || (s.topics[t] > 0) != (s.topics[t]+n > 0)
	}
	if !changed {
		return nil, false
	}
	after := maps.Clone(s.topics)
	for t, n := range counts {
		modern.AddCounts(after, n, t)
	}
	return slices.Sorted(maps.Keys(after)), true
}
