package console_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/base/unread"
	"github.com/kbroker/kbroker/internal/cli/lookup"
	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/lag"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests run in virtual time.

func TestGroup_a_partition_waits_only_for_the_backlog_of_its_own_member(t *testing.T) {
	withConsole(t, "orders:3", func(f *fixture) {
		const backlog = 30
		f.produce("orders", 0, slices.Repeat([]string{"a"}, backlog)...)
		f.produce("orders", 1, "b")
		f.produce("orders", 2, "c")
		for partition := range int32(3) {
			f.commit("g", "orders", partition, 0)
		}
		// Both have the same client ID. The first gets the partitions 0 and 1.
		first := f.join("g", eager(), kgo.InstanceID("first"))
		f.join("g", eager(), kgo.InstanceID("second"))
		time.Sleep(settleTime)

		f.expect("GET about", `{}`) // starts the sampling
		for offset := range int64(backlog - 1) {
			time.Sleep(time.Second)
			testkit.Check(f.t, first.CommitRecords(f.t.Context(), &kgo.Record{Topic: "orders", Offset: offset}))
		}
		f.expect("GET group?group=g", `{"list": {"rows": [{"partition": 2, "waiting": null},
			{"partition": 0, "waiting": null, "stalledMillis": null},
			{"partition": 1, "waiting": true, "stalledMillis": null}]}}`)

		last := []*kgo.Record{{Topic: "orders", Offset: backlog - 1}, {Topic: "orders", Partition: 2}}
		testkit.Check(f.t, first.CommitRecords(f.t.Context(), last...))
		f.expect("GET groups", `{"still": 0, "rows": [{"lag": 1, "stalledMillis": null}]}`)
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 1}`)
		f.expect("GET group?group=g", `{"list": {"rows": [{"partition": 1, "waiting": null}, {}, {}]}}`)
	})
}

// begin opens a transaction with one record in orders.
func (f *fixture) begin(id, value string) *kgo.Client {
	producer := f.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
	testkit.Check(f.t, producer.BeginTransaction())
	testkit.Produce(f.t, producer, &kgo.Record{Topic: "orders", Value: []byte(value)})
	return producer
}

func TestGroup_names_the_open_transaction_that_blocks_it(t *testing.T) {
	withCluster(t, localcluster.Spec{Brokers: 3}, "orders:1", func(f *fixture) {
		testkit.Check(f.t, f.begin("earlier", "committed").EndTransaction(f.t.Context(), kgo.TryCommit))
		time.Sleep(time.Second)        // for the marker at offset 1
		open := f.begin("shop", "one") // offset 2
		f.begin("later", "two")
		f.produce("orders", 0, "three")
		for group, offset := range map[string]int64{"poisoned": 0, "marker": 1, "at": 2, "beyond": 4} {
			f.commit(group, "orders", 0, offset)
			f.join(group, eager(), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		}
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)

		blockedBy := func(group, want string) {
			f.t.Helper()
			f.expect("GET group?group="+group, `{"list": {"rows": [{"blockedBy": `+want+`}]}}`)
		}
		f.expect("GET groups", `{"still": 4}`)
		blockedBy("poisoned", `null`)
		for _, group := range []string{"marker", "at", "beyond"} {
			blockedBy(group, `{"offset": 2, "id": "shop"}`)
		}

		// The group gets the usual time to consume the records that a commit has released.
		testkit.Check(f.t, open.EndTransaction(f.t.Context(), kgo.TryCommit))
		time.Sleep(2 * time.Second)
		f.expectColumn("GET groups?q=stalled", "name", "poisoned")
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 4}`)
		blockedBy("at", `null`)
		blockedBy("beyond", `{"offset": 3, "id": "later"}`)
	})
}

func TestGroup_names_a_transaction_only_to_those_who_may_describe_it(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.begin("shop", "one")
		f.commit("g", "orders", 0, 0)
		f.join("g", eager())
		described := []string{"DESCRIBE GROUP g", "DESCRIBE TOPIC orders", "DESCRIBE TRANSACTIONAL_ID shop"}
		f.allowOnly(described...)
		f.expect("GET about", `{}`)
		time.Sleep(settleTime)
		f.expect("GET group?group=g", `{"list": {"rows": [{"blockedBy": {"offset": 0, "id": "shop"}}]}}`)

		described[2] = "DESCRIBE TRANSACTIONAL_ID other" // for the same console and snapshot
		f.expect("GET group?group=g", `{"list": {"rows": [{"blockedBy": {"offset": 0, "id": null}}]}}`)
	})
}

func TestPlanResume_counts_visible_records_and_stops_at_an_open_transaction(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		testkit.Check(f.t, f.begin("earlier", "aborted").EndTransaction(f.t.Context(), kgo.TryAbort))
		time.Sleep(time.Second) // for the marker at offset 2
		f.produce("orders", 0, "b")
		f.begin("shop", "open") // offset 4
		testkit.Check(f.t, f.begin("later", "undecided").EndTransaction(f.t.Context(), kgo.TryAbort))
		time.Sleep(time.Second)
		f.produce("orders", 0, "c") // offset 7

		const plan = "GET group/plan/resume?group=g&topic=orders&partition=0&offset="
		f.commit("g", "orders", 0, 0)
		f.expect(plan+"3", `{"moves": [{"from": 0, "to": 4, "skipped": 2, "undecided": null, "lag": 4}]}`)
		f.rejects(http.StatusConflict, plan+"4", plan+"7")
		f.rejects(http.StatusNotFound, plan+"8")
		f.commit("g", "orders", 0, 5)
		f.rejects(http.StatusConflict, plan+"3")
		f.expect(plan+"7", `{"moves": [{"from": 5, "to": 8, "skipped": 2, "undecided": 1}]}`)

		f.fail(faults.Rule{API: "DescribeProducers", Error: "NOT_LEADER_OR_FOLLOWER"})
		f.rejects(http.StatusBadGateway, plan+"7")
	})
}

func TestNearbyRecords_mark_what_differs_from_its_neighbors(t *testing.T) {
	withConsole(t, "orders:2", func(f *fixture) {
		f.produce("orders", 0, `{"a": 1}`, "text", "42", `{"a":`, "\x00\x00\x00\x00\x07")
		f.produce("orders", 1, "text", "more text")
		f.expectColumn("GET group/records?topic=orders&partition=0&next=1", "oddities",
			`null ["not JSON"] null null ["unknown schema"]`)
		f.expectColumn("GET group/records?topic=orders&partition=1&next=1", "oddities", "null null")
	})
}

func TestGroup_names_only_commits_that_still_fail(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a", "b")
		member := f.join("g", eager())
		time.Sleep(settleTime)
		commit := func() error { return member.CommitRecords(f.t.Context(), &kgo.Record{Topic: "orders"}) }
		testkit.Must(f.brokers.Control().Fail(f.t.Context(),
			faults.Rule{API: "OffsetCommit", Error: "OFFSET_METADATA_TOO_LARGE", Times: 1}))
		if commit() == nil {
			f.t.Fatal("the commit succeeded despite the fault")
		}
		f.expect("GET group?group=g", `{"noCommit": true, "failingCommits": [{"name": "OFFSET_METADATA_TOO_LARGE",
			"meaning": "A fault or scenario injected this error."}]}`)
		everything := f.handler
		f.allowOnly("DESCRIBE GROUP g", "DESCRIBE TOPIC orders")
		f.expect("GET group?group=g", `{"noCommit": true, "failingCommits": null}`)

		f.handler = everything
		testkit.Check(f.t, commit())
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 1}`)
		f.expect("GET group?group=g", `{"noCommit": null, "failingCommits": null}`)
	})
}

func TestGroup_ignores_commits_that_went_to_another_broker(t *testing.T) {
	withCluster(t, localcluster.Spec{Brokers: 3}, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "a")
		f.join("g", eager())
		time.Sleep(settleTime)

		// This is the last commit that a former coordinator sees. The client then turns to the new one.
		other := int(f.expect("GET group?group=g", `{}`)["coordinator"].(float64))%3 + 1
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Topics = "g", []kmsg.OffsetCommitRequestTopic{{Topic: "orders",
			TopicID: f.view.Image().Topic("orders").ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{}}}}
		resp := testkit.Must(req.RequestWith(f.t.Context(), f.client.Broker(other)))
		if code := resp.Topics[0].Partitions[0].ErrorCode; code != kerr.NotCoordinator.Code {
			f.t.Fatalf("the commit's error code is %d, want NOT_COORDINATOR", code)
		}
		f.expect("GET group?group=g", `{"noCommit": true, "failingCommits": null}`)
	})
}

func TestGroup_is_not_stalled_at_markers_of_a_slow_broker(t *testing.T) {
	const partitions = 40
	withConsole(t, fmt.Sprint("orders:", partitions), func(f *fixture) {
		producer := f.newClient(kgo.TransactionalID("shop"))
		testkit.Check(f.t, producer.BeginTransaction())
		for partition := range int32(partitions) {
			testkit.Produce(f.t, producer, &kgo.Record{Topic: "orders", Partition: partition})
			f.commit("g", "orders", partition, 1)
		}
		testkit.Check(f.t, producer.EndTransaction(f.t.Context(), kgo.TryCommit))
		f.join("g", eager())
		time.Sleep(settleTime)

		f.fail(faults.Rule{API: "Fetch", Delay: 110 * time.Millisecond, Times: faults.Always})
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 0, "rows": [{"lag": 0}]}`)
	})
}

// abort writes an aborted transaction to orders.
func (f *fixture) abort(records, bytesEach int) {
	var all []*kgo.Record
	for range records {
		all = append(all, &kgo.Record{Topic: "orders", Value: make([]byte, bytesEach)})
	}
	testkit.Transact(f.t, f.newClient(kgo.TransactionalID("aborting")), kgo.TryAbort, all...)
	time.Sleep(time.Second) // for the marker
}

// namedByCommand returns the IDs of the transactions that kbroker group describe names for a group at offset 0.
func (f *fixture) namedByCommand(end int64) (ids []string) {
	at := []lag.Position{{ID: lag.ID{Topic: "orders"}, End: end, Lag: end}}
	for _, b := range lookup.BlockingTransactions(f.t.Context(), f.client, at) {
		ids = append(ids, b.BlockedBy.ID)
	}
	return ids
}

func TestGroup_looks_past_aborted_records_as_the_command_does(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.commit("g", "orders", 0, 0)
		f.join("g", eager())
		f.abort(20, 100_000)
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 0, "rows": [{"lag": 0}]}`)

		open := f.begin("shop", "one")
		time.Sleep(settleTime)
		f.expect("GET group?group=g", `{"list": {"rows": [{"blockedBy": {"offset": 21, "id": "shop"}}]}}`)
		expect.Equal(f.t, "transactions that the command names", f.namedByCommand(22), []string{"shop"})

		testkit.Check(f.t, open.EndTransaction(f.t.Context(), kgo.TryAbort))
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 0, "rows": [{"lag": 0}]}`)

		f.produce("orders", 0, "unread")
		f.begin("shop", "two")
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 1}`)
		f.expect("GET group?group=g", `{"list": {"rows": [{"blockedBy": null, "causeUnknown": null}]}}`)
		expect.Equal(f.t, "transactions that the command names behind a record", f.namedByCommand(25), nil)
	})
}

func TestGroup_has_an_unknown_cause_beyond_the_limit_of_the_search(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		const records = unread.MaxBytes/500_000 + 5
		f.commit("g", "orders", 0, 0)
		f.abort(records, 500_000)
		f.begin("shop", "one")
		f.join("g", eager()).PauseFetchTopics("orders")
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)
		f.expect("GET group?group=g", `{"list": {"rows": [{"blockedBy": null, "causeUnknown": true}]}}`)
		expect.Equal(f.t, "transactions that the command names", f.namedByCommand(records+2), nil)
	})
}

func TestGroup_that_has_passed_an_open_transaction_is_not_stalled_at_a_marker(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.begin("shop", "one")
		f.abort(1, 1)
		f.commit("g", "orders", 0, 2)
		f.join("g", eager())
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)
		f.expect("GET groups", `{"still": 0, "rows": [{"lag": 0}]}`)
	})
}

func TestNearbyRecords_count_what_a_restart_skips_and_the_group_can_resume_before_it(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, slices.Repeat([]string{"a"}, 12)...)
		f.abort(2, 1)
		f.produce("orders", 0, "b", "unread") // offsets 15 and 16
		f.commit("g", "orders", 0, 16)

		const records = "GET group/records?topic=orders&partition=0&next=16&from="
		f.expectColumn(records+"0", "lostByRestart.records", "12 11 10 9 8 7 6 5 4 3")
		f.expectColumn(records+"11", "lostByRestart", `{"records":1} {"records":1} {"records":1} {"records":0} null`)
		const plan = "GET group/plan/resume?group=g&topic=orders&partition=0&back=1&offset="
		f.expect(plan+"2", `{"moves": [{"from": 16, "to": 3, "skipped": -10, "undecided": null}]}`)

		f.produce("orders", 0, slices.Repeat([]string{strings.Repeat("c", 900_000)}, 12)...)
		f.commit("g", "orders", 0, 29)
		f.expect(plan+"16", `{"moves": [{"to": 17, "skipped": -12, "undecided": 2}]}`)
		f.expect("POST topic/empty?topic=orders {}", `{}`)
		f.rejects(http.StatusConflict, plan+"2")
	})
}

func TestGroup_without_members_is_unattended_unless_its_offsets_advance(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, slices.Repeat([]string{"a"}, 20)...)
		f.commit("stopped", "orders", 0, 1)
		f.commit("done", "orders", 0, 20)
		f.commit("joined", "orders", 0, 1)
		f.join("joined", eager())
		f.expect("GET about", `{}`) // starts the sampling
		for offset := range int64(5) {
			f.commit("assigning", "orders", 0, offset)
			time.Sleep(5 * time.Second)
		}
		f.expect("GET group?group=stopped", `{"unattended": true}`)
		for _, group := range []string{"done", "joined", "assigning"} {
			f.expect("GET group?group="+group, `{"unattended": null}`)
		}
		time.Sleep(settleTime)
		f.expect("GET group?group=assigning", `{"unattended": true}`)
	})
}
