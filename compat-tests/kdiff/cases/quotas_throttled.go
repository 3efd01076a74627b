package cases

import (
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/compat-tests/kdiff/diff"
	"github.com/kbroker/kbroker/compat-tests/kdiff/kit"
)

// limited gives a client id of the case a quota until the case ends, and returns connections with that id.
func limited(t *diff.T, key string, perSecond float64) (dial func() *diff.Conn) {
	id := t.Name("c")
	set := func(remove bool) { diff.Do(t.Dial(), "quota", 1, quota(key, perSecond, remove, "client-id", id)) }
	t.AtEnd(func() { set(true) })
	t.Quiet(func() { set(false) })
	t.Settle(time.Second) // until the broker has applied the quota
	return func() *diff.Conn {
		c := t.Dial()
		c.ClientID = &id
		return c
	}
}

// seconds notes a throttle time, which kdiff itself only compares with 0. The sides may differ by what passes between
// two requests.
func seconds(t *diff.T, label string, millis int32) {
	t.Note(label, fmt.Sprintf("%d s", (millis+500)/1000))
}

func throttled(l *diff.List) {
	large := func(t *diff.T) []byte { return kit.Values(t, strings.Repeat("v", 100_000)).Bytes() }
	l.Each("QUOTA/produce", "QUOTA-03 QUOTA-05", diff.Versions(3, 8, 9, 13), func(t *diff.T, v int16) {
		topic := kit.SettledTopic(t, t.Dial(), "t", 1)
		dial := limited(t, "producer_byte_rate", 5000)
		seconds(t, "first", diff.Do(dial(), "produce", v, kit.Produce(topic, 0, large(t))).ThrottleMillis)
		c := dial()
		diff.Do(c, "another API", 9, kit.Metadata(topic.Name))
		seconds(t, "second", diff.Do(c, "produce", v, kit.Produce(topic, 0, large(t))).ThrottleMillis)
	})
	l.Add("QUOTA/pause", "QUOTA-03", func(t *diff.T) {
		topic := kit.SettledTopic(t, t.Dial(), "t", 1)
		c := limited(t, "producer_byte_rate", 8000)()
		diff.Do(c, "produce", 9, kit.Produce(topic, 0, large(t)))
		diff.Do(c, "next", 9, kit.Metadata(topic.Name), diff.Waits(2500*time.Millisecond))
	})
	l.Add("QUOTA/no_answer", "QUOTA-07", func(t *diff.T) {
		topic := kit.SettledTopic(t, t.Dial(), "t", 1)
		c := limited(t, "producer_byte_rate", 8000)()
		req := kit.Produce(topic, 0, large(t))
		req.Acks = 0
		diff.Start[*kmsg.ProduceResponse](c, "produce", 9, req)
		diff.Do(c, "next", 9, kit.Metadata(topic.Name), diff.Waits(2500*time.Millisecond))
	})
	l.Each("QUOTA/fetch", "QUOTA-04 QUOTA-06", diff.Versions(4, 12, 17), func(t *diff.T, v int16) {
		topic := kit.SettledTopic(t, t.Dial(), "t", 1)
		kit.Fill(t, t.Dial(), topic, 0, kit.Values(t, strings.Repeat("v", 8000)))
		dial := limited(t, "consumer_byte_rate", 1000)
		diff.Do(dial(), "as much as the windows allow", v, kit.Fetch(topic, 0, 0))
		seconds(t, "second", diff.Do(dial(), "too much", v, kit.Fetch(topic, 0, 0)).ThrottleMillis)
		if v >= 7 {
			req := kit.Fetch(topic, 0, 0)
			req.SessionEpoch = 0
			diff.Do(dial(), "no session begins", v, req)
		}
	})
	l.Add("QUOTA/request_percentage", "QUOTA-08", func(t *diff.T) {
		dial := limited(t, "request_percentage", 0.0001)
		diff.Do(dial(), "metadata", 9, kit.Metadata())
		seconds(t, "at most a window", diff.Do(dial(), "again", 9, kit.Metadata(t.Name("none")),
			diff.Ignore("it doesn't matter", "Topics")).ThrottleMillis)
	})
	l.Add("QUOTA/mutations/strict", "QUOTA-09", func(t *diff.T) {
		dial := limited(t, "controller_mutation_rate", 1)
		both := kit.CreateTopic(t.Name("a"), 20)
		both.Topics = append(both.Topics, kit.CreateTopic(t.Name("b"), 1).Topics...)
		both.Topics = append(both.Topics, kit.CreateTopic("bad name", 1).Topics...)
		seconds(t, "both", diff.Do(dial(), "the credit is used up by one of them", 7, both,
			diff.Ignore("which one comes first is Kafka's choice", "Topics[].ErrorCode", "Topics[].ErrorMessage",
				"Topics[].TopicID", "Topics[].NumPartitions", "Topics[].ReplicationFactor", "Topics[].Configs")).ThrottleMillis)
		diff.Do(dial(), "create", 7, kit.CreateTopic(t.Name("c"), 1))
		validate := kit.CreateTopic(t.Name("c"), 1)
		validate.ValidateOnly = true
		diff.Do(dial(), "validate", 7, validate)
		diff.Do(dial(), "bad name", 7, kit.CreateTopic("bad name", 1))
	})
	l.Add("QUOTA/mutations/others", "QUOTA-09", func(t *diff.T) {
		kit.SettledTopic(t, t.Dial(), "a", 1)
		dial := limited(t, "controller_mutation_rate", 1)
		diff.Do(dial(), "create", 7, kit.CreateTopic(t.Name("b"), 20))
		diff.Do(dial(), "grow", 3, growTo(t.Name("a"), 2))
		diff.Do(dial(), "delete", 5, kit.DeleteTopic(t.Name("a")))
		diff.Do(dial(), "create, older", 5, kit.CreateTopic(t.Name("c"), 1))
		diff.Do(dial(), "grow, older", 2, growTo(t.Name("a"), 2))
		diff.Do(dial(), "delete, older", 4, kit.DeleteTopic(t.Name("a")))
	})
}
