package console_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/control/faults"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// holdOffset sends an offset of the group g in a new transaction, and returns the function that commits it.
func (f *fixture) holdOffset(id string, partition int32, offset int64) (commit func()) {
	ctx, cl := f.t.Context(), f.newClient(kgo.MaxVersions(kversion.V3_5_0()))
	producer := testkit.Must((&kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 600_000,
		ProducerID: -1, ProducerEpoch: -1}).RequestWith(ctx, cl))
	testkit.Must((&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer.ProducerID,
		ProducerEpoch: producer.ProducerEpoch, Group: "g"}).RequestWith(ctx, cl))
	sent := testkit.Must((&kmsg.TxnOffsetCommitRequest{TransactionalID: id, Group: "g", Generation: -1,
		ProducerID: producer.ProducerID, ProducerEpoch: producer.ProducerEpoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders",
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset}}}},
	}).RequestWith(ctx, cl))
	testkit.Check(f.t, kerr.ErrorForCode(sent.Topics[0].Partitions[0].ErrorCode))
	return func() {
		ended := testkit.Must((&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: producer.ProducerID,
			ProducerEpoch: producer.ProducerEpoch, Commit: true}).RequestWith(ctx, cl))
		testkit.Check(f.t, kerr.ErrorForCode(ended.ErrorCode))
	}
}

func (f *fixture) onlyMember() string {
	return f.expect("GET group?group=g", `{"memberCount": 1}`)["members"].([]any)[0].(map[string]any)["id"].(string)
}

const resetWithEviction = `POST group/offsets?group=g {"evict": true, "moves": [{"topic": "orders", "to": 1}]}`

func TestEviction_changes_nothing_while_a_transaction_holds_an_offset(t *testing.T) {
	withConsole(t, "orders:2", func(f *fixture) {
		f.produce("orders", 0, "a", "b")
		f.commit("g", "orders", 0, 0)
		f.join("g", eager())
		time.Sleep(settleTime)
		commit := f.holdOffset("exited", 1, 0) // a partition without a committed offset, which the reset doesn't name
		f.expect("GET group?group=g", `{"heldOffsets": null}`)

		member, began := f.onlyMember(), time.Now()
		f.rejects(http.StatusConflict, resetWithEviction)
		expect.Equal(f.t, "time waited", time.Since(began).Truncate(time.Second), 5*time.Second)
		f.rejects(http.StatusConflict, `POST group/evict?group=g {"member": "`+member+`"}`)
		expect.Equal(f.t, "member", f.onlyMember(), member)
		f.holdOffset("young", 1, 0)
		f.expect("GET group?group=g", `{"list": {"rows": [{"committed": 0}, {}]}, "heldOffsets": {"partitions": 1,
			"first": {"partition": 1}, "transactions": [{"id": "exited"}]}}`)

		everything := f.handler
		f.allowOnly("DESCRIBE GROUP g", "DESCRIBE TOPIC orders")
		f.expect("GET group?group=g", `{"heldOffsets": {"transactions": [{"id": null}]}}`)
		f.allowOnly("DESCRIBE GROUP g")
		f.expect("GET group?group=g", `{"heldOffsets": null}`)

		f.handler = everything
		time.AfterFunc(time.Second, commit)
		f.expect(resetWithEviction, `{}`)
		f.expect("GET group?group=g", `{"list": {"rows": [{"committed": 1}, {}]}}`)
	})
}

func TestEviction_changes_nothing_if_the_offsets_cannot_be_checked(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.join("g", eager())
		time.Sleep(settleTime)
		member := f.onlyMember()
		f.fail(faults.Rule{API: "OffsetFetch", Error: "COORDINATOR_LOAD_IN_PROGRESS", Skip: 1, Times: 1})
		f.rejects(http.StatusBadGateway, resetWithEviction)
		expect.Equal(f.t, "member", f.onlyMember(), member)
	})
}

func TestEviction_needs_no_moment_without_a_held_offset(t *testing.T) {
	withConsole(t, "orders:2", func(f *fixture) {
		f.join("g", eager())
		time.Sleep(settleTime)
		first, second := f.holdOffset("first", 0, 1), f.holdOffset("second", 1, 1)
		time.AfterFunc(time.Second, func() {
			f.holdOffset("third", 0, 2)
			first()
			f.holdOffset("fourth", 1, 2)
			second()
		})
		f.expect(resetWithEviction, `{}`)
	})
}

// With librdkafka, an application usually sends the positions of all its partitions, also of those without new records.
func TestEviction_accepts_transactions_that_keep_sending_the_same_offset(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.commit("g", "orders", 0, 0)
		f.join("g", eager())
		time.Sleep(settleTime)
		first := f.holdOffset("first", 0, 0)
		time.AfterFunc(time.Second, func() {
			f.holdOffset("second", 0, 0)
			first()
		})
		f.expect(resetWithEviction, `{}`)

		// The end of another transaction doesn't release an offset that the second one still holds.
		time.Sleep(settleTime)
		time.AfterFunc(time.Second, f.holdOffset("third", 0, 1))
		f.rejects(http.StatusConflict, resetWithEviction)
	})
}

// Such an application is stalled by the record, so the page must still offer to skip it.
func TestGroup_that_retries_a_record_in_short_transactions_is_not_held(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "bad")
		f.commit("g", "orders", 0, 0)
		f.join("g", eager())
		f.expect("GET about", `{}`) // starts the sampling
		time.Sleep(settleTime)
		f.holdOffset("retrying", 0, 1)
		f.expect("GET groups", `{"still": 1}`)
		f.expect("GET group?group=g", `{"heldOffsets": null}`)

		time.Sleep(settleTime)
		f.expect("GET group?group=g", `{"heldOffsets": {"transactions": [{"id": "retrying"}]}}`)
	})
}
