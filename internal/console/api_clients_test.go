package console_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestClients_are_listed_across_brokers_without_the_control_API(t *testing.T) {
	withCluster(t, localcluster.Spec{Brokers: 3}, "orders:3 salaries:1", func(f *fixture) {
		f.cfg.Journal = nil
		f.serve(httpauth.Config{})
		for partition := range int32(3) {
			f.produce("orders", partition, strings.Repeat("x", 1000))
		}
		payroll := f.newClient(kgo.ClientID("payroll"), kgo.SoftwareNameAndVersion("old", "0.9"))
		testkit.Produce(f.t, payroll, &kgo.Record{Topic: "salaries", Value: make([]byte, 9000)},
			&kgo.Record{Topic: "orders"})
		testkit.Poll(f.t, f.newClient(kgo.ClientID("reader"), kgo.ConsumeTopics("orders")), 4)

		// The brokers' own connections, which replicate these records, aren't listed.
		f.expectColumn("GET clients", "clientId", "payroll app reader kbroker-console")
		f.expect("GET clients?q=old+0.9", `{"rows": [{"clientId": "payroll", "principal": "User:ANONYMOUS",
			"software": [{"name": "old", "version": "0.9"}], "topics": [{"topic": "salaries"}, {"topic": "orders"}]}]}`)
		f.expect("GET topic/producers?topic=orders", `{"problems": null, "rows": [
			{"clientId": "app", "producedBytes": 3210}, {"clientId": "payroll", "producedBytes": 68}]}`)
		f.rejects(http.StatusNotFound, "GET topic/producers?topic=absent")

		f.allowOnly("DESCRIBE CLUSTER kafka-cluster", "DESCRIBE TOPIC orders")
		f.expect("GET about", `{"clients": true}`)
		f.expect("GET clients?q=orders", `{"rows": [{"clientId": "app"},
			{"clientId": "payroll", "producedBytes": 68, "topics": [{"topic": "orders"}]}, {"clientId": "reader"}]}`)
		f.expectColumn("GET clients?q=salaries", "clientId", "")

		time.Sleep(61 * time.Second)
		f.expectColumn("GET topic/producers?topic=orders", "clientId", "")
		f.allowOnly()
		f.expect("GET about", `{"clients": false}`)
	})
}

func TestClients_name_the_broker_that_does_not_respond(t *testing.T) {
	withCluster(t, localcluster.Spec{Brokers: 3}, "", func(f *fixture) {
		f.fail(faults.Rule{API: "DescribeCluster", Broker: new(int32(2)), NoAnswer: true})
		f.expect("GET clients?q=console", `{"rows": [{"connections": 2}],
			"problems": ["The clients of broker 2 are missing: it is not responding."]}`)
	})
}

func TestClients_show_throttling_and_the_bytes_of_a_share_group(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		worker := f.newClient(kgo.ClientID("worker"), kgo.ShareGroup("jobs"), kgo.ConsumeTopics("orders"))
		time.Sleep(10 * time.Second) // a share group starts at the end
		testkit.Must(f.brokers.Control().Fail(f.t.Context(), faults.Rule{API: "Produce", Throttle: 2 * time.Second}))
		f.produce("orders", 0, "a")
		testkit.Poll(f.t, worker, 1)
		f.expect("GET clients?q=orders", `{"rows": [{"clientId": "app", "producedBytes": 69, "throttleMillis": 2000},
			{"clientId": "worker", "fetchedBytes": 69, "throttleMillis": null}]}`)
	})
}
