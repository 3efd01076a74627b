package faults

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/control/message"
	"github.com/kbroker/kbroker/internal/control/rest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// catalog is a Broker with these topics. Their IDs are their names, padded with zeros.
type catalog []string

func (c catalog) TopicName(id [16]byte) string {
	name := strings.TrimRight(string(id[:]), "\x00")
	if c.HasTopic(name) {
		return name
	}
	return ""
}

func (c catalog) HasTopic(name string) bool { return slices.Contains(c, name) }

func (catalog) Session(kmsg.Request) []message.Row { return nil }

func idOf(topic string) (id [16]byte) {
	copy(id[:], topic)
	return id
}

// asked builds a request in the form that rules match against.
func asked(body kmsg.Request) *request {
	topics := catalog{"orders", "bills"}
	q := &request{api: body.Key(), version: body.GetVersion(), clientID: "app", broker: 1, body: body, topics: topics,
		rows: rowsOf(body, topics), all: coversAllTopics(body), hit: func() Hit { return Hit{} }}
	for i := range q.rows {
		q.rows[i] = withTopicName(q.rows[i], topics)
	}
	return q
}

func commit(group string, partitions ...int32) *kmsg.OffsetCommitRequest {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group = 9, group
	topic := kmsg.OffsetCommitRequestTopic{Topic: "orders"}
	for _, p := range partitions {
		topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p})
	}
	req.Topics = append(req.Topics, topic)
	return req
}

func mustAdd(t *testing.T, l *List, r Rule) int {
	t.Helper()
	f, err := l.Add(r)
	testkit.Check(t, err)
	return f.ID
}

func TestRule_matches_its_selectors(t *testing.T) {
	byID := kmsg.NewPtrProduceRequest()
	byID.Version, byID.TransactionID = 13, new("tx")
	byID.Topics = []kmsg.ProduceRequestTopic{{TopicID: idOf("bills"),
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: 4}}}}
	all := kmsg.NewPtrMetadataRequest()
	all.Version = 9
	none := kmsg.NewPtrMetadataRequest()
	none.Version, none.Topics = 9, []kmsg.MetadataRequestTopic{}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.Version, find.CoordinatorKeys = 4, []string{"billing"}
	heartbeat := kmsg.NewPtrHeartbeatRequest()
	heartbeat.Group = "billing"
	for _, test := range []struct {
		name string
		rule Rule
		req  kmsg.Request
		want bool
	}{
		{"any request", Rule{}, commit("billing", 1), true},
		{"an API by its name", Rule{API: "offsetcommit"}, commit("billing", 1), true},
		{"an API by its number", Rule{API: "8"}, commit("billing", 1), true},
		{"another API", Rule{API: "Produce"}, commit("billing", 1), false},
		{"another version", Rule{Version: new(int16(8))}, commit("billing", 1), false},
		{"a client", Rule{ClientID: "app"}, commit("billing", 1), true},
		{"another client", Rule{ClientID: "App"}, commit("billing", 1), false},
		{"another broker", Rule{Broker: new(int32(2))}, commit("billing", 1), false},
		{"a group", Rule{Group: "billing"}, commit("billing", 1), true},
		{"another group", Rule{Group: "billing"}, commit("mailing", 1), false},
		{"one of its partitions", Rule{Topic: "orders", Partition: new(int32(2))}, commit("billing", 1, 2), true},
		{"none of its partitions", Rule{Topic: "orders", Partition: new(int32(3))}, commit("billing", 1, 2), false},
		{"group and topic", Rule{Topic: "orders", Group: "billing"}, commit("billing", 1), true},
		{"a topic by its id", Rule{Topic: "bills", Partition: new(int32(4))}, byID, true},
		{"another topic's id", Rule{Topic: "orders"}, byID, false},
		{"a transaction", Rule{TransactionalID: "tx"}, byID, true},
		{"all topics", Rule{Topic: "orders"}, all, true},
		{"all topics, without this one", Rule{Topic: "refunds"}, all, false},
		{"no topics", Rule{Topic: "orders"}, none, false},
		{"no topics, so there is no place for an error", Rule{API: "Metadata"}, none, false},
		{"a coordinator", Rule{Group: "billing"}, find, true},
		{"a member", Rule{Group: "billing"}, heartbeat, true},
	} {
		test.rule.Error = "UNKNOWN_SERVER_ERROR"
		var l List
		mustAdd(t, &l, test.rule)
		if got := l.decide(asked(test.req)) != nil; got != test.want {
			t.Errorf("%s: got %v", test.name, got)
		}
	}
}

func TestList_tries_rules_in_order_until_one_applies(t *testing.T) {
	var l List
	counts := mustAdd(t, &l, Rule{API: "OffsetCommit", Observe: true, Times: Always})
	later := mustAdd(t, &l, Rule{Error: "NOT_COORDINATOR", Skip: 2, Times: 2})
	first := mustAdd(t, &l, Rule{Group: "billing", Delay: time.Second})
	var acted []int16
	for range 6 {
		c := l.decide(asked(commit("billing", 1)))
		switch {
		case c == nil:
			acted = append(acted, 0)
		case c.Delay > 0:
			acted = append(acted, -1)
		default:
			acted = append(acted, c.code)
		}
	}
	if want := []int16{-1, 0, 16, 16, 0, 0}; !slices.Equal(acted, want) {
		t.Errorf("got %v, want %v", acted, want)
	}
	for id, want := range map[int]Fault{counts: {Hits: 6, Left: -1}, later: {Hits: 2}, first: {Hits: 1}} {
		if f, err := l.Get(id); err != nil || f.Hits != want.Hits || f.Left != want.Left || len(f.Requests) != want.Hits {
			t.Errorf("fault %d: %+v, %v", id, f, err)
		}
	}
}

func TestList_the_same_seed_hits_the_same_requests(t *testing.T) {
	var first []bool
	for run := range 100 {
		var l List
		mustAdd(t, &l, Rule{API: "OffsetCommit", NoAnswer: true, Probability: 0.3, Seed: 5, Times: Always})
		var hits []bool
		for range 200 {
			hits = append(hits, l.decide(asked(commit("billing", 1))) != nil)
		}
		if run == 0 {
			first = hits
		}
		if !slices.Equal(hits, first) {
			t.Fatalf("run %d differs", run)
		}
	}
	if n := len(slices.DeleteFunc(first, func(hit bool) bool { return !hit })); n < 40 || n > 80 {
		t.Errorf("%d of 200 requests were hit, with a probability of 0.3", n)
	}
}

func TestRule_errors_list_the_valid_values(t *testing.T) {
	for _, test := range []struct {
		rule          string
		want, allowed string
	}{
		{`{"api":"Comit","observe":true}`, "unknown Kafka API Comit", "OffsetCommit"},
		{`{"error":"NOT_A_LEADER"}`, "unknown Kafka error NOT_A_LEADER", "NOT_LEADER_OR_FOLLOWER"},
		{`{"api":"Produce"}`, "the rule has no action", "noAnswer"},
		{`{"close":"now"}`, "invalid value for close: now", "after"},
		{`{"close":"after","noAnswer":true}`, "only one of", ""},
		{`{"close":"after","delay":5}`, "combined with error only", ""},
		{`{"api":"Heartbeat","topic":"orders","observe":true}`, "Heartbeat has no topic", "group"},
		{`{"api":"Heartbeat","version":40,"observe":true}`, "Heartbeat has no version 40; its versions are 0 to 4", ""},
		{`{"partition":1,"observe":true}`, "partition requires a topic", ""},
		{`{"times":-1,"observe":true}`, "invalid times -1", ""},
		{`{"probability":0,"observe":true}`, "invalid probability 0", ""},
		{`{"probability":1.5,"observe":true}`, "invalid probability 1.5", ""},
	} {
		var r Rule
		err := json.Unmarshal([]byte(test.rule), &r)
		if err == nil {
			_, err = new(List).Add(r)
		}
		var p *rest.Problem
		if !errors.As(err, &p) || p.Status != 400 || !strings.Contains(p.Text, test.want) ||
			test.allowed != "" && !slices.Contains(p.Allowed, test.allowed) {
			t.Errorf("adding %s: got error %+v, want status 400 with %q, and %q among the allowed values", test.rule, err,
				test.want, test.allowed)
		}
	}
}

func TestRule_JSON_times_defaults_to_one_and_0_is_unlimited(t *testing.T) {
	for given, want := range map[string]string{`{"observe":true}`: `"times":1`, `{"observe":true,"times":3}`: `"times":3`,
		`{"observe":true,"times":0}`: `"times":0`} {
		var r Rule
		testkit.Check(t, json.Unmarshal([]byte(given), &r))
		f, err := new(List).Add(r)
		testkit.Check(t, err)
		if shown, _ := json.Marshal(f); !strings.Contains(string(shown), want) {
			t.Errorf("%s became %s, want %s", given, shown, want)
		}
	}
}

func TestList_evicts_exhausted_faults(t *testing.T) {
	var l List
	for range maxFaults + 1 {
		mustAdd(t, &l, Rule{Observe: true})
		l.decide(asked(commit("billing", 1)))
	}
	if all := l.All(); len(all) != maxFaults || all[0].ID != 2 {
		t.Errorf("%d faults from %d on", len(all), all[0].ID)
	}
	l.Clear()
	for range maxFaults {
		mustAdd(t, &l, Rule{Observe: true})
	}
	if _, err := l.Add(Rule{Observe: true}); err == nil {
		t.Error("there are more faults than allowed")
	}
}

func TestList_Wait_returns_with_the_last_hit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l List
		id := mustAdd(t, &l, Rule{API: "OffsetCommit", Observe: true, Times: Always})
		go func() {
			for range 3 {
				time.Sleep(time.Second)
				l.decide(asked(commit("billing", 1)))
			}
		}()
		began := time.Now()
		if f, err := l.Wait(t.Context(), id, 3); err != nil || f.Hits != 3 || time.Since(began) != 3*time.Second {
			t.Errorf("%+v, %v after %v", f, err, time.Since(began))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var p *rest.Problem
		if _, err := l.Wait(ctx, id, 4); !errors.As(err, &p) || p.Status != 504 || p.State.(Fault).Hits != 3 {
			t.Errorf("got %v, want the state as it is", err)
		}
		go l.Remove(id)
		if _, err := l.Wait(t.Context(), id, 4); !errors.As(err, &p) || p.Status != 404 {
			t.Errorf("got %v for a fault that was removed", err)
		}
	})
}
