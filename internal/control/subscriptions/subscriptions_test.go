package subscriptions

import (
	"strconv"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/groupcoord/modern"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func topics(names ...string) modern.Subscription { return modern.Subscription{Topics: names} }

func TestMemory_keeps_the_topics_since_the_group_was_last_stable(t *testing.T) {
	var m Memory
	for _, step := range []struct {
		what  string
		event modern.SubscriptionEvent
		has   modern.Subscription
		want  Last
	}{
		{"a member joins", modern.SubscriptionSeen, topics("b"), Last{Subscription: topics("b")}},
		{"another joins", modern.SubscriptionSettled, topics("a", "b"), Last{Subscription: topics("a", "b")}},
		{"one expires", modern.SubscriptionSeen, topics("a"), Last{Subscription: topics("a", "b")}},
		{"both have expired", modern.SubscriptionSeen, topics(), Last{Subscription: topics("a", "b")}},
		{"a third joins", modern.SubscriptionSeen, topics("c"), Last{Subscription: topics("a", "b", "c")}},
		{"it is stable", modern.SubscriptionSettled, topics("c"), Last{Subscription: topics("c")}},
		{"it is deleted", modern.GroupDeleted, topics(), Last{Subscription: topics("c"), Deleted: true}},
		{"a new group has its ID", modern.SubscriptionSeen, topics("d"), Last{Subscription: topics("d")}},
		{"it subscribes to nothing", modern.SubscriptionSettled, topics(), Last{}},
	} {
		m.Note("billing", step.event, step.has)
		expect.Equal(t, "the subscription after "+step.what, m.Of("billing"), step.want)
	}
	expect.Equal(t, "the bytes without groups", m.bytes, 0)
}

func TestMemory_evicts_the_group_that_was_reported_longest_ago(t *testing.T) {
	var m Memory
	for i := range maxGroups {
		m.Note(strconv.Itoa(i), modern.SubscriptionSettled, topics("t"))
	}
	m.Note("0", modern.SubscriptionSeen, topics())
	m.Note("new", modern.SubscriptionSettled, topics("t"))
	expect.Equal(t, "the number of groups", len(m.Groups()), maxGroups)
	for group, want := range map[string]int{"0": 1, "1": 0, "2": 1, "new": 1} {
		expect.Equal(t, "the topics of group "+group, len(m.Of(group).Topics), want)
	}

	large := topics(strings.Repeat("t", maxBytes/2))
	m.Note("first", modern.SubscriptionSettled, large)
	m.Note("second", modern.SubscriptionSettled, large)
	expect.Equal(t, "the groups after two large subscriptions", m.Groups(), []string{"second"})
}
