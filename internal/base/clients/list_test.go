package clients

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/owntags"
	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func producer(id string, topics ...Topic) Client {
	c := Client{Principal: "User:shop", ClientID: id, Connections: 1, Topics: topics}
	c.sumUp()
	return c
}

func denied(id string, kind kmsg.ACLResourceType, name string) Client {
	c := producer(id)
	c.LastFailure = &Failure{Time: noon, Operation: kmsg.ACLOperationWrite, ResourceType: kind, Resource: name}
	return c
}

func outcomeOf(broker int32, all ...Client) Outcome {
	resp := kmsg.NewPtrDescribeClusterResponse()
	(&List{Clients: all}).AddTo(resp)
	return Outcome{Broker: broker, Response: resp}
}

func summaries(l List) (all []string) {
	for _, c := range l.Clients {
		line := fmt.Sprint(c.ClientID, " ", c.Produced, " ", c.Topics)
		if c.LastFailure != nil {
			line += " " + c.LastFailure.String()
		}
		all = append(all, line)
	}
	return all
}

// callerOf returns a caller that may describe the resources whose names don't start with "secret".
func callerOf(topics ...string) Caller {
	return Caller{Topics: func() []string { return topics },
		MayDescribe: func(_ kmsg.ACLResourceType, name string) bool { return !strings.HasPrefix(name, "secret") }}
}

func TestCombine_sums_up_the_brokers_and_names_the_missing_ones(t *testing.T) {
	upgraded := producer("till", Topic{"orders", Bytes{5, 0}})
	upgraded.Software, upgraded.LastSeen = []Software{{"kgo", "2"}}, noon
	earlier := denied("till", kmsg.ACLResourceTypeTopic, "notes")
	earlier.Software, earlier.Connections, earlier.ThrottleMillis = []Software{{"kgo", "1"}}, 0, 40
	earlier.LastSeen = noon.Add(-time.Second)
	other := producer("till", Topic{"notes", Bytes{7, 1}}, Topic{"orders", Bytes{3, 0}})
	other.Software = []Software{{"kgo", "3"}}

	all, missing := Combine([]Outcome{
		outcomeOf(1, earlier, producer("box", Topic{"orders", Bytes{10, 0}})), outcomeOf(2, upgraded), outcomeOf(3, other),
		{Broker: 6, Err: ErrFenced}, {Broker: 4, Response: kmsg.NewPtrDescribeClusterResponse()},
		{Broker: 5, Response: &kmsg.DescribeClusterResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}}})

	expect.RequireEqual(t, "clients", len(all.Clients), 2)
	expect.Equal(t, "the top producer", all.Clients[0], Client{Principal: "User:shop", ClientID: "till", Connections: 2,
		Software: []Software{{"kgo", "2"}, {"kgo", "3"}}, LastSeen: noon, Bytes: Bytes{15, 1}, ThrottleMillis: 40,
		Topics: []Topic{{"orders", Bytes{8, 0}}, {"notes", Bytes{7, 1}}}, LastFailure: earlier.LastFailure})
	expect.RequireEqual(t, "missing brokers", len(missing), 3)
	for i, want := range []error{ErrNotReported, kerr.ClusterAuthorizationFailed, ErrFenced} {
		if m := missing[i]; m.Broker != int32(4+i) || !errors.Is(m.Err, want) {
			t.Errorf("got %v, want broker %d with %v", m, 4+i, want)
		}
	}
}

func TestRestrict_hides_topics_in_totals_denials_and_the_order(t *testing.T) {
	l := List{Clients: []Client{
		producer("payroll", Topic{"secret", Bytes{900, 0}}, Topic{"orders", Bytes{1, 0}}),
		producer("till", Topic{"orders", Bytes{2, 0}}),
		denied("a", kmsg.ACLResourceTypeTopic, "secret"), denied("b", kmsg.ACLResourceTypeTopic, "orders"),
		denied("c", kmsg.ACLResourceTypeTransactionalId, "secret-1")}}
	shared := l.Clients[2].LastFailure
	l.Restrict(callerOf("orders", "secret"))
	expect.Equal(t, "the clients", summaries(l), []string{"till 2 [{orders {2 0}}]", "payroll 1 [{orders {1 0}}]",
		"a 0 [] denied WRITE on a hidden topic", "b 0 [] denied WRITE on topic orders",
		"c 0 [] denied WRITE on a hidden transactional ID"})
	expect.Equal(t, "the table's own failure", shared.Resource, "secret")

	l.KeepTopic("secret")
	expect.Equal(t, "the clients of a hidden topic", summaries(l), nil)
}

func TestRestrict_keeps_bytes_without_a_topic_only_if_no_topic_is_hidden(t *testing.T) {
	for topic, want := range map[string]int64{"orders": 9, "secret": 0} {
		l := List{Clients: []Client{{OtherTopics: Bytes{Produced: 9}}}}
		l.Restrict(callerOf(topic))
		expect.Equal(t, "the total beside "+topic, l.Clients[0].Produced, want)
		expect.Equal(t, "an omission beside "+topic, len(l.Omissions()) > 0, want == 0)
	}
}

func TestKeepTopic_sorts_by_the_bytes_in_that_topic(t *testing.T) {
	l := List{Clients: []Client{
		producer("till", Topic{"notes", Bytes{900, 0}}, Topic{"orders", Bytes{1, 0}}),
		producer("box", Topic{"orders", Bytes{2, 0}}), producer("reader", Topic{"orders", Bytes{0, 5}}), producer("idle"),
		denied("a", kmsg.ACLResourceTypeTopic, "orders"), denied("b", kmsg.ACLResourceTypeGroup, "orders")}}
	l.KeepTopic("orders")
	expect.Equal(t, "the clients", summaries(l), []string{"box 2 [{orders {2 0}}]", "till 1 [{orders {1 0}}]",
		"reader 0 [{orders {0 5}}]", "a 0 [] denied WRITE on topic orders"})
	for i, want := range []bool{true, true, false, true} {
		expect.Equal(t, l.Clients[i].ClientID+" is a producer", l.Clients[i].IsProducerOf("orders"), want)
	}
}

func TestAddTo_caps_the_response_and_says_what_it_omits(t *testing.T) {
	const rows = 10_000
	var all []Client
	for i := range rows {
		id := fmt.Sprint(i, strings.Repeat("\x01", 200)) // JSON has six bytes for each of these
		all = append(all, producer(id, Topic{"orders", Bytes{Produced: int64(i)}}))
	}
	for i := range maxResponseTopics + 9 {
		all[rows-1].Topics = append(all[rows-1].Topics, Topic{fmt.Sprint(i), Bytes{Produced: 1}})
	}
	all[rows-1].sumUp()

	outcome := outcomeOf(1, all...)
	if encoded, _ := owntags.Get(&outcome.Response.UnknownTags, owntags.Clients); len(encoded) > maxResponseBytes {
		t.Errorf("the list has %d bytes, want at most %d", len(encoded), maxResponseBytes)
	}
	got, _ := Combine([]Outcome{outcome})
	expect.Equal(t, "listed and omitted rows", len(got.Clients)+got.OmittedRows, rows)
	expect.Equal(t, "the bytes of the last listed row", got.Clients[len(got.Clients)-1].Produced, int64(got.OmittedRows))
	expect.Equal(t, "sentences about omissions", len(got.Omissions()), 1)
	top := got.Clients[0]
	expect.Equal(t, "the topics, other bytes and total of the top producer",
		[]int64{int64(len(top.Topics)), top.OtherTopics.Produced, top.Produced},
		[]int64{maxResponseTopics, 10, rows - 1 + maxResponseTopics + 9})
}

func FuzzTaggedField(f *testing.F) {
	encoded, _ := owntags.Get(&outcomeOf(1, denied("a", kmsg.ACLResourceTypeTopic, "orders"),
		producer("b", Topic{"orders", Bytes{1, 2}})).Response.UnknownTags, owntags.Clients)
	f.Add(encoded)
	f.Add([]byte(`{"topic": "orders"}`))
	f.Fuzz(func(t *testing.T, field []byte) {
		req, resp := kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrDescribeClusterResponse()
		req.UnknownTags.Set(owntags.Clients, field)
		resp.UnknownTags.Set(owntags.Clients, field)
		query, _ := QueryOf(req)
		all, _ := Combine([]Outcome{{Broker: 1, Response: resp}, {Broker: 2, Response: resp}})
		all.Restrict(callerOf("secret"))
		all.KeepTopic(query.Topic)
		for _, c := range all.Clients {
			for _, topic := range c.Topics {
				expect.Equal(t, "a topic that is left", topic.Name, query.Topic)
			}
		}
	})
}
