package modern

import (
	"github.com/kbroker/kbroker/internal/base/logger"
	"github.com/kbroker/kbroker/internal/coord"
)

// Cause says why a rebalance has started.
type Cause struct {
	// Reason is one of a fixed set of texts.
	Reason string
	// Member is the member that caused it or one of several, or the member whose heartbeat revealed the change. It may be
	// empty.
	Member string
	// ClientReason is what a member of a classic group gave as its reason (KIP-800). StartRebalance makes it safe
	// to log.
	ClientReason string
}

// The reasons that several types of groups share.
const (
	MemberJoined        = "new member joined"
	MembersLeft         = "members left"
	SessionExpired      = "session timeout expired"
	SubscriptionChanged = "member changed its subscription"
	TopicsChanged       = "subscribed topics changed"
)

// RebalanceResult says how a rebalance has ended.
type RebalanceResult string

const (
	// RebalanceStable means that the new assignment is in effect.
	RebalanceStable RebalanceResult = "stable"
	// RebalanceEmpty means that no member is left.
	RebalanceEmpty RebalanceResult = "empty"
	// RebalanceInterrupted means that another rebalance has started, or that the group has changed its coordinator or its
	// type. It makes a group that never settles visible.
	RebalanceInterrupted RebalanceResult = "interrupted"
)

// Rebalance describes a rebalance, for logs and metrics. It isn't persisted, and no decision depends on it. In a modern
// group, a rebalance starts with a new group epoch, and is complete once every member has reached that epoch.
type Rebalance struct {
	Group, Type string
	Cause

	// These are set when it ends. Generation is the group epoch in a modern group.
	Result         RebalanceResult
	Generation     int32
	Members        int
	DurationMillis int64

	startedAt int64 // on the system clock (Output.Real)
}

// StartRebalance returns a rebalance that starts now.
func StartRebalance(out *coord.Output, host *Host, group, groupType string, cause Cause) *Rebalance {
	cause.ClientReason = logger.Untrusted(cause.ClientReason) // it doesn't count towards the group's memory limit
	if host.RebalanceStarted != nil {
		host.RebalanceStarted(group, cause, out.Wall)
	}
	return &Rebalance{Group: group, Type: groupType, Cause: cause, startedAt: out.Real}
}

// End passes the rebalance to Host.Rebalanced, once the shard's mutex is released.
func (r Rebalance) End(out *coord.Output, host *Host, result RebalanceResult, generation int32, members int) {
	if report := host.Rebalanced; report != nil {
		r.Result, r.Generation, r.Members = result, generation, members
		r.DurationMillis = out.Real - r.startedAt
		out.Reply(func() { report(r) })
	}
}

// Rebalancing returns the Appended callback of a write that bumps the group epoch.
func (r *BaseGroup[M]) Rebalancing(cause Cause) func(*coord.Output) {
	return func(out *coord.Output) {
		r.InterruptRebalance(out)
		r.rebalance = StartRebalance(out, &r.Host, r.ID, r.hooks.Type, cause)
		r.rebalanceEpoch = r.hooks.Epoch()
		r.ReportSubscription(SubscriptionSeen)
		r.endRebalanceIfComplete(out)
	}
}

// InterruptRebalance implements Group.
func (r *BaseGroup[M]) InterruptRebalance(out *coord.Output) {
	if r.rebalance != nil {
		r.endRebalance(out, RebalanceInterrupted)
	}
}

func (r *BaseGroup[M]) endRebalanceIfComplete(out *coord.Output) {
	switch {
	case r.rebalance == nil:
	case len(r.Members) == 0:
		r.endRebalance(out, RebalanceEmpty)
	case r.hooks.IsReconciled():
		r.endRebalance(out, RebalanceStable)
		r.ReportSubscription(SubscriptionSettled)
	}
}

func (r *BaseGroup[M]) endRebalance(out *coord.Output, result RebalanceResult) {
	r.rebalance.End(out, &r.Host, result, r.rebalanceEpoch, len(r.Members))
	r.rebalance = nil
}
