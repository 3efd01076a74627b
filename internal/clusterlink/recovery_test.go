package clusterlink

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
)

// keyed appends a record, given as KEY=VALUE or as KEY for a tombstone, and builds the batch.
func keyed(b *batch.Builder, at time.Time, pair string) []byte {
	key, _, hasValue := strings.Cut(pair, "=")
	var value []byte
	if hasValue {
		value = []byte(pair)
	}
	return b.Append(at.UnixMilli(), []byte(key), value).Build()
}

// writeLate writes to orders-0 at a source whose clock is ahead.
func (w *world) writeLate(pairs ...string) {
	w.source.change(func() {
		for _, pair := range pairs {
			w.source.topics["orders"].partitions[0].append(keyed(batch.NewBuilder(), time.Now().Add(time.Minute), pair))
		}
	})
}

func (w *world) writeHere(b *batch.Builder, pair string) {
	testkit.Check(w.t, (<-w.produce(1, "orders", 0, keyed(b, time.Now(), pair))).err)
}

// promoteWithPolicy promotes orders, whose partition 0 has a record for each of the keys a and b.
func (w *world) promoteWithPolicy(policy string) {
	w.source.topics["orders"].own["cleanup.policy"] = policy
	w.writeLate("a=0", "b=0")
	w.start(Start{})
	testkit.Check(w.t, w.promote(Promote{}))
}

func TestRecover_skips_the_keys_that_were_written_here_since_the_promotion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.promoteWithPolicy("compact")
		w.writeLate("a=late", "gone=late", "b=late", "a")
		w.writeHere(batch.NewBuilder(), "a=here")
		w.writeHere(batch.NewBuilder().SetProducer(5, 0, 0), "gone")
		w.wantError(w.recoverLate(), `skipped 3 late records of topic orders`, `: "a", "gone". All other`)
		testkit.Check(t, w.recoverLate())
		w.wantStatus(true, "recovered 1 late record; skipped 3")

		w.writeLate("b=later") // an earlier recovery's record doesn't count
		w.brokers[1].restart()
		testkit.Check(t, w.recoverLate())
		w.want(w.values("orders", 0), "[a=0 b=0 a=here  b=late b=later]")
	})
}

func TestRecover_skips_nothing_in_a_topic_that_is_not_compacted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.promoteWithPolicy("delete")
		w.writeLate("a=late")
		w.writeHere(batch.NewBuilder(), "a=here")
		testkit.Check(t, w.recoverLate())
		w.want(w.values("orders", 0), "[a=0 b=0 a=here a=late]")
	})
}

func TestRecover_counts_open_transactions_but_not_aborted_ones(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.promoteWithPolicy("compact,delete")
		w.writeLate("a=late", "b=late")
		w.writeHere(batch.NewBuilder().SetProducer(5, 0, 0).SetTransactional(), "a=aborted")
		testkit.Must(w.ask(t.Context(), 1, &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: 5, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "orders", Partitions: []int32{0}}}}}}))
		w.writeHere(batch.NewBuilder().SetProducer(6, 0, 0).SetTransactional(), "b=open")
		w.wantError(w.recoverLate(), `skipped 1 late record`, `: "b". `)
		w.want(w.values("orders", 0), "[a=0 b=0 a=aborted | b=open a=late]")
	})
}

func TestRecover_stores_its_producer_ID_before_it_writes_and_names_a_key_that_it_overwrites(t *testing.T) {
	withScriptedLink(t, Start{}, func(t *testing.T, l *scriptedLink) {
		l.w.source.topics["orders"].own["cleanup.policy"] = "compact"
		l.syncAll(t.Context(), false)
		l.promoteOrders()
		l.w.writeLate("a=late")
		l.toController = func(op metadata.Operation) error {
			if op.(metadata.SetLinkNotes).Notes[recoveredNote+"orders"] != "" {
				return errRefused
			}
			return nil
		}
		expect.ErrorIs(t, "without the note", l.Recover(t.Context(), "prod"), errRefused)
		l.w.want(l.w.values("orders", 0), "[a b]")

		l.toController = nil
		listed := 0
		l.fromCluster = onResponse(func(*kmsg.ListOffsetsResponse) {
			if listed++; listed == 6 { // the last look before the append
				l.w.writeHere(batch.NewBuilder(), "a=here")
			}
		})
		l.w.wantError(l.Recover(t.Context(), "prod"), `write their current values again: "a"`)
		l.w.want(l.w.values("orders", 0), "[a b a=here a=late]")
	})
}

func TestKeyList_names_a_limited_number_of_keys_as_text(t *testing.T) {
	var keys keyList
	keys.add([]byte("\x00\n" + strings.Repeat("x", 200)))
	expect.Equal(t, "a long key", keys.String(), `"\x00\n`+strings.Repeat("x", maxKeyLengthShown-2)+`"`)
	for i := range maxNamesListed {
		keys.add(fmt.Append(nil, i))
	}
	expect.Equal(t, "ends with the omission", strings.HasSuffix(keys.String(), `"48" and more`), true)
}

func TestRecovery_limits_its_keys_and_producer_IDs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.promoteWithPolicy("compact")
		r := &recovery{link: w.service().newLink(t.Context(), w.Image().Links()[0]), producerID: -1}
		defer r.stop()
		testkit.Check(t, r.acquireLock(t.Context()))
		topic := &topicRecovery{name: "orders", lateTopic: &lateTopic{}}
		topic.recovered.Producers = make([]int64, maxRecoveryProducers)
		testkit.Check(t, r.registerProducer(t.Context(), topic))
		expect.Equal(t, "IDs from the last but one", topic.recovered.Producers[maxRecoveryProducers-2:],
			[]int64{0, r.producerID})

		keys := r.newerKeysOf(topic, ordersZero)
		keys.limit = 1
		w.writeHere(batch.NewBuilder(), "a=1")
		w.writeHere(batch.NewBuilder(), "a=2")
		testkit.Check(t, keys.update(t.Context()))
		w.writeHere(batch.NewBuilder(), "b=1")
		w.wantError(keys.update(t.Context()), "more than 1 keys", "--accept-loss")
	})
}
