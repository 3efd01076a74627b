package kbrokertest_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// incidentsOf returns what precedes the topics in the report, without times of day.
func incidentsOf(c *kbrokertest.Control) string {
	incidents, _, _ := strings.Cut("\n"+c.Report(), "\ntopics:")
	return regexp.MustCompile(`\d\d:\d\d:\d\d\.\d+ `).ReplaceAllString(incidents, "")
}

func TestReport_begins_with_what_went_wrong_since_the_last_reset(t *testing.T) {
	c := kbrokertest.StartCluster(t, 3, kbrokertest.Topic("orders", 1), kbrokertest.Set("message.max.bytes", "1000"),
		kbrokertest.Set("broker.session.timeout.ms", "30000"))
	addrs := strings.Join(c.Addrs(), ",")
	for range 2 {
		c.Reset(t)
		expect.Equal(t, "after a reset", incidentsOf(c.Control), "")

		cl := testkit.ClientOf(t, addrs, kgo.ClientID("shop"), kgo.AllowAutoTopicCreation(),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableIdempotentWrite(),
			kgo.MetadataMinAge(20*time.Millisecond))
		for range 2 {
			cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 2000)})
		}
		send(t, cl, "ordres", "one", "two")
		cl.Close()
		c.ProduceCommitted(t, "odrers", kbrokertest.NewRecord{})
		testkit.HTTP(t, http.MethodPost, c.RegistryURL()+"/subjects/orders-value/versions", `{"schema": ""}`)
		for _, addr := range c.Addrs() {
			_, _ = testkit.Exchange(testkit.Dial(t, addr), &kmsg.FetchRequest{}) // version 0 closes the connection
		}
		c.ClearRequests(t)

		want := `
errors that clients got:
  shop: Produce, topic orders: MESSAGE_TOO_LARGE \(2 times\)(\n.*NOT_LEADER_OR_FOLLOWER.*)*
schemas that the registry rejected:
  orders-value: .*schema.* \(1 time\)
connections closed by the broker:
  .*Fetch version 0.* \(3 times\)
auto-created topics:
  ordres: by shop, 2 records
  odrers: by the control API, 1 record$`
		if got := incidentsOf(c.Control); !regexp.MustCompile("^" + want).MatchString(got) {
			t.Errorf("the report begins with:%s\nwant:%s", got, want)
		}
	}
}

// With an authorizer and no users, the control API is off over HTTP, but a Go test still has it.
func TestReport_names_a_missing_ACL_without_the_HTTP_API(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	cl := testkit.ClientOf(t, b.Addr())
	testkit.Must(cl.SeedBrokers()[0].Request(t.Context(), &kmsg.HeartbeatRequest{Group: "billing"}))

	expect.Equal(t, "the report", incidentsOf(b.Control), `
errors that clients got:
  kgo: Heartbeat, group billing: GROUP_AUTHORIZATION_FAILED (1 time)`)
}

func TestReport_marks_only_the_injected_errors_of_a_response(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 2))
	b.Fail(t, kbrokertest.Fault{API: "Metadata", Topic: "orders", Error: "UNKNOWN_TOPIC_OR_PARTITION"})
	cl := testkit.ClientOf(t, b.Addr())
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range []string{"orders", "missing", "late"} {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	testkit.Must(cl.SeedBrokers()[0].Request(t.Context(), req))
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "late"})

	expect.Equal(t, "the report", incidentsOf(b.Control), `
errors that clients got:
  kgo: Metadata, topic missing: UNKNOWN_TOPIC_OR_PARTITION (1 time)
  kgo: Metadata, topic orders: UNKNOWN_TOPIC_OR_PARTITION, injected (1 time)`)
}

func TestReport_counts_the_errors_of_fetches_that_are_not_recorded(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	fetch := testkit.FetchRequest("orders", 99)
	fetch.Topics[0].TopicID = testkit.Must(kadm.NewClient(testkit.ClientOf(t, b.Addr())).
		ListTopics(t.Context()))["orders"].ID
	testkit.Must(testkit.ClientOf(t, b.Addr()).SeedBrokers()[0].Request(t.Context(), fetch))

	expect.Equal(t, "the report", incidentsOf(b.Control), `
errors that clients got:
  kgo: Fetch, topic orders: OFFSET_OUT_OF_RANGE (1 time)`)
}

func TestReport_marks_the_error_of_a_scenario_as_injected(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("invoices", 1))
	b.StartScenario(t, kbrokertest.Scenario{Name: kbrokertest.RejectedBatch, Topic: "invoices"})
	testkit.ClientOf(t, b.Addr()).ProduceSync(t.Context(), &kgo.Record{Topic: "invoices"})

	const want = "errors that clients got:\n  kgo: Produce, topic invoices: INVALID_RECORD, injected (1 time)\n"
	if report := b.Report(); !strings.HasPrefix(report, want) {
		t.Errorf("the report: want it to begin with %q, got:\n%s", want, report)
	}
}

func TestReport_lists_the_members_that_expired_or_left(t *testing.T) {
	for name, protocol := range map[string]struct {
		opts []kgo.Opt
		left string
	}{
		"classic":  {[]kgo.Opt{kgo.ConsumerGroup("billing")}, `left: "client leaving group per normal operation"`},
		"consumer": {[]kgo.Opt{kgo.ConsumerGroup("billing"), kgo.ServerSideBalancer()}, "left"},
		"share":    {[]kgo.Opt{kgo.ShareGroup("billing")}, "left"},
	} {
		t.Run(name, func(t *testing.T) {
			b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
			b.ProduceText(t, "orders", "unread") // without lag, a member that has left is omitted
			join := func(id string) *kgo.Client {
				cl := testkit.ClientOf(t, b.Addr(), append(protocol.opts, kgo.ClientID(id), kgo.ConsumeTopics("orders"))...)
				b.Wait(t, kbrokertest.Group("billing").Stable().Members(1).Assigned(1))
				return cl
			}
			join("tidy").Close()
			b.Wait(t, kbrokertest.Group("billing").Members(0))
			stuck := join("stuck")
			b.Clock().Advance(t, time.Minute)
			stuck.Close()
			join("unlucky")
			b.Evict(t, "billing", "unlucky")

			_, report, _ := strings.Cut(b.Report(), "members that expired or left:")
			for _, line := range []string{"tidy " + protocol.left, "stuck was removed: session timeout expired",
				"unlucky was removed: evicted by the test"} {
				if !strings.Contains(report, "\n  billing: "+line+" (1 time)\n") {
					t.Errorf("the report: want %q, got:\n%s", line, b.Report())
				}
			}
		})
	}
}

func TestReport_tells_the_eviction_by_a_fault_from_a_member_that_left(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	fault := b.Fail(t, kbrokertest.Fault{API: "Heartbeat", Error: "UNKNOWN_MEMBER_ID"})
	testkit.ClientOf(t, b.Addr(), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.HeartbeatInterval(20*time.Millisecond))
	fault.Wait(t, 1)
	b.AwaitRequests(t, kbrokertest.RequestFilter{API: "SyncGroup"}, 2)

	expect.Equal(t, "the report", incidentsOf(b.Control), `
errors that clients got:
  kgo: Heartbeat, group billing: UNKNOWN_MEMBER_ID, injected (1 time)
members that expired or left:
  billing: kgo was removed: evicted by the test (1 time)`)
}

func TestReport_shows_20_incidents_of_a_kind_as_text(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Set("auto.create.topics.enable", "false"))
	var names []string
	for i := range 25 {
		names = append(names, fmt.Sprint("topic-", i))
	}
	testkit.Must(kadm.NewClient(testkit.ClientOf(t, b.Addr(), kgo.ClientID("sh\nop"))).Metadata(t.Context(), names...))

	lines := strings.Split(incidentsOf(b.Control), "\n")[2:]
	expect.RequireEqual(t, "lines", len(lines), 21)
	expect.Equal(t, "the client", strings.Fields(lines[0])[0], `sh\nop:`)
	expect.Equal(t, "the last line", lines[20], "  and 5 more")
}
