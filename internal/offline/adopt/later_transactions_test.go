package adopt

import (
	"math"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/kbroker/kbroker/storage/vfs"
)

const txnProducer = 70

func txnKey() []byte {
	return (&kmsg.TxnMetadataKey{Version: schema.KindTxnMetadata, TransactionalID: "billing"}).AppendTo(nil)
}

// txnState is a record of the transactional ID billing, whose transaction has payments-0 and __consumer_offsets-0.
func txnState(state kmsg.TransactionState, epoch int16, start int64) []byte {
	v := kmsg.NewTxnMetadataValue()
	v.Version, v.ClientTransactionVersion = 1, bumpsEpoch
	v.ProducerID, v.ProducerEpoch = txnProducer, epoch
	v.State, v.StartTimestamp = state, start
	v.Topics = []kmsg.TxnMetadataValueTopic{{Topic: "payments", Partitions: []int32{0}},
		{Topic: "__consumer_offsets", Partitions: []int32{0}}}
	return recordBatch(txnKey(), string(v.AppendTo(nil)))
}

func txnBatch(epoch int16, key []byte) []byte {
	b := batch.NewBuilder().SetProducer(txnProducer, epoch, 0).SetTransactional()
	return b.Append(testNow, key, []byte("v")).Build()
}

func commitMarker(epoch int16) []byte {
	return batch.EndTxnMarker(testNow, txnProducer, epoch, batch.ControlCommit, 3)
}

func TestRun_reconciles_transactional_IDs_with_topics_that_come_later(t *testing.T) {
	const (
		exhausted = math.MaxInt16 - 1
		ongoing   = kmsg.TransactionStateOngoing
		prepared  = kmsg.TransactionStatePrepareCommit
		complete  = kmsg.TransactionStateCompleteCommit
	)
	offsetKey := (&kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "payments"}).AppendTo(nil)
	type result struct {
		State kmsg.TransactionState
		Epoch int16
		// Markers are those of payments-0, and Offsets is the number of the group's commits.
		Markers string
		Offsets int
	}
	for name, c := range map[string]struct {
		// first and second are the ID's record at the two runs. The other batches are written between the runs.
		first, second     []byte
		payments, offsets [][]byte
		want              result
		output, err       string
	}{
		"a producer that was idle keeps its epoch": {first: txnState(complete, 4, 1), second: txnState(complete, 4, 1),
			payments: [][]byte{txnBatch(3, nil), commitMarker(4)}, want: result{complete, 4, "commit ", 0}},
		"a producer that continued gets a new ID": {first: txnState(complete, 4, 1), second: txnState(complete, 5, 2),
			payments: [][]byte{txnBatch(4, nil), commitMarker(5)}, want: result{complete, exhausted, "commit ", 0},
			output: "continued in the source since they were imported: billing."},
		"an imported transaction stays open": {first: txnState(ongoing, 4, 1), second: txnState(ongoing, 4, 1),
			payments: [][]byte{txnBatch(4, nil)}, want: result{ongoing, 4, "", 0}, output: "it stays open"},
		"a later transaction is aborted": {first: txnState(complete, 4, 1), second: txnState(ongoing, 4, 2),
			payments: [][]byte{txnBatch(4, nil)}, offsets: [][]byte{txnBatch(4, offsetKey)},
			want: result{complete, exhausted, "abort ", 0}, output: "it is aborted"},
		"a later transaction in the same epoch is aborted": {first: txnState(ongoing, 4, 1), second: txnState(ongoing, 4, 2),
			payments: [][]byte{txnBatch(4, nil)}, want: result{kmsg.TransactionStatePrepareAbort, exhausted, "abort ", 0}},
		"a later commit is completed": {first: txnState(complete, 4, 1), second: txnState(prepared, 5, 2),
			payments: [][]byte{txnBatch(4, nil)}, offsets: [][]byte{txnBatch(4, offsetKey)},
			want: result{complete, exhausted, "commit ", 1}},
		"the transaction after a commit is aborted": {first: txnState(complete, 4, 1), second: txnState(prepared, 5, 2),
			payments: [][]byte{txnBatch(5, nil)}, want: result{complete, exhausted, "abort ", 0}},
		"an incomplete commit in the target is not changed": {first: txnState(prepared, 4, 1),
			second: txnState(ongoing, 4, 2), payments: [][]byte{txnBatch(4, nil)}, err: "Start kbroker, stop it cleanly"},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := vfs.NewMem(vfs.MemOptions{})
			k := newKafkaDir(t, fsys, "/kafka", 1)
			k.partition("orders", 0, 1)
			k.partition("__consumer_offsets", 0, 0)
			k.partition("__transaction_state", 0, 0, c.first)
			k.stop(true)
			_, _, err := adoptAll(t, fsys, func(o *Options) { o.Topics = regexp.MustCompile("^orders$") })
			testkit.Check(t, err)

			k.partition("payments", 0, 0, c.payments...)
			k.partition("__consumer_offsets", 0, 0, c.offsets...)
			k.partition("__transaction_state", 0, 0, c.second)
			k.stop(true)
			_, out, err := adoptAll(t, fsys, nil)
			if c.err != "" {
				expect.ErrorContains(t, "the second run", err, c.err)
				return
			}
			testkit.Check(t, err)

			states := recordsOf(t, fsys, "/ours/__transaction_state-0", string(txnKey()))
			last := testkit.Must(schema.ReadTxnMetadata([]byte(states[len(states)-1])))
			got := result{State: last.State, Epoch: last.ProducerEpoch,
				Offsets: len(recordsOf(t, fsys, "/ours/__consumer_offsets-0", string(offsetKey)))}
			eachRecordIn(t, fsys, "/ours/payments-0", func(_ int64, r batch.Record) {
				if kind, err := batch.ParseControl(r.Key); err == nil && kind == batch.ControlCommit {
					got.Markers += "commit "
				} else if err == nil {
					got.Markers += "abort "
				}
			})
			expect.Equal(t, "the result", got, c.want)
			if !strings.Contains(out, c.output) {
				t.Errorf("the output lacks %q:\n%s", c.output, out)
			}
		})
	}
}

// adoptFirstWave imports the topic orders, and the transactional ID billing with epoch 4.
func adoptFirstWave(t *testing.T) (vfs.FS, *theirs) {
	fsys := vfs.NewMem(vfs.MemOptions{})
	k := newKafkaDir(t, fsys, "/kafka", 1)
	k.partition("orders", 0, 1)
	k.partition("__consumer_offsets", 0, 0)
	k.partition("__transaction_state", 0, 0, txnState(kmsg.TransactionStateCompleteCommit, 4, 1))
	k.stop(true)
	_, _, err := adoptAll(t, fsys, nil)
	testkit.Check(t, err)
	return fsys, k
}

func epochOfBilling(t *testing.T, fsys vfs.FS) int16 {
	states := recordsOf(t, fsys, "/ours/__transaction_state-0", string(txnKey()))
	return testkit.Must(schema.ReadTxnMetadata([]byte(states[len(states)-1]))).ProducerEpoch
}

func TestRun_appends_to_the_internal_topics_of_a_broker_that_was_killed(t *testing.T) {
	fsys, k := adoptFirstWave(t)
	testkit.Check(t, fsys.Remove("/ours/.kafka_cleanshutdown"))
	k.partition("payments", 0, 0, txnBatch(4, nil), commitMarker(5))
	k.partition("__consumer_offsets", 0, 0, commitOf("g", "payments", 0, 1))
	k.stop(true)

	_, _, err := adoptAll(t, fsys, nil)
	testkit.Check(t, err)
	commits := recordsOf(t, fsys, "/ours/__consumer_offsets-0", string(offsetKeyOf("g", "payments", 0)))
	expect.Equal(t, "the number of the group's commits", len(commits), 1)
	expect.Equal(t, "the producer epoch", epochOfBilling(t, fsys), math.MaxInt16-1)
}

func TestRun_fences_only_producers_of_the_cluster_that_the_transactional_IDs_came_from(t *testing.T) {
	for name, c := range map[string]struct {
		// txnTopicID is the ID of __transaction_state in the second source, or "" if that has no such topic.
		txnTopicID string
		want       int16
	}{
		"the same cluster":                     {storage.FormatID(topicID("__transaction_state")), math.MaxInt16 - 1},
		"another cluster":                      {storage.FormatID(topicID("another")), 4},
		"another cluster without transactions": {"", 4},
	} {
		t.Run(name, func(t *testing.T) {
			fsys, _ := adoptFirstWave(t)
			k := newKafkaDir(t, fsys, "/second", 1)
			k.partition("payments", 0, 0, txnBatch(8, nil), commitMarker(9))
			if c.txnTopicID != "" {
				k.partition("__transaction_state", 0, 0)
				put(t, fsys, "/second/__transaction_state-0/partition.metadata", []byte("version: 0\ntopic_id: "+c.txnTopicID))
			}
			k.stop(true)

			_, _, err := adoptAll(t, fsys, func(o *Options) { o.From, o.NoTransactions = []string{"/second"}, true })
			testkit.Check(t, err)
			expect.Equal(t, "the producer epoch", epochOfBilling(t, fsys), c.want)
		})
	}
}
