package cases

import (
	"encoding/base64"
	"time"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// oddRequests are requests that are well-formed, and that only a client with a fault sends.
func oddRequests(l *diff.List) {
	for name, keys := range map[string][2]string{
		"good_then_unknown": {"producer_byte_rate", "no_such_rate"},
		"unknown_then_good": {"no_such_rate", "producer_byte_rate"},
		"both_good":         {"producer_byte_rate", "consumer_byte_rate"},
	} {
		l.Add("QUOTA/entity_twice/"+name, "QUOTA-11", func(t *diff.T) {
			c, user := t.Dial(), t.Name("u")
			req := quota(keys[0], 1e9, false, "user", user)
			req.Entries = append(req.Entries, quota(keys[1], 2e9, false, "user", user).Entries...)
			diff.Do(c, "alter", 1, req)
			t.Settle(time.Second)
			diff.Do(c, "describe", 1, describeQuotas(true, "user", user))
		})
	}
	l.Each("CGRP/protocol_without_a_name", "CGRP-13", diff.Versions(6, 7, 9), func(t *diff.T, v int16) {
		c := t.Dial()
		req := kit.Join(t.Name("g"), kit.NewMemberID(t, c, t.Name("g")), "", "metadata")
		diff.Do(c, "join", v, req)
		diff.Do(c, "again", v, req)
	})
	l.Add("SHARE/coordinator_of_odd_keys", "SHARE-01", func(t *diff.T) {
		c, id := t.Dial(), t.RawUUID("topic")
		key := t.Name("g") + ":" + base64.RawURLEncoding.EncodeToString(id[:]) + ":"
		t.Quiet(func() {
			t.Until("there is a coordinator", 10*time.Second, func() bool {
				return diff.Do(c, "find", 6, kit.FindCoordinator(2, key+"0")).Coordinators[0].ErrorCode == 0
			})
		})
		for _, partition := range []string{"-1", "+1", "2147483648", "", "x"} {
			diff.Do(c, "partition "+partition, 6, kit.FindCoordinator(2, key+partition))
		}
	})
	l.Add("OFFS/fetch_by_the_zero_id", "OFFS-07", func(t *diff.T) {
		c := t.Dial()
		topic := kit.SettledTopic(t, c, "t", 2)
		diff.Do(c, "commit", 9, kit.Commit(t.Name("g"), topic, 0, 5))
		diff.Do(c, "fetch", 10, kit.Committed(t.Name("g"), kit.Topic{}, 0, 1))
	})
}
