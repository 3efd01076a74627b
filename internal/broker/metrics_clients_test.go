package broker_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestMetrics_of_requests_and_topics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		b, admin := c.Broker(1), kadm.NewClient(cl)

		expectChanges(t, b, changes{
			`kbroker_requests_total api="Produce",result="NONE"`:   becomes(3),
			`kbroker_request_duration_seconds_count api="Produce"`: becomes(3),
			`kbroker_request_bytes_total api="Produce"`:            rises,
			`kbroker_response_bytes_total api="Produce"`:           rises,
			`kbroker_memory_budget_used_bytes budget="records"`:    rises,
			`kbroker_memory_budget_bytes budget="records"`:         stays(localcluster.DefaultMemoryBudget),
			"kbroker_build_info":                                   stays(1),
			"kbroker_topic_messages_in_total":                      becomes(3),
			"kbroker_topic_bytes_in_total":                         rises,
			"kbroker_log_end_offset":                               becomes(3),
			"kbroker_log_size_bytes":                               rises,
			"kafka_topic_partition_current_offset":                 becomes(3),
		}, func() { produceBytes(t, cl, 2, 500_000) })

		expectChanges(t, b, changes{
			"kbroker_connections":                rises,
			"kbroker_connections_accepted_total": rises,
			"kbroker_topic_bytes_out_total":      rises,
			"kbroker_parked_requests":            becomes(1),
		}, func() { testkit.Poll(t, consumeOrders(t, c), 3) })

		expectChanges(t, b, changes{"kafka_topic_partition_oldest_offset": becomes(2)}, func() {
			testkit.Must(admin.DeleteRecords(t.Context(), ordersAt(2)))
		})
		expectChanges(t, b, changes{
			"kafka_topic_partitions":         becomes(3),
			"kafka_topic_partition_replicas": becomes(3),
			"kbroker_partition_replicas":     becomes(3),
			"kbroker_partition_leaders":      becomes(3),
			"kbroker_raft_committed_offset":  rises,
			"kbroker_raft_applied_offset":    rises,
		}, func() { testkit.Must(admin.UpdatePartitions(t.Context(), 3, "orders")) })
	})
}

func ordersAt(offset int64) kadm.Offsets {
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, offset, -1)
	return offsets
}

func TestMetrics_of_groups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		b := c.Broker(1)
		commit := func(group string, offset int64) {
			testkit.Check(t, kadm.NewClient(cl).CommitAllOffsets(t.Context(), group, ordersAt(offset)))
		}
		produceBytes(t, cl, 4, 1)

		expectChanges(t, b, changes{
			"kafka_consumergroup_current_offset":     becomes(2),
			"kafka_consumergroup_current_offset_sum": becomes(2),
			"kafka_consumergroup_lag":                becomes(3),
			"kafka_consumergroup_lag_sum":            becomes(3),
			`kbroker_consumergroups state="Empty"`:   becomes(1),
		}, func() { commit("billing", 2) })

		expectChanges(t, b, changes{
			"kafka_consumergroup_members":           becomes(1),
			`kbroker_consumergroups state="Stable"`: becomes(1),
		}, func() { consumeOrders(t, c, kgo.ConsumerGroup("billing")) })

		expectChanges(t, b, changes{"kbroker_metrics_left_out": becomes(1)}, func() {
			commit("a\x01", 0)
			commit(`a\x01`, 0) // the same label
		})
	})
}

func TestMetrics_of_transactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := startCluster(t, localcluster.Spec{Brokers: 1})
		producer := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial), kgo.TransactionalID("shop"))

		expectChanges(t, c.Broker(1), changes{
			"kbroker_transactions_open":                 becomes(1),
			"kbroker_transaction_oldest_open_seconds":   rises,
			`kbroker_transactional_ids state="Ongoing"`: becomes(1),
		}, func() {
			testkit.Check(t, producer.BeginTransaction())
			produceBytes(t, producer, 1, 1)
		})
		expectChanges(t, c.Broker(1), changes{
			"kbroker_transactions_open":               becomes(0),
			"kbroker_transaction_oldest_open_seconds": becomes(0),
		}, func() { testkit.Check(t, producer.EndTransaction(t.Context(), kgo.TryCommit)) })
	})
}

func TestMetrics_of_logins_and_connection_limits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const connectionLimit = 10
		c, err := localcluster.Start(t.Context(), localcluster.Spec{InProcess: true,
			Flags:    map[string][]string{"user": {"alice:secret"}},
			Settings: map[string]string{"connections.max.reauth.ms": "5000", "max.connections.per.ip": "10"}})
		testkit.Check(t, err)
		t.Cleanup(func() { testkit.Check(t, c.Close()) })
		b := c.Broker(1)

		conn := testkit.Must(c.Dial(t.Context(), "tcp", c.Addr(1)))
		defer conn.Close()
		expectChanges(t, b, changes{`kbroker_logins_total result="succeeded"`: becomes(1)}, func() {
			testkit.Must(testkit.Exchange(conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}))
			testkit.Must(testkit.Exchange(conn,
				&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte("\x00alice\x00secret")}))
		})
		expectChanges(t, b, changes{`kbroker_logins_total result="expired"`: becomes(1)}, func() {
			time.Sleep(6 * time.Second)
			_, _ = testkit.Exchange(conn, kmsg.NewPtrMetadataRequest()) // the broker closes the connection
		})
		expectChanges(t, b, changes{`kbroker_logins_total result="failed"`: rises}, func() {
			cl := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.Dialer(c.Dial),
				kgo.SASL(plain.Auth{User: "alice", Pass: "wrong"}.AsMechanism()))
			if cl.Ping(t.Context()) == nil {
				t.Fatal("a wrong password was accepted")
			}
		})
		expectChanges(t, b, changes{"kbroker_connections_refused_total": rises}, func() {
			for range connectionLimit + 1 {
				conn := testkit.Must(c.Dial(t.Context(), "tcp", c.Addr(1)))
				t.Cleanup(func() { conn.Close() })
			}
		})
	})
}

func TestMetrics_of_the_schema_registry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, cl := startCluster(t, localcluster.Spec{Brokers: 1})
		b := c.Broker(1)
		register := func(schema string) {
			send(t, b, http.MethodPost, "/registry/subjects/orders-value/versions", `{"schema": "\"`+schema+`\""}`)
		}

		expectChanges(t, b, changes{
			"kbroker_registry_subjects":            becomes(1),
			"kbroker_registry_versions":            becomes(2),
			`kbroker_registry_schemas type="AVRO"`: becomes(2),
		}, func() {
			register("int")
			register("long")
		})
		expectChanges(t, b, changes{`kbroker_registry_refusals_total code="40401"`: becomes(1)}, func() {
			get(t, b, "/registry/subjects/none/versions")
		})
		expectChanges(t, b, changes{"kbroker_schema_validation_rejected_records_total": becomes(1)}, func() {
			configureOrders(t, cl, "confluent.value.schema.validation=true")
			if cl.ProduceSync(t.Context(), kgo.StringRecord("no schema")).FirstErr() == nil {
				t.Fatal("a record without a schema was accepted")
			}
		})
	})
}
