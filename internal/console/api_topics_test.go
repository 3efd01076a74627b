package console_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestTopicsAreListedWithTheirFigures(t *testing.T) {
	withConsole(t, "audit:1 orders:2 payments:3", func(f *fixture) {
		f.produce("audit", 0, "a", strings.Repeat("a", 2000))
		f.produce("orders", 0, "a", "b", "c")
		f.produce("orders", 1, "d", "e")
		f.produce("payments", 2, "f")
		f.commit("billing", "orders", 0, 3)
		f.commit("billing", "payments", 2, 0)
		f.commit("shipping", "orders", 0, 2)
		f.expect("GET topics?sort=lag", `{"total": 3, "skip": 0, "rows": [
			{"name": "orders", "partitions": 2, "replicas": 1, "records": 5, "readers": 2, "lag": 3, "troubled": null},
			{"name": "payments", "partitions": 3, "records": 1, "readers": 1, "lag": 1},
			{"name": "audit", "records": 2, "readers": 0, "lag": 0, "internal": null}]}`)
		for query, want := range map[string]string{
			"": "audit orders payments", "sort=partitions": "payments orders audit", "sort=records": "orders audit payments",
			"sort=bytes": "audit orders payments", "q=S+ORD": "orders", "q=offsets": "",
			"q=offsets&internal=1": "__consumer_offsets",
		} {
			f.expectColumn("GET topics?"+query, "name", want)
		}
		f.expect("GET topic/readers?topic=payments", `{"rows": [{"name": "billing", "lag": 1, "topics": ["payments"]}]}`)
		f.expect("POST topic/empty?topic=orders", `{}`)
		f.produce("orders", 1, "g")
		f.expect("GET topic?topic=orders", `{"records": 1, "list": {"rows": [
			{"partition": 0, "leader": 1, "replicas": [1], "isr": [1], "start": 3, "end": 3},
			{"partition": 1, "start": 2, "end": 3}]}}`)
		f.rejects(http.StatusNotFound, "GET topic?topic=absent", "GET topic/readers?topic=absent")
	})
}

func TestListsHavePagesOfFiftyRows(t *testing.T) {
	withConsole(t, "wide:100", func(f *fixture) {
		for skip, first := range map[string]int{"": 0, "-1": 0, "50": 50, "100": 50, "x": 0} {
			rows := strings.Repeat(", {}", 48)
			f.expect("GET topic?topic=wide&skip="+skip, fmt.Sprintf(
				`{"list": {"total": 100, "skip": %d, "rows": [{"partition": %[1]d}%s, {"partition": %d}]}}`, first, rows, first+49))
		}
	})
}

func TestTopicsAreCreatedChangedAndDeleted(t *testing.T) {
	withConsole(t, "", func(f *fixture) {
		f.expect(`POST topics {"name": "orders", "partitions": 2, "settings": {"segment.ms": "60000"}}`, `{}`)
		f.expect(`POST topics {"name": "`+strings.Repeat("n", 249)+`"}`, `{}`)
		f.rejects(http.StatusBadRequest, `POST topics {"name": "`+strings.Repeat("n", 250)+`"}`, `POST topics {"nme": "a"}`,
			"POST topic/partitions?topic=orders {", "POST topic/settings?topic=orders {")
		f.rejects(http.StatusRequestEntityTooLarge, `POST topics "`+strings.Repeat("n", 16<<20))
		f.rejects(http.StatusConflict, `POST topics {"name": "orders"}`, `POST topics {"name": "a b"}`,
			`POST topic/partitions?topic=orders {"count": 1}`,
			`POST topic/settings?topic=orders {"name": "retention.ms", "value": "long"}`)
		f.expect(`POST topic/partitions?topic=orders {"count": 3}`, `{}`)
		f.expect("GET topic?topic=orders", `{"partitions": 3}`)

		type setting struct {
			Name, Value, Doc string
			Own              bool
		}
		settings := func(query string) (rows []setting) {
			testkit.Check(f.t, json.Unmarshal(f.call("GET topic/settings?topic=orders"+query).Body.Bytes(), &rows))
			return rows
		}
		f.expect(`POST topic/settings?topic=orders {"name": "segment.ms", "value": "70000"}`, `{}`)
		if s := settings(""); s[0] != (setting{"segment.ms", "70000", s[0].Doc, true}) || s[0].Doc == "" ||
			s[1] != (setting{"cleanup.policy", "delete", s[1].Doc, false}) || s[2].Name != "max.message.bytes" {
			f.t.Errorf("the first settings are %+v, want the override and then the common ones", s[:3])
		}
		f.expect(`POST topic/settings?topic=orders {"name": "segment.ms"}`, `{}`)
		if s := settings("&q=segment.ms"); len(s) == 0 || len(s) == len(settings("")) || s[0].Own {
			f.t.Errorf("after the override was removed, the search finds %+v", s)
		}

		f.expect(`POST topic/settings?topic=orders {"name": "cleanup.policy", "value": "compact"}`, `{}`)
		f.rejects(http.StatusConflict, "POST topic/empty?topic=orders")
		f.expect("DELETE topic?topic=orders", `{}`)
		f.rejects(http.StatusNotFound, "GET topic?topic=orders", "DELETE topic?topic=orders")
	})
}

func TestInternalTopicsCannotBeChanged(t *testing.T) {
	withCluster(t, withSchema(), "orders:1", func(f *fixture) {
		f.commit("billing", "orders", 0, 0)
		f.expectColumn("GET topics", "name", "orders")
		for _, topic := range []string{"__consumer_offsets", "_schemas"} {
			f.expect("GET topic?topic="+topic, `{"internal": true}`)
			f.rejects(http.StatusForbidden, "DELETE topic?topic="+topic, "POST topic/empty?topic="+topic,
				"POST topic/partitions?topic="+topic+` {"count": 99}`, "POST records?topic="+topic+" {}")
		}
	})
}

func TestABrokersErrorIsNeverReportedAsSuccess(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.commit("billing", "orders", 0, 0)
		for api, call := range map[string]string{
			"CreateTopics": `POST topics {"name": "new"}`, "DeleteTopics": "DELETE topic?topic=orders",
			"CreatePartitions":        `POST topic/partitions?topic=orders {"count": 2}`,
			"IncrementalAlterConfigs": `POST topic/settings?topic=orders {"name": "retention.ms"}`,
			"DescribeConfigs":         "GET topic/settings?topic=orders",
			"Produce":                 "POST records?topic=orders {}", "Fetch": "POST records/search?topic=orders {}",
			"ListGroups": "GET group?group=billing", "OffsetFetch": "GET group?group=billing",
			"DeleteGroups": "DELETE group?group=billing",
			"OffsetCommit": `POST group/offsets?group=billing {"moves": [{"topic": "orders"}]}`,
		} {
			f.fail(faults.Rule{API: api, Error: "UNKNOWN_SERVER_ERROR"})
			f.rejects(http.StatusConflict, call)
			timeouts := faults.Rule{API: api, Error: "REQUEST_TIMED_OUT"}
			if api == "Fetch" { // it is retried
				timeouts.Times = 1000
			}
			f.fail(timeouts)
			f.rejects(http.StatusBadGateway, call)
		}
	})
}

func TestFiguresOfAStoppedBrokerAreUnknown(t *testing.T) {
	withCluster(t, localcluster.Spec{Brokers: 3}, "", func(f *fixture) {
		testkit.CreateTopic(f.t, f.client, "replicated", 3, 3)
		testkit.CreateTopic(f.t, f.client, "single", 3, 1)
		f.expectColumn("GET disks", "broker", "1 2 3")
		f.expectColumn("GET topics", "troubled", "null null")
		f.commit("billing", "single", 0, 0)
		var lost int
		for n, p := range f.view.Image().Topic("single").Partitions {
			if p.Leader == 3 {
				lost = n
			}
		}
		testkit.Check(f.t, f.brokers.Kill(3))
		time.Sleep(10 * time.Second)

		f.expect("GET topics", `{"rows": [{"name": "replicated", "replicas": 3, "troubled": 3, "records": 0, "bytes": 0},
			{"name": "single", "troubled": 1, "records": -1, "bytes": -1}]}`)
		f.expect("GET groups", `{"rows": [{"name": "billing", "lag": -1, "samples": null}], "problems": null}`)
		f.expectColumn("GET disks", "broker", "1 2")
		if found := f.expect("POST records/search?topic=single {}", `{"rows": []}`); found["problems"] == nil {
			f.t.Error("a search doesn't report the missing partition")
		}
		f.rejects(http.StatusBadGateway, "POST topic/empty?topic=single", "GET records/download?topic=single",
			fmt.Sprint("GET record?topic=single&offset=0&partition=", lost), "GET group/plan?group=billing&to=end",
			"GET group/plan?group=billing&to=%2B1", fmt.Sprintf(`POST records?topic=single {"partition": %d}`, lost))
	})
}

func TestDisksHaveTheSumOfTheirPartitions(t *testing.T) {
	withConsole(t, "orders:2", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.produce("orders", 1, "b")
		const batchBytes = 69
		f.expect("GET topic?topic=orders", fmt.Sprintf(`{"bytes": %d}`, 2*batchBytes))
		f.expect("GET disks", fmt.Sprintf(
			`{"total": 1, "rows": [{"broker": 1, "partitions": 2, "bytes": %d, "problem": null}]}`, 2*batchBytes))
	})
}

func TestSettings_of_internal_topics_cannot_be_changed(t *testing.T) {
	withConsole(t, "orders:1 _schemas:1", func(f *fixture) {
		f.commit("g", "orders", 0, 0)
		const change = ` {"name": "cleanup.policy", "value": "delete"}`
		f.rejects(http.StatusForbidden, "POST topic/settings?topic=__consumer_offsets"+change,
			"POST topic/settings?topic=_schemas"+change)
		f.expect("POST topic/settings?topic=orders"+change, `{}`)
	})
}
