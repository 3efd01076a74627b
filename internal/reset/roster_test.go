package reset

import (
	"strconv"
	"testing"

	"github.com/kbroker/kbroker/internal/base/groups"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestRoster_hands_over_the_members_that_may_still_be_fetching(t *testing.T) {
	key := memberKey{group: "billing", id: "m"}
	isNew := func(*connection) bool { return false }
	kill := func(r *roster, c *connection) { r.sever(isNew); r.closed(c, key) }
	reconnect := func(r *roster) *connection {
		c := new(connection)
		r.active(c, key, "app", groups.Classic)
		return c
	}
	// fault hits a client ID. The member then sends some heartbeats, and closes its connection.
	fault := func(clientID string, longLived bool, heartbeats int) func(*roster, *connection) {
		return func(r *roster, c *connection) {
			r.interrupt(clientID, func(*connection) bool { return longLived })
			for range heartbeats {
				r.active(c, key, "app", groups.Classic)
			}
			r.closed(c, key)
		}
	}
	for name, c := range map[string]struct {
		then func(*roster, *connection)
		want string
	}{
		"nothing happens":              {func(*roster, *connection) {}, "connected"},
		"it closes its connection":     {func(r *roster, c *connection) { r.closed(c, key) }, "gone"},
		"it closes one of two":         {func(r *roster, c *connection) { reconnect(r); r.closed(c, key) }, "connected"},
		"it leaves":                    {func(r *roster, _ *connection) { r.leaves(key, "app") }, "gone"},
		"a heartbeat follows":          {func(r *roster, _ *connection) { r.leaves(key, "app"); reconnect(r) }, "gone"},
		"it leaves and joins":          {func(r *roster, _ *connection) { r.leaves(key, "app"); r.joins(key) }, "connected"},
		"an admin client removes it":   {func(r *roster, _ *connection) { r.leaves(key, "admin") }, "connected"},
		"it joins under another ID":    {func(r *roster, c *connection) { reconnect(r); r.replaced(c, key) }, "gone"},
		"a kill hits a recent member":  {kill, "gone"},
		"a kill hits a long-lived one": {func(r *roster, c *connection) { r.beginEra(); kill(r, c) }, "severed"},
		"a kill hits an old connection": {func(r *roster, c *connection) {
			r.sever(func(*connection) bool { return true })
			r.closed(c, key)
		}, "severed"},
		"two kills hit it": {func(r *roster, c *connection) { r.beginEra(); kill(r, c); kill(r, reconnect(r)) }, "severed"},
		"it reconnects after a kill, and closes": {func(r *roster, c *connection) {
			r.beginEra()
			kill(r, c)
			r.closed(reconnect(r), key)
		}, "gone"},
		"it closes its connection to a former coordinator": {func(r *roster, c *connection) {
			r.redirected(key, true)
			r.closed(c, key)
		}, "severed"},
		"it finds its coordinator, and closes": {func(r *roster, c *connection) {
			r.redirected(key, true)
			r.active(c, key, "app", groups.Classic)
			r.closed(c, key)
		}, "gone"},
		"it comes back from a kill under a new ID": {func(r *roster, c *connection) {
			r.beginEra()
			kill(r, c)
			r.active(new(connection), memberKey{group: "billing", id: "next"}, "app", groups.Classic)
		}, "gone"},
		"a slow reset keeps it, and it closes": {func(r *roster, c *connection) {
			r.beginEra()
			r.sever(isNew)
			r.handOver(map[memberKey]bool{key: true})
			r.closed(c, key)
		}, "gone"},
		"a fault hits it":              {fault("app", true, 1), "severed"},
		"it closes long after a fault": {fault("app", true, 2), "gone"},
		"a fault hits a recent member": {fault("app", false, 0), "gone"},
		"a fault hits another client":  {fault("other", true, 0), "gone"},

		"a reset keeps it":   {func(r *roster, _ *connection) { r.handOver(map[memberKey]bool{key: true}) }, "connected"},
		"a reset removes it": {func(r *roster, _ *connection) { r.handOver(nil) }, "gone"},
	} {
		var r roster
		c.then(&r, reconnect(&r))
		got := "gone"
		if m := r.handOver(nil)[key]; m != nil && m.mayReconnect() {
			got = "severed"
		} else if m != nil {
			got = "connected"
		}
		expect.Equal(t, "the member if "+name, got, c.want)
	}
}

func TestRoster_ignores_members_beyond_its_limit(t *testing.T) {
	var r roster
	for i := range maxRosterMembers + 1 {
		r.active(nil, memberKey{group: "billing", id: strconv.Itoa(i)}, "app", groups.Classic)
	}
	expect.Equal(t, "the number of members", len(r.members), maxRosterMembers)
}
