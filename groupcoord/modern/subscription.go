package modern

// Subscription is what the members of a group subscribe to. Its lists are sorted, and must not be changed.
type Subscription struct {
	// Topics need not exist.
	Topics []string
	// Patterns are the regular expressions that the broker resolves. Their latest matches are part of Topics.
	Patterns []string
	// Denied lists the topics that a pattern matches, but that the members aren't authorized to describe.
	Denied []string
}

// SubscriptionEvent is the occasion on which a group reports its Subscription.
type SubscriptionEvent int8

const (
	// SubscriptionSeen means that the group may still be missing members, for example because a rebalance has started.
	SubscriptionSeen SubscriptionEvent = iota
	// SubscriptionSettled means that the group has become Stable.
	SubscriptionSettled
	// GroupDeleted means that a request has deleted the group. The Subscription is empty.
	GroupDeleted
)

// Subscription implements Group.
func (r *BaseGroup[M]) Subscription() Subscription {
	if r.hooks.Subscription == nil || len(r.Members) == 0 {
		return Subscription{}
	}
	return r.hooks.Subscription()
}

// ReportSubscription calls Host.Subscribed, except for a share group.
func (r *BaseGroup[M]) ReportSubscription(event SubscriptionEvent) {
	if r.Host.Subscribed != nil && r.hooks.Subscription != nil {
		r.Host.Subscribed(r.ID, event, r.Subscription())
	}
}
