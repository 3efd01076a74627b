package kbrokertest_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

// txnKit sends requests like a producer of one of the two protocols.
type txnKit struct {
	t  *testing.T
	b  *kbrokertest.Broker
	cl *kgo.Client
}

// who is a transactional id and its producer.
type who struct {
	id       string
	producer int64
	epoch    int16
	sequence int32
}

// newTxnKit connects to a broker. produce, commit and end are the highest versions of Produce, TxnOffsetCommit and
// EndTxn to use.
func newTxnKit(t *testing.T, b *kbrokertest.Broker, produce, commit, end int16) *txnKit {
	t.Helper()
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(0, produce)
	versions.SetMaxKeyVersion(24, 3)
	versions.SetMaxKeyVersion(28, commit)
	versions.SetMaxKeyVersion(26, end)
	k := &txnKit{t, b, client(t, b, kgo.MaxVersions(versions))}
	// Every client begins with this request. It creates the coordinators' topics.
	coordinatorOf(t, k.cl, 0, "g")
	coordinatorOf(t, k.cl, 1, "x")
	return k
}

func firstProtocol(t *testing.T, b *kbrokertest.Broker) *txnKit  { return newTxnKit(t, b, 11, 4, 4) }
func secondProtocol(t *testing.T, b *kbrokertest.Broker) *txnKit { return newTxnKit(t, b, 12, 5, 5) }

func (k *txnKit) init(id string, timeoutMillis int32) who {
	k.t.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &id, timeoutMillis
	resp := ask[*kmsg.InitProducerIDResponse](k.t, k.cl, req)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		k.t.Fatalf("InitProducerId of %s: %v", id, err)
	}
	return who{id: id, producer: resp.ProducerID, epoch: resp.ProducerEpoch}
}

func (k *txnKit) add(w who, topic string, partitions ...int32) error {
	k.t.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = w.id, w.producer, w.epoch
	req.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}}
	return kerr.ErrorForCode(ask[*kmsg.AddPartitionsToTxnResponse](k.t, k.cl, req).Topics[0].Partitions[0].ErrorCode)
}

// send appends a record as part of the transaction.
func (k *txnKit) send(w *who, topic string, partition int32, value string) error {
	k.t.Helper()
	req := testkit.ProduceRequest(topic, partition, -1, batch.NewBuilder().SetProducer(w.producer, w.epoch, w.sequence).
		SetTransactional().Append(time.Now().UnixMilli(), nil, []byte(value)).Build())
	req.TransactionID = &w.id
	err := kerr.ErrorForCode(ask[*kmsg.ProduceResponse](k.t, k.cl, req).Topics[0].Partitions[0].ErrorCode)
	if err == nil {
		w.sequence++
	}
	return err
}

// commit commits a group's offset in partition 0 as part of the transaction.
func (k *txnKit) commit(w who, group, topic string, offset int64) error {
	k.t.Helper()
	req, p := kmsg.NewPtrTxnOffsetCommitRequest(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = w.id, w.producer, w.epoch
	req.Group, req.Generation, p.Offset = group, -1, offset
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic,
		Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{p}}}
	return kerr.ErrorForCode(ask[*kmsg.TxnOffsetCommitResponse](k.t, k.cl, req).Topics[0].Partitions[0].ErrorCode)
}

// end ends the transaction, and stores the producer id and epoch that the client must use from then on.
func (k *txnKit) end(w *who, commit bool) error {
	k.t.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = w.id, w.producer, w.epoch, commit
	resp := ask[*kmsg.EndTxnResponse](k.t, k.cl, req)
	if resp.Version >= 5 && resp.ErrorCode == 0 {
		w.producer, w.epoch, w.sequence = resp.ProducerID, resp.ProducerEpoch, 0
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (k *txnKit) describe(id string) kmsg.DescribeTransactionsResponseTransactionState {
	k.t.Helper()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	return ask[*kmsg.DescribeTransactionsResponse](k.t, k.cl, req).TransactionStates[0]
}

// ends returns a partition's last stable offset and high watermark.
func (k *txnKit) ends(topic string, partition int32) (stable, high int64) {
	k.t.Helper()
	for _, isolation := range []int8{0, 1} {
		req := testkit.ListOffsetsRequest(topic, partition, -1)
		req.IsolationLevel = isolation
		stable, high = ask[*kmsg.ListOffsetsResponse](k.t, k.cl, req).Topics[0].Partitions[0].Offset, max(high, stable)
	}
	return stable, max(high, stable)
}

// committed returns the values that a read_committed consumer sees in a topic, sorted, up to the current end of its
// partitions.
func committed(t *testing.T, b *kbrokertest.Broker, topic string) (values []string) {
	t.Helper()
	cl := client(t, b, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	records, troubles := testkit.ReadUpTo(t, patience, cl, stableOffsets(t, cl, topic))
	testkit.Check(t, troubles)
	for _, r := range records {
		if !r.Attrs.IsControl() {
			values = append(values, string(r.Value))
		}
	}
	slices.Sort(values)
	return values
}

func TestTransactions_TXN_01_the_coordinator_is_where_the_id_hashes_to(t *testing.T) {
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir))
	k := secondProtocol(t, b)
	k.init("foo", 60000)
	topics, err := kadm.NewClient(k.cl).ListTopicsWithInternal(t.Context())
	if err != nil || len(topics["__transaction_state"].Partitions) != 50 {
		t.Fatalf("ListTopics: got %v, %v, want __transaction_state with 50 partitions", topics, err)
	}
	for p := range int32(50) {
		_, high := k.ends("__transaction_state", p)
		if want := int64(0); p == 24 { // "foo".hashCode() is 101574
			if high != 1 {
				t.Fatalf("partition 24 ends at %d, want 1", high)
			}
		} else if high != want {
			t.Fatalf("partition %d ends at %d, want 0", p, high)
		}
	}
}

func TestTransactions_TXN_30_many_partitions_and_groups_commit_or_abort_atomically(t *testing.T) {
	for _, c := range []struct {
		name   string
		kit    func(*testing.T, *kbrokertest.Broker) *txnKit
		commit bool
	}{{"first protocol, committed", firstProtocol, true}, {"first protocol, aborted", firstProtocol, false},
		{"second protocol, committed", secondProtocol, true}, {"second protocol, aborted", secondProtocol, false}} {
		t.Run(c.name, func(t *testing.T) {
			b := kbrokertest.Start(t)
			k := c.kit(t, b)
			testkit.CreateTopic(t, k.cl, "t", 12, 1)
			testkit.CreateTopic(t, k.cl, "u", 3, 1)
			w := k.init("x", 60000)
			var want []string
			for i := range int32(12) {
				w.sequence = 0
				if strings.HasPrefix(c.name, "first") {
					testkit.Check(t, k.add(w, "t", i))
				}
				testkit.Check(t, k.send(&w, "t", i, fmt.Sprint("v", i)))
				want = append(want, fmt.Sprint("v", i))
			}
			for _, group := range []string{"g", "h"} {
				if strings.HasPrefix(c.name, "first") {
					req := kmsg.NewPtrAddOffsetsToTxnRequest()
					req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = w.id, w.producer, w.epoch, group
					testkit.Check(t, kerr.ErrorForCode(ask[*kmsg.AddOffsetsToTxnResponse](t, k.cl, req).ErrorCode))
				}
				testkit.Check(t, k.commit(w, group, "u", 7))
			}
			if got := committed(t, b, "t"); len(got) != 0 {
				t.Fatalf("committed records before EndTxn: got %v, want none", got)
			}
			testkit.Check(t, k.end(&w, c.commit))
			if !c.commit {
				want = nil
			}
			slices.Sort(want)
			// The response waited for the markers, so a consumer now sees all records.
			if got := committed(t, b, "t"); !slices.Equal(got, want) {
				t.Fatalf("committed records: got %v, want %v", got, want)
			}
			for _, group := range []string{"g", "h"} {
				offsets, err := kadm.NewClient(k.cl).FetchOffsets(t.Context(), group)
				testkit.Check(t, err)
				o, ok := offsets.Lookup("u", 0)
				if ok != c.commit || ok && o.At != 7 {
					t.Errorf("the offset of group %s: got %v, found=%t, want 7 after a commit and none after an abort",
						group, o.At, ok)
				}
			}
		})
	}
}

func TestTransactions_TXN_36_TXN_27_open_transaction_continues_on_a_new_connection_after_a_restart(t *testing.T) {
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir))
	k := secondProtocol(t, b)
	testkit.CreateTopic(t, k.cl, "t", 1, 1)
	w := k.init("x", 60000)
	testkit.Check(t, k.send(&w, "t", 0, "before"))
	b.Stop()
	b = kbrokertest.Start(t, kbrokertest.Dir(dir))
	k = secondProtocol(t, b)
	if state := k.describe("x"); state.State != "Ongoing" || state.ProducerEpoch != w.epoch {
		t.Fatalf("the transaction after the restart: got %+v, want Ongoing in epoch %d", state, w.epoch)
	}
	if stable, high := k.ends("t", 0); stable != 0 || high != 1 {
		t.Fatalf("last stable offset %d, high watermark %d, want 0 and 1", stable, high)
	}
	testkit.Check(t, k.send(&w, "t", 0, "after"))
	before := w
	testkit.Check(t, k.end(&w, true))
	expect.RequireEqual(t, "committed records", committed(t, b, "t"), []string{"after", "before"})
	// Repeat the same request over another connection.
	again := before
	testkit.Check(t, secondProtocol(t, b).end(&again, true))
	if again.epoch != w.epoch || again.producer != w.producer {
		t.Fatalf("the producer after a repeated EndTxn: got %+v, want %+v", again, w)
	}
}

func TestTransactions_TXN_23_deleted_topic_does_not_block_completion(t *testing.T) {
	b := kbrokertest.Start(t)
	k := secondProtocol(t, b)
	testkit.CreateTopic(t, k.cl, "t", 1, 1)
	testkit.CreateTopic(t, k.cl, "gone", 2, 1)
	w := k.init("x", 60000)
	testkit.Check(t, k.send(&w, "t", 0, "a"))
	w.sequence = 0
	testkit.Check(t, k.send(&w, "gone", 1, "b"))
	if _, err := kadm.NewClient(k.cl).DeleteTopic(t.Context(), "gone"); err != nil {
		t.Fatal(err)
	}
	testkit.Check(t, k.end(&w, true))
	until(t, "the transaction is complete", func() bool { return k.describe("x").State == "CompleteCommit" })
	expect.RequireEqual(t, "committed records", committed(t, b, "t"), []string{"a"})
}

func TestTransactions_TXN_23_deleted_offsets_topic_does_not_block_completion(t *testing.T) {
	b := kbrokertest.Start(t)
	k := secondProtocol(t, b)
	testkit.CreateTopic(t, k.cl, "t", 1, 1)
	w := k.init("x", 60000)
	testkit.Check(t, k.commit(w, "g", "t", 0))
	if _, err := kadm.NewClient(k.cl).DeleteTopic(t.Context(), "__consumer_offsets"); err != nil {
		t.Fatal(err)
	}
	testkit.Check(t, k.end(&w, true))
	until(t, "the transaction is complete", func() bool { return k.describe("x").State == "CompleteCommit" })
}

func TestTransactions_TXN_25_TXN_10_timed_out_transaction_is_aborted_and_its_producer_fenced(t *testing.T) {
	b := kbrokertest.Start(t)
	k := secondProtocol(t, b)
	testkit.CreateTopic(t, k.cl, "t", 1, 1)
	w := k.init("x", 50)
	b.Clock().Freeze(t) // the transaction must not time out before it has a record
	testkit.Check(t, k.send(&w, "t", 0, "a"))
	b.Clock().Resume(t)
	until(t, "the last stable offset has moved on",
		func() bool { stable, high := k.ends("t", 0); return high == 2 && stable == 2 })
	until(t, "the abort is complete", func() bool { return k.describe("x").State == "CompleteAbort" })
	if state := k.describe("x"); state.ProducerEpoch != w.epoch+1 {
		t.Fatalf("the producer epoch after the abort: got %d, want %d", state.ProducerEpoch, w.epoch+1)
	}
	expect.RequireErrorIs(t, "producing after the timeout", k.send(&w, "t", 0, "late"), kerr.InvalidProducerEpoch)
	if err := k.end(&w, true); !errors.Is(err, kerr.InvalidTxnState) && !errors.Is(err, kerr.ProducerFenced) {
		t.Fatalf("committing after the timeout: got error %v, want INVALID_TXN_STATE or PRODUCER_FENCED", err)
	}
	if stable, high := k.ends("t", 0); stable != 2 || high != 2 {
		t.Fatalf("last stable offset %d, high watermark %d, want 2 and 2", stable, high)
	}
	if got := committed(t, b, "t"); len(got) != 0 {
		t.Fatalf("committed records: got %q, want none", got)
	}
}

func TestTransactions_TXN_30_thousands_of_partitions_get_their_markers(t *testing.T) {
	const partitions = 3000
	b := kbrokertest.Start(t)
	k := firstProtocol(t, b)
	testkit.CreateTopic(t, k.cl, "t", partitions, 1)
	w := k.init("x", 60000)
	all := make([]int32, partitions)
	for i := range all {
		all[i] = int32(i)
	}
	testkit.Check(t, k.add(w, "t", all...))
	for _, p := range []int32{0, 1500, 2999} {
		w.sequence = 0
		testkit.Check(t, k.send(&w, "t", p, "a"))
	}
	testkit.Check(t, k.end(&w, true))
	until(t, "the transaction is complete", func() bool { return k.describe("x").State == "CompleteCommit" })
	// Each partition has a marker, and some have a record.
	for p, want := range map[int32]int64{0: 2, 1: 1, 1500: 2, 2998: 1, 2999: 2} {
		if stable, high := k.ends("t", p); stable != want || high != want {
			t.Errorf("partition %d: last stable offset %d, high watermark %d, want %d for both", p, stable, high, want)
		}
	}
	// The next transaction starts without partitions.
	testkit.Check(t, k.add(w, "t", 7))
	if topics := k.describe("x").Topics; len(topics) != 1 || !slices.Equal(topics[0].Partitions, []int32{7}) {
		t.Errorf("the next transaction's topics: got %+v, want only partition 7 of t", topics)
	}
}

func TestTransactions_TXN_35_two_phase_commit_stays_disabled(t *testing.T) {
	b := kbrokertest.Start(t)
	cl := client(t, b)
	resp := ask[*kmsg.ApiVersionsResponse](t, cl, kmsg.NewPtrApiVersionsRequest())
	for _, a := range resp.ApiKeys {
		if a.ApiKey == 22 && a.MaxVersion != 5 {
			t.Fatalf("the maximum version of InitProducerId: got %d, want 5", a.MaxVersion)
		}
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == "transaction.version" && f.MaxVersionLevel != 2 {
			t.Fatalf("transaction.version: got %d, want 2", f.MaxVersionLevel)
		}
	}
	if resp.Version < 3 {
		t.Fatalf("ApiVersions: got v%d, want at least v3, which has the features", resp.Version)
	}
}

func TestTransactions_TXN_20_a_late_record_leaves_no_transaction_open(t *testing.T) {
	for name, kit := range map[string]func(*testing.T, *kbrokertest.Broker) *txnKit{"first protocol": firstProtocol,
		"second protocol": secondProtocol} {
		t.Run(name, func(t *testing.T) {
			b := kbrokertest.Start(t)
			k := kit(t, b)
			testkit.CreateTopic(t, k.cl, "t", 1, 1)
			w := k.init("x", 60000)
			testkit.Check(t, k.add(w, "t", 0))
			testkit.Check(t, k.send(&w, "t", 0, "a"))
			late := w
			testkit.Check(t, k.end(&w, false))
			if err := k.send(&late, "t", 0, "late"); err == nil {
				t.Fatal("producing to an aborted transaction: got no error, want one")
			}
			if stable, high := k.ends("t", 0); stable != 2 || high != 2 {
				t.Fatalf("last stable offset %d, high watermark %d, want 2 and 2", stable, high)
			}
		})
	}
}

func TestCFGB_15_transaction_settings_control_timeouts_expiration_and_verification(t *testing.T) {
	t.Run("transaction.max.timeout.ms", func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.Set("transaction.max.timeout.ms", "5000"))
		k := secondProtocol(t, b)
		k.init("x", 5000)
		req := kmsg.NewPtrInitProducerIDRequest()
		req.TransactionalID, req.TransactionTimeoutMillis = new("x"), 5001
		if code := ask[*kmsg.InitProducerIDResponse](t, k.cl, req).ErrorCode; code != kerr.InvalidTransactionTimeout.Code {
			t.Fatalf("InitProducerId with too long a timeout: got error %v, want INVALID_TRANSACTION_TIMEOUT",
				kerr.ErrorForCode(code))
		}
	})
	t.Run("transactional.id.expiration.ms TXN_26", func(t *testing.T) {
		b := kbrokertest.Start(t, kbrokertest.Set("transactional.id.expiration.ms", "1"),
			kbrokertest.Set("transaction.remove.expired.transaction.cleanup.interval.ms", "5"))
		k := secondProtocol(t, b)
		testkit.CreateTopic(t, k.cl, "t", 1, 1)
		w := k.init("x", 60000)
		until(t, "the id is forgotten", func() bool { return k.describe("x").ErrorCode == kerr.TransactionalIDNotFound.Code })
		expect.RequireErrorIs(t, "adding a partition with an expired ID", k.add(w, "t", 0), kerr.InvalidProducerIDMapping)
		if next := k.init("x", 60000); next.producer == w.producer {
			t.Fatalf("the producer id %d was given out twice", next.producer)
		}
	})
	t.Run("transaction.partition.verification.enable TXN_16", func(t *testing.T) {
		s := newSettingsBroker(t)
		topic := s.topic(t, nil)
		k := firstProtocol(t, s.b)
		w := k.init("x", 60000)
		expect.RequireErrorIs(t, "producing to a partition that wasn't added", k.send(&w, topic, 0, "a"),
			kerr.TransactionAbortable)
		s.set(t, clusterDefault, "transaction.partition.verification.enable", "false")
		testkit.Check(t, k.send(&w, topic, 0, "a"))
		s.set(t, clusterDefault, "transaction.partition.verification.enable", "true")
		testkit.Check(t, k.send(&w, topic, 0, "b")) // the log already knows that the transaction is open
		other := k.init("y", 60000)
		expect.RequireErrorIs(t, "another producer's write to a partition that it hasn't added",
			k.send(&other, topic, 0, "a"), kerr.TransactionAbortable)
	})
}

func TestTransactions_TXN_34_are_shown_in_metrics(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Flag("http", "127.0.0.1:0"))
	k := secondProtocol(t, b)
	testkit.CreateTopic(t, k.cl, "t", 1, 1)
	k.init("idle", 60000)
	w := k.init("x", 60000)
	testkit.Check(t, k.send(&w, "t", 0, "a"))
	shown := func() string { return metrics(t, b) }
	for _, line := range []string{`kbroker_transactional_ids{state="Empty"} 1`,
		`kbroker_transactional_ids{state="Ongoing"} 1`, "kbroker_transactions_open 1"} {
		if !strings.Contains(shown(), line+"\n") {
			t.Errorf("the metrics during the transaction have no line %q", line)
		}
	}
	until(t, "its age rises",
		func() bool { return !strings.Contains(shown(), "kbroker_transaction_oldest_open_seconds 0\n") })
	testkit.Check(t, k.end(&w, true))
	for _, line := range []string{`kbroker_transactional_ids{state="CompleteCommit"} 1`, "kbroker_transactions_open 0",
		"kbroker_transaction_oldest_open_seconds 0"} {
		if !strings.Contains(shown(), line+"\n") {
			t.Errorf("the metrics after the commit have no line %q", line)
		}
	}
}
