package kbroker

import (
	"maps"
	"net/url"
	"testing"
)

// Condition is something that Wait waits for. Each method returns a new Condition, so that calls can be chained:
// Group("billing").Stable().Members(2).
type Condition struct{ fields object }

// Group starts a condition about a group.
func Group(group string) Condition { return Condition{}.With("group", group) }

// Topic returns a condition that is met once the topic exists.
func Topic(topic string) Condition { return Condition{}.With("topic", topic) }

// With sets any field of the control API's POST /wait.
func (c Condition) With(name string, value any) Condition {
	fields := object{}
	maps.Copy(fields, c.fields)
	fields[name] = value
	return Condition{fields}
}

// Records expects at least this many committed records.
func (c Condition) Records(n int) Condition { return c.With("records", n) }

// State expects a group state, as Kafka names it.
func (c Condition) State(state string) Condition { return c.With("state", state) }

// Stable expects that the group isn't rebalancing, and has members.
func (c Condition) Stable() Condition { return c.State("Stable") }

// Members expects exactly this many members.
func (c Condition) Members(n int) Condition { return c.With("members", n) }

// Assigned expects exactly this many assigned partitions.
func (c Condition) Assigned(partitions int) Condition { return c.With("assigned", partitions) }

// CaughtUp expects that the group's lag is 0.
func (c Condition) CaughtUp() Condition { return c.With("lag", 0) }

// Wait waits until all conditions hold at the same time.
func (k *Kafka) Wait(t testing.TB, all ...Condition) {
	t.Helper()
	list := make([]object, len(all))
	for i, c := range all {
		list[i] = c.fields
	}
	k.Call(t, "POST", "/wait", k.timed(object{"all": list}), nil)
}

// CaughtUp waits until a group's lag is 0.
func (k *Kafka) CaughtUp(t testing.TB, group string) {
	t.Helper()
	k.Wait(t, Group(group).CaughtUp())
}

// GroupInfo describes a group.
type GroupInfo struct {
	ID, State string
	Members   []Member
	Lag       int64 // -1: unknown
}

// Member is a member of a group.
type Member struct {
	ID, ClientID string
	Partitions   map[string][]int32 // by topic
}

// GroupInfo returns the current state of a group.
func (k *Kafka) GroupInfo(t testing.TB, group string) (info GroupInfo) {
	t.Helper()
	k.Call(t, "GET", "/groups/"+url.PathEscape(group), nil, &info)
	return info
}

// Evict removes a member from a group, as if its session had timed out. member is a member ID or a client ID, or "" for
// all members.
func (k *Kafka) Evict(t testing.TB, group, member string) {
	t.Helper()
	k.Call(t, "POST", "/groups/"+url.PathEscape(group)+"/evict", object{"member": member}, nil)
}
