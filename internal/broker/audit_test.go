package broker_test

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/cluster/interbroker"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	byRoot         = " user=User:root host=127.0.0.1"
	byRootOverHTTP = " user=User:root host=192.0.2.1" // the address in httptest's requests
)

// audited is a cluster with the super user root, the user alice who has no ACLs, and a topic "orders" that has one
// record in each partition.
type audited struct {
	t *testing.T
	*localcluster.Cluster
	lines testkit.Lines
	root  *kgo.Client
	admin *kadm.Client
}

func withAudited(t *testing.T, brokers int, test func(*audited)) {
	synctest.Test(t, func(t *testing.T) {
		a := &audited{t: t}
		a.Cluster = testkit.Must(localcluster.Start(t.Context(), localcluster.Spec{
			Brokers: brokers, InProcess: true, Logger: a.lines.Logger(),
			Flags: map[string][]string{"user": {"root:secret", "alice:secret"}, "profile": {"production"},
				"control": {"on"}, "ui": {"write"}, "registry": {"on"}},
			Settings: map[string]string{"super.users": "User:root",
				"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		}))
		t.Cleanup(func() { testkit.Check(t, a.Close()) })
		a.root = a.client("root")
		a.admin = kadm.NewClient(a.root)

		testkit.CreateTopic(t, a.root, "orders", int32(brokers), int16(brokers))
		for p := range int32(brokers) {
			testkit.Produce(t, a.root, &kgo.Record{Topic: "orders", Partition: p})
		}
		testkit.Check(t, a.admin.CommitAllOffsets(t.Context(), "billing", ordersAt(1)))
		time.Sleep(time.Second) // every broker applies the latest metadata
		test(a)
	})
}

func (a *audited) client(user string) *kgo.Client {
	return testkit.Client(a.t, kgo.SeedBrokers(a.Addrs()...), kgo.Dialer(a.Dial),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism()))
}

// call sends an HTTP request, such as "DELETE /v1/topics/orders", to a broker.
func (a *audited) call(broker int, user, request, body string, wantStatus int) {
	a.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(a.t.Context(), method, "http://localhost"+path, strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.SetBasicAuth(user, "secret")
	w := httptest.NewRecorder()
	a.Broker(broker).HTTPHandler().ServeHTTP(w, r)
	expect.RequireEqual(a.t, "status of "+request+" with "+w.Body.String(), w.Code, wantStatus)
}

var nodeAttribute = regexp.MustCompile(`^node=\d+ `)

// logged checks the lines with a message that any broker has logged since the last check, in any order.
func (a *audited) logged(message string, want ...string) {
	a.t.Helper()
	got := a.lines.Take(message)
	for i := range got {
		got[i] = nodeAttribute.ReplaceAllString(got[i], "")
	}
	slices.Sort(got)
	expect.Equal(a.t, "lines with "+message, got, want)
	time.Sleep(time.Second) // every broker applies the change before the next one
}

func TestAudit_names_who_changed_ACLs_users_and_quotas(t *testing.T) {
	withAudited(t, 3, func(a *audited) {
		ctx := a.t.Context()
		acl := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").Operations(kadm.OpRead).
			ResourcePatternType(kadm.ACLPatternLiteral)
		const aclLine = "principal=User:alice acl_host=* permission=ALLOW operation=READ resource_type=TOPIC " +
			"pattern_type=LITERAL resource=orders" + byRoot
		testkit.Must(a.admin.CreateACLs(ctx, acl))
		a.logged("ACL created", aclLine)
		testkit.Must(a.admin.CreateACLs(ctx, acl))
		a.logged("ACL created")
		testkit.Must(a.admin.DeleteACLs(ctx, acl))
		testkit.Must(a.admin.DeleteACLs(ctx, acl))
		a.logged("ACL deleted", aclLine)

		testkit.Must(a.admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
			{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"},
			{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})) // --user defines her
		a.logged("SCRAM credential set", "name=bob mechanism=SCRAM-SHA-256"+byRoot)
		testkit.Must(a.admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{
			{User: "bob", Mechanism: kadm.ScramSha256}, {User: "absent", Mechanism: kadm.ScramSha256}}, nil))
		a.logged("SCRAM credential deleted", "name=bob mechanism=SCRAM-SHA-256"+byRoot)

		quota := func(user, key string) kadm.AlterClientQuotaEntry {
			return kadm.AlterClientQuotaEntry{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: &user}, {Type: "client-id"}},
				Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: 1000}}}
		}
		quotas := []kadm.AlterClientQuotaEntry{quota("bob", "producer_byte_rate"), quota("carol", "unknown")}
		testkit.Must(a.admin.ValidateAlterClientQuotas(ctx, quotas))
		a.logged("quotas altered")
		testkit.Must(a.admin.AlterClientQuotas(ctx, quotas))
		a.logged("quotas altered", `entity="client-id=<default>,user=bob" keys=producer_byte_rate`+byRoot)
		testkit.Must(a.admin.AlterClientQuotas(ctx, quotas))
		a.logged("quotas altered")
	})
}

func TestAudit_names_who_changed_configs_through_any_broker(t *testing.T) {
	withAudited(t, 3, func(a *audited) {
		ctx := a.t.Context()
		retention := []kadm.AlterConfig{{Name: "retention.ms", Value: new("123456")}}
		testkit.Must(a.admin.ValidateAlterTopicConfigs(ctx, retention, "orders"))
		testkit.Must(a.admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("x")}}, "orders"))
		testkit.Must(kadm.NewClient(a.client("alice")).AlterTopicConfigs(ctx, retention, "orders"))
		a.logged("configs altered")

		testkit.Must(a.admin.AlterTopicConfigs(ctx, retention, "orders"))
		a.logged("configs altered", "type=topic name=orders configs=1 keys=retention.ms"+byRoot)
		testkit.Must(a.admin.AlterTopicConfigs(ctx, retention, "orders"))
		a.logged("configs altered")

		// AlterConfigs also resets what it omits.
		testkit.Must(a.admin.AlterTopicConfigsState(ctx, []kadm.AlterConfig{{Name: "flush.ms", Value: new("9")}}, "orders"))
		a.logged("configs altered", "type=topic name=orders configs=1 keys=flush.ms,retention.ms"+byRoot)

		// Two of the brokers forward the change to the controller.
		for id, name := range map[int32]string{1: "1", 2: "2", 3: "3"} {
			limit := []kadm.AlterConfig{{Name: "max.connections.per.ip", Value: new("999")}}
			testkit.Must(a.admin.AlterBrokerConfigs(ctx, limit, id))
			a.logged("configs altered", "type=broker name="+name+" configs=1 keys=max.connections.per.ip"+byRoot)
		}
	})
}

func TestAudit_names_who_silenced_the_log(t *testing.T) {
	withAudited(t, 1, func(a *audited) {
		testkit.Must(a.root.Broker(1).Request(a.t.Context(), &kmsg.IncrementalAlterConfigsRequest{
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeBrokerLogger, ResourceName: "1",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "root", Value: new("FATAL")}}}}}))
		a.logged("log level changed by an admin request", "name=root to=FATAL"+byRoot)
	})
}

func TestAudit_names_who_deleted_records_groups_and_topics(t *testing.T) {
	withAudited(t, 3, func(a *audited) {
		ctx := a.t.Context()
		for _, offset := range []int64{99, 1, 1} {
			testkit.Must(a.admin.DeleteRecords(ctx, ordersAt(offset)))
		}
		a.logged("records deleted", "topic=orders partition=0 before_offset=1"+byRoot)
		testkit.Must(a.admin.DeleteGroups(ctx, "billing", "absent"))
		a.logged("group deleted", "group=billing"+byRoot)

		forged := &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000,
			Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("orders")}, {Topic: new("absent")}}}
		interbroker.SetActingUser(forged, "User:alice", "10.0.0.1")
		testkit.Must(forged.RequestWith(ctx, a.root))
		a.logged("topic deleted", "topic=orders"+byRoot)
	})
}

func TestAudit_logs_DeleteRecords_at_the_default_level_only_in_production(t *testing.T) {
	for profile, want := range map[string]int{"dev": 0, "production": 1} {
		synctest.Test(t, func(t *testing.T) {
			var lines testkit.Lines
			_, cl := startCluster(t, localcluster.Spec{Brokers: 1, Logger: lines.Logger(),
				Flags: map[string][]string{"profile": {profile}}})
			testkit.Check(t, testkit.Must(kadm.NewClient(cl).DeleteRecords(t.Context(), ordersAt(1))).Error())
			expect.Equal(t, "lines in "+profile, len(lines.Take("records deleted")), want)
		})
	}
}

func TestAudit_names_who_requested_a_deletion_that_timed_out(t *testing.T) {
	withAudited(t, 3, func(a *audited) {
		controller := int(nodeOf(a.Broker(1)).Quorum().LeaderID)
		other := a.root.Broker(controller%3 + 1)
		testkit.Must(other.Request(a.t.Context(), &kmsg.ApiVersionsRequest{}))
		testkit.Check(a.t, a.Pause(controller))

		resp := testkit.Must(other.Request(a.t.Context(), &kmsg.DeleteTopicsRequest{TimeoutMillis: 1,
			Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new("orders")}, {Topic: new("absent")}}}))
		expect.ErrorCode(a.t, "DeleteTopics", resp.(*kmsg.DeleteTopicsResponse).Topics[0].ErrorCode, kerr.RequestTimedOut)
		lines := strings.Join(a.lines.Take("change is unconfirmed and may still take effect"), "\n")
		want := regexp.MustCompile(`^node=. change="topic deleted" topic=orders error=".*"` + byRoot + "$")
		expect.Equal(a.t, lines+" names the topic and the user", want.MatchString(lines), true)
	})
}

func TestAudit_names_the_user_of_the_console_on_every_broker(t *testing.T) {
	withAudited(t, 3, func(a *audited) {
		a.call(1, "root", "POST /ui/api/topic/settings?topic=orders", `{"name": "flush.ms", "value": "9"}`, http.StatusOK)
		a.logged("configs altered", "type=topic name=orders configs=1 keys=flush.ms"+byRootOverHTTP)
		a.call(1, "root", "POST /ui/api/topic/empty?topic=orders", "", http.StatusOK)
		a.logged("records deleted", "topic=orders partition=0 before_offset=1"+byRootOverHTTP,
			"topic=orders partition=1 before_offset=1"+byRootOverHTTP, "topic=orders partition=2 before_offset=1"+byRootOverHTTP)
		a.call(2, "root", "DELETE /ui/api/group?group=billing", "", http.StatusOK)
		a.logged("group deleted", "group=billing"+byRootOverHTTP)
		a.call(3, "root", "DELETE /ui/api/topic?topic=orders", "", http.StatusOK)
		a.logged("topic deleted", "topic=orders"+byRootOverHTTP)
	})
}

func TestAudit_names_the_user_of_the_control_API(t *testing.T) {
	withAudited(t, 1, func(a *audited) {
		a.call(1, "root", "PUT /v1/cluster_config", `{"upsert": {"log_retention_ms": 99999}}`, http.StatusOK)
		a.logged("configs altered", `type=broker name="" configs=1 keys=log.retention.ms`+byRootOverHTTP)
		a.call(1, "root", "POST /v1/topics/orders/empty", "", http.StatusOK)
		a.logged("records deleted", "topic=orders partition=0 before_offset=1"+byRootOverHTTP)
		a.call(1, "root", "DELETE /v1/groups/billing", "", http.StatusOK)
		a.logged("group deleted", "group=billing"+byRootOverHTTP)
		a.call(1, "root", "DELETE /v1/topics/orders", "", http.StatusOK)
		a.logged("topic deleted", "topic=orders"+byRootOverHTTP)
	})
}

func TestAudit_logs_denied_Kafka_and_HTTP_requests(t *testing.T) {
	withAudited(t, 1, func(a *audited) {
		alice := kadm.NewClient(a.client("alice"))
		testkit.Must(alice.ListTopics(a.t.Context()))
		testkit.Must(alice.ListGroups(a.t.Context()))
		for _, page := range []string{"/ui", "/ui/api/about", "/ui/api/topics", "/ui/api/groups"} {
			a.call(1, "alice", "GET "+page, "", http.StatusOK)
		}
		a.logged("request denied")

		_, _ = alice.DeleteTopic(a.t.Context(), "orders")
		a.logged("request denied",
			"user=User:alice host=127.0.0.1 operation=DELETE resource_type=TOPIC resource=orders request=DeleteTopics")

		for request, want := range map[string]string{
			"GET /config":                                   "ALTER resource_type=CLUSTER resource=kafka-cluster",
			"GET /ui/api/users":                             "DESCRIBE resource_type=CLUSTER resource=kafka-cluster",
			"DELETE /ui/api/group?group=billing":            "DELETE resource_type=GROUP resource=billing",
			"POST /registry/subjects/orders-value/versions": "WRITE resource_type=TOPIC resource=orders",
			"DELETE /registry/subjects/orders-value":        "WRITE resource_type=TOPIC resource=_schemas",
		} {
			a.call(1, "alice", request, `{"schema": "\"string\""}`, http.StatusForbidden)
			withoutQuery, _, _ := strings.Cut(request, "?")
			shown := strings.Replace(withoutQuery, "/registry", "", 1) // as on the registry's own port
			a.logged("request denied", "user=User:alice host=192.0.2.1 operation="+want+` request="`+shown+`"`)
		}
	})
}
