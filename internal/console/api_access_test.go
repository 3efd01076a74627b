package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestEachCallNeedsKafkasPermissions(t *testing.T) {
	withConsole(t, "orders:1 copies:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.commit("g", "orders", 0, 0)
		const cluster = " CLUSTER kafka-cluster"
		for _, c := range []struct{ call, needs string }{
			{"GET topic?topic=orders", "DESCRIBE TOPIC orders"},
			{"GET topic/readers?topic=orders", "DESCRIBE TOPIC orders"},
			{"GET topic/producers?topic=orders", "DESCRIBE TOPIC orders,DESCRIBE" + cluster},
			{"GET topic/settings?topic=orders", "DESCRIBE_CONFIGS TOPIC orders"},
			{`POST topic/settings?topic=orders {"name": "retention.ms"}`, "ALTER_CONFIGS TOPIC orders"},
			{`POST topic/partitions?topic=orders {"count": 2}`, "ALTER TOPIC orders"},
			{`POST topics {"name": "a"}`, "CREATE TOPIC a"},
			{`POST topics {"name": "b"}`, "CREATE" + cluster},
			{"POST records/search?topic=orders {}", "READ TOPIC orders"},
			{`POST records/outcomes?topic=orders {"0": [0]}`, "READ TOPIC orders"},
			{"GET records/download?topic=orders", "READ TOPIC orders"},
			{"GET record?topic=orders&partition=0&offset=0", "READ TOPIC orders"},
			{`POST records?topic=copies {"again": {"topic": "orders"}}`, "WRITE TOPIC copies,READ TOPIC orders"},
			{"GET group?group=g", "DESCRIBE GROUP g"},
			{"GET group/plan?group=g&topic=orders&to=end", "DESCRIBE GROUP g,DESCRIBE TOPIC orders"},
			{"GET group/records?topic=orders&partition=0&next=0", "READ TOPIC orders"},
			{"GET group/plan/resume?group=g&topic=orders&partition=0&offset=0", "DESCRIBE GROUP g,READ TOPIC orders"},
			{`POST group/offsets?group=g {"moves": [{"topic": "orders"}]}`, "READ GROUP g,READ TOPIC orders"},
			{"DELETE group?group=g", "DELETE GROUP g"},
			{"POST topic/empty?topic=orders", "DELETE TOPIC orders"},
			{"DELETE topic?topic=orders", "DELETE TOPIC orders"},
			{"GET disks", "DESCRIBE" + cluster}, {"GET users", "DESCRIBE" + cluster}, {"GET rights", "DESCRIBE" + cluster},
			{"GET requests", "ALTER" + cluster}, {"GET request?number=1", "ALTER" + cluster},
			{"GET requests/revised?number=1", "ALTER" + cluster}, {"GET clients", "DESCRIBE" + cluster},
		} {
			needs := strings.Split(c.needs, ",")
			for i := range needs {
				f.allowOnly(slices.Concat(needs[:i], needs[i+1:])...)
				f.rejects(http.StatusForbidden, c.call)
			}
			f.allowOnly(needs...)
			if w := f.call(c.call); w.Code != http.StatusOK {
				f.t.Errorf("%s with %s: %d %s", c.call, c.needs, w.Code, w.Body)
			}
		}
	})
}

func TestListsOmitWhatTheCallerMayNotDescribe(t *testing.T) {
	withConsole(t, "orders:1 salaries:1", func(f *fixture) {
		f.produce("salaries", 0, "a")
		for _, group := range []string{"billing", "payroll"} {
			f.commit(group, "orders", 0, 0)
			f.commit(group, "salaries", 0, 0)
		}
		f.allowOnly("DESCRIBE TOPIC orders", "DESCRIBE GROUP billing")
		f.expect("GET groups", `{"rows": [{"name": "billing", "topics": ["orders"], "lag": 0, "samples": null}]}`)
		f.expect("GET topics?internal=1&sort=lag", `{"rows": [{"name": "orders", "readers": 1}]}`)
		f.expect("GET group?group=billing", `{"samples": null, "list": {"rows": [{"topic": "orders"}]}}`)
		f.expect("GET group/plan?group=billing&to=end", `{"moves": [{"topic": "orders"}]}`)
		f.rejects(http.StatusForbidden, "GET topic?topic=absent", "GET group?group=absent")
		_, inlined, _ := strings.Cut(f.call("GET /ui").Body.String(), `id="answers">`)
		if !strings.Contains(inlined, `"orders"`) || strings.Contains(inlined, "salaries") {
			f.t.Errorf("the page ends with %s", inlined)
		}
	})
}

func TestChangesNeedAWritableConsoleAndJSON(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		w := httptest.NewRecorder()
		f.handler.ServeHTTP(w, httptest.NewRequest(http.MethodDelete, "/ui/api/topic?topic=orders", nil))
		if w.Code != http.StatusUnsupportedMediaType {
			f.t.Errorf("without a content type, the status is %d", w.Code)
		}
		f.cfg.Writes = false
		f.serve(httpauth.Config{})
		f.rejects(http.StatusForbidden, "POST topics", "DELETE topic", "POST topic/settings", "POST topic/partitions",
			"POST topic/empty", "POST records", "POST group/offsets", "POST group/evict", "DELETE group")
		f.expect("GET topic?topic=orders", `{}`)
	})
}

func TestAboutListsTheAvailableFeatures(t *testing.T) {
	withConsole(t, "", func(f *fixture) {
		f.expect("GET about", `{"version": "1.2.3", "node": 1, "user": null, "writes": true, "tests": true, "schemas": true,
			"security": false, "follows": false, "links": false}`)
		f.cfg.Follows, f.cfg.Authorizer = true, true
		f.allowOnly()
		f.expect("GET about", `{"user": "alice", "tests": false, "follows": false, "security": true}`)
		f.allowOnly("ALTER CLUSTER kafka-cluster")
		f.expect("GET about", `{"tests": true, "follows": true, "links": false}`)
		f.cfg.Journal, f.cfg.Registry, f.cfg.Authorizer, f.cfg.Users = nil, nil, false, []string{"alice"}
		f.serve(httpauth.Config{})
		f.expect("GET about", `{"tests": false, "schemas": false, "follows": true, "security": true}`)
		f.rejects(http.StatusNotFound, "GET requests")
		f.expectColumn("GET clients?q=kbroker-console", "clientId", "kbroker-console")
	})
}

func TestTheSessionChangesWithTheCluster(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		first := encode(f.expect("GET about", `{}`)["session"])
		f.expect("GET about", `{"session": `+first+`}`)
		f.fail(faults.Rule{API: "DescribeConfigs", Delay: 5 * time.Second})
		time.AfterFunc(time.Second, f.endView)
		f.rejects(http.StatusServiceUnavailable, "GET topic/settings?topic=orders", "GET about")
		f.newView()
		if encode(f.expect("GET about", `{}`)["session"]) == first {
			f.t.Error("the session is unchanged")
		}
	})
}

func TestUsersAndACLsAreListed(t *testing.T) {
	spec := localcluster.Spec{Settings: map[string]string{"super.users": "User:ANONYMOUS",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}}
	withCluster(t, spec, "", func(f *fixture) {
		testkit.Must(f.admin.AlterUserSCRAMs(f.t.Context(), nil,
			[]kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}))
		f.expect("GET about", `{"security": true}`)
		testkit.Must(f.admin.CreateACLs(f.t.Context(), kadm.NewACLs().Deny("User:bob").DenyHosts("*").Groups("pay").
			Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternPrefixed)))
		testkit.Must(f.admin.CreateACLs(f.t.Context(), kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").
			Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral)))
		f.cfg.Users, f.cfg.Authorizer = []string{"carol"}, true
		f.serve(httpauth.Config{})
		f.expectColumn("GET users", "name", "bob carol")
		f.expectColumn("GET users?q=user:c", "name", "carol")
		f.expect("GET rights", `{"obeyed": true, "rows": [
			{"principal": "User:alice", "allowed": true, "operation": "WRITE", "name": "orders", "prefixed": false},
			{"principal": "User:bob", "allowed": false, "resource": "GROUP", "name": "pay", "prefixed": true}]}`)
		f.expectColumn("GET rights?q=group", "principal", "User:bob")
	})
}

func TestRequests_name_the_APIs_whose_earlier_requests_are_missing(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.expect("GET requests?api=Produce", `{"rows": [], "unrecorded": ["Produce"]}`)
	})
}

func TestRequestsAreListedWithoutSuccessfulPolls(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.expect("GET requests", `{"rows": [], "unrecorded": null}`) // from now on, fetches are recorded too
		f.produce("orders", 0, "a")
		f.commit("billing", "orders", 0, 0)
		broker := f.client.Broker(1)
		for _, offset := range []int64{0, 99} { // the second is out of range
			fetch := testkit.FetchRequest("orders", offset)
			fetch.Topics[0].TopicID = f.view.Image().Topic("orders").ID
			testkit.Must(broker.Request(f.t.Context(), fetch))
		}
		time.Sleep(time.Second)
		const list = "GET requests?topic=orders&"
		f.expect(list+"api=OffsetCommit",
			`{"more": false, "rows": [{"topics": ["orders"], "groups": ["billing"], "request": null}]}`)
		f.expectColumn(list+"q=fetch", "errors", `["OFFSET_OUT_OF_RANGE"]`)
		f.expectColumn(list+"q=fetch&polls=1", "api", "Fetch Fetch")
		f.expectColumn(list+"api=Fetch", "api", "Fetch Fetch")
		f.expectColumn(list+"q=produce", "api", "Produce")
		failed := f.expect(list+"failed=1", `{"rows": [{"api": "Fetch"}]}`)
		number := int(failed["rows"].([]any)[0].(map[string]any)["number"].(float64))
		f.expect(fmt.Sprint(list, "after=", number), fmt.Sprintf(`{"rows": [], "newest": %d}`, number))
		f.expectColumn(fmt.Sprint(list, "api=Fetch&before=", number), "errors", "null")
		f.expect(fmt.Sprint("GET request?number=", number), `{"api": "Fetch", "request": {}, "topics": ["orders"],
			"explained": [{"name": "OFFSET_OUT_OF_RANGE", "retriable": false}]}`)
		f.rejects(http.StatusNotFound, "GET request?number=99999")
		f.rejects(http.StatusBadRequest, "GET request?number=x")
		f.expectColumn("GET clients?q=app", "clientId", "app")
		f.expectColumn("GET clients?q=nobody", "clientId", "")

		for range 50 {
			f.produce("orders", 0, "b")
		}
		time.Sleep(time.Second)
		f.expect(list+"api=Produce", `{"more": true, "rows": [{}`+strings.Repeat(", {}", 49)+`]}`)
		errors := f.expect("GET words", `{}`)["errors"].([]any)
		if !slices.ContainsFunc(errors, func(e any) bool {
			return hasFields(e, map[string]any{"name": "NOT_COORDINATOR", "retriable": true})
		}) {
			f.t.Error("forms don't offer NOT_COORDINATOR as a retriable error")
		}
	})
}
