package native_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/cli/kafka"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/kbrokertest"
)

// kafkaTool runs one of Kafka's tools, and returns its output.
func (s shell) kafkaTool(line string) string {
	var out strings.Builder
	words := append(strings.Fields(line), "--bootstrap-server", s.broker)
	kafka.Call(s.t.Context(), words[0], words[1:], kafka.IO{In: strings.NewReader(""), Out: &out, Err: io.Discard})
	return out.String()
}

// addGroups creates topics and groups that are numbered from 10. Each group's lag is 1 more than the previous one's.
func addGroups(s shell, count int) {
	for i := range count {
		s.want("", fmt.Sprintf("topic create t%d -s retention.ms=%d000000", 10+i, 10+i))
		s.want(strings.Repeat("a\n", 1+i), fmt.Sprint("produce t", 10+i))
		s.want("", fmt.Sprintf("group move g%d t%d --create", 10+i, 10+i))
	}
}

func TestListings_send_one_request_for_many_groups_or_topics(t *testing.T) {
	const count = 6
	b := kbrokertest.Start(t)
	s := shell{t, b.Addr()}
	addGroups(s, count)
	wantRequests := func(what string, want map[string]int) {
		t.Helper()
		for api, n := range want {
			expect.Equal(t, api+" requests of "+what, b.CountRequests(t, kbrokertest.RequestFilter{API: api}), n)
		}
	}

	b.ClearRequests(t)
	s.want("", "group --json", `"name":"g10","kind":"classic","state":"Empty","members":0,"lag":1}`, `"lag":6}]`)
	wantRequests("group", map[string]int{"DescribeGroups": 1, "OffsetFetch": 1, "ListOffsets": 2})

	var groups, configs string
	for i := 10; i < 10+count; i++ {
		groups += s.kafkaTool(fmt.Sprint("kafka-consumer-groups --describe --group g", i))
		configs += s.kafkaTool(fmt.Sprint("kafka-configs --describe --topic t", i))
	}
	b.ClearRequests(t)
	expect.Equal(t, "all groups", s.kafkaTool("kafka-consumer-groups --describe --all-groups"), groups)
	wantRequests("--all-groups", map[string]int{"DescribeGroups": 1, "OffsetFetch": 1, "ListOffsets": 1})

	b.ClearRequests(t)
	if all := s.kafkaTool("kafka-configs --describe --entity-type topics"); !strings.HasSuffix(all, configs) {
		t.Errorf("the configs of all topics are\n%s\nwhich don't end with\n%s", all, configs)
	}
	wantRequests("kafka-configs", map[string]int{"DescribeConfigs": 1})
}

func TestConsumerGroups_prints_the_groups_before_one_that_fails(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Set("allow.everyone.if.no.acl.found", "true"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")).Addr()}
	addGroups(s, 2)
	s.want("", "acl allow alice read group:secret")
	const describe = "kafka-consumer-groups --describe --group "
	for _, failing := range []string{"secret", "missing"} {
		expect.Equal(t, "output with group "+failing, s.kafkaTool(describe+"g10 --group "+failing+" --group g11"),
			s.kafkaTool(describe+"g10")+s.kafkaTool(describe+failing))
	}
}

func TestConsume_asks_for_no_other_topic(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("unrelated", 1))
	b.ProduceText(t, "orders", "a")
	b.ClearRequests(t)
	shell{t, b.Addr()}.want("", "consume orders", "a")
	requests := b.Requests(t, kbrokertest.RequestFilter{API: "Metadata"})
	if len(requests) == 0 {
		t.Fatal("the request log has no Metadata request")
	}
	for _, r := range requests {
		if strings.Contains(string(r.Response), "unrelated") {
			t.Errorf("Metadata %s has the response %s", r.Request, r.Response)
		}
	}
}
