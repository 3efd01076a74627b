package kafka

import (
	"bytes"
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/coord/schema"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// startWithInternalRecords starts a broker whose coordinators have written each type of record that a formatter prints.
func startWithInternalRecords(t *testing.T) (addr string) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1), kbrokertest.Topic("payments", 1))
	addr, ctx := b.Addr(), testkit.Within(t, time.Minute)
	testkit.Produce(t, testkit.ClientOf(t, addr), &kgo.Record{Topic: "orders", Value: []byte("v")})

	producer := testkit.ClientOf(t, addr, kgo.TransactionalID("transfers"), kgo.TransactionTimeout(54*time.Second))
	testkit.Transact(t, producer, kgo.TryCommit, &kgo.Record{Topic: "payments", Value: []byte("v")})

	consumer := testkit.ClientOf(t, addr, kgo.ClientID("reader"), kgo.ConsumerGroup("billing"),
		kgo.ConsumeTopics("orders"))
	testkit.Poll(t, consumer, 1)
	testkit.Check(t, consumer.CommitUncommittedOffsets(ctx))

	b.SetShareOffsets(t, "workers", kbrokertest.NewOffset{Topic: "orders", Offset: "start"})
	worker := testkit.ClientOf(t, addr, kgo.ClientID("worker"), kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"),
		kgo.FetchMaxWait(100*time.Millisecond))
	for accepted := false; !accepted; {
		for record := range worker.PollFetches(ctx).RecordsAll() {
			record.Ack(kgo.AckAccept)
			accepted = true
		}
		testkit.Check(t, ctx.Err())
	}
	testkit.Check(t, worker.FlushAcks(ctx))
	return addr
}

// unreadBytes returns how many bytes of a record's key and value follow the fields that kind lists.
func unreadBytes(kind recordKind, r *kgo.Record) int {
	key := &decoder{Reader: kbin.Reader{Src: r.Key[2:]}}
	kind.key(key)
	value := &decoder{Reader: kbin.Reader{Src: r.Value}}
	value.version = value.Int16()
	value.flexible = value.version >= kind.flexible
	kind.value(value)
	return len(key.Src) + len(value.Src)
}

func TestInternalRecords_decode_what_the_coordinators_write(t *testing.T) {
	addr := startWithInternalRecords(t)
	const assigned = `\[{"topicId":"[\w-]{22}","partitions":\[0\]}\]`
	for _, c := range []struct {
		formatter, topic string
		// want holds, for each record type, a pattern that the output for at least one record must match.
		want map[int16]string
	}{
		{"Offsets", "__consumer_offsets", map[int16]string{
			schema.KindOffsetCommit: `"group":"billing","topic":"orders","partition":0}.*"offset":1,"leaderEpoch":`,
		}},
		{"GroupMetadata", "__consumer_offsets", map[int16]string{
			schema.KindGroupMetadata: `"group":"billing".*"protocolType":"consumer".*"clientId":"reader"`,
		}},
		{"TransactionLog", "__transaction_state", map[int16]string{
			schema.KindTxnMetadata: `"transfers".*"transactionTimeoutMs":54000,.*"payments","partitionIds":\[0\]`,
		}},
		{"ShareGroup", "__consumer_offsets", map[int16]string{
			schema.KindShareMember:       `"clientId":"worker",.*"subscribedTopicNames":\["orders"\]`,
			schema.KindShareMetadata:     `"groupId":"workers".*"epoch":\d,"metadataHash":`,
			schema.KindShareTarget:       `"assignmentEpoch":\d[,}]`,
			schema.KindShareMemberTarget: `"topicPartitions":` + assigned,
			schema.KindShareAssignment:   `"state":0,"assignedPartitions":` + assigned,
			schema.KindShareInitialized:  `"initializedTopics":\[{"topicId":"[\w-]{22}","topicName":"orders"`,
		}},
		{"ShareGroupState", "__share_group_state", map[int16]string{
			schema.KindShareSnapshot: `"groupId":"workers".*"createTimestamp":\d{13},"writeTimestamp":\d{13},`,
			schema.KindShareUpdate:   `"startOffset":1,|"firstOffset":0,"lastOffset":0,"deliveryState":2,`,
		}},
	} {
		t.Run(c.formatter, func(t *testing.T) {
			kinds := internalRecords(c.formatter + "MessageFormatter")
			reader, ctx := testkit.ClientOf(t, addr, kgo.ConsumeTopics(c.topic)), testkit.Within(t, 20*time.Second)
			var printed []string
			for len(c.want) > 0 && ctx.Err() == nil {
				for r := range reader.PollFetches(ctx).RecordsAll() {
					var out bytes.Buffer
					testkit.Check(t, kinds.write(&out, r))
					if out.Len() == 0 || r.Value == nil {
						continue
					}
					printed = append(printed, out.String())
					kind := testkit.Must(schema.KindOf(r.Key))
					if n := unreadBytes(kinds[kind], r); n > 0 {
						t.Errorf("%d bytes are not decoded in %s", n, &out)
					}
					if regexp.MustCompile(c.want[kind]).Match(out.Bytes()) {
						delete(c.want, kind)
					}
				}
			}
			if len(c.want) > 0 {
				t.Errorf("no record matches %v in %s", c.want, printed)
			}
		})
	}
}

func TestInternalRecords_older_versions_have_their_own_fields(t *testing.T) {
	key := kmsg.OffsetCommitKey{Version: 1, Group: "g", Topic: "t", Partition: 2}
	value := kmsg.OffsetCommitValue{Version: 1, Offset: 3, CommitTimestamp: 4, ExpireTimestamp: 5}
	var out bytes.Buffer
	err := internalRecords("OffsetsMessageFormatter").write(&out, &kgo.Record{Key: key.AppendTo(nil),
		Value: value.AppendTo(nil)})
	if want := `{"key":{"type":1,"data":{"group":"g","topic":"t","partition":2}},"value":{"version":1,"data":{"offset":3,` +
		`"metadata":"","commitTimestamp":4,"expireTimestamp":5}}}`; err != nil || out.String() != want {
		t.Errorf("the formatted record: got %s, %v, want %s", out.String(), err, want)
	}
}

func FuzzInternalRecords_are_JSON_or_nothing(f *testing.F) {
	group := kmsg.GroupMetadataValue{Version: 4, Members: make([]kmsg.GroupMetadataValueMember, 2)}
	transaction := kmsg.TxnMetadataValue{Version: 1, Topics: make([]kmsg.TxnMetadataValueTopic, 1)}
	f.Add([]byte{0, 2, 0, 1, 'g'}, group.AppendTo(nil))
	f.Add([]byte{0, 0, 0, 1, 't'}, transaction.AppendTo(nil))
	f.Add([]byte{0, 15, 0, 1, 's'}, []byte{0, 0, 1, 1, 1, 1, 0, 0xff, 0xff, 0xff, 0xff, 0x0f})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		for _, name := range []string{"Offsets", "GroupMetadata", "TransactionLog", "ShareGroup", "ShareGroupState"} {
			var out bytes.Buffer
			err := internalRecords(name+"MessageFormatter").write(&out, &kgo.Record{Key: key, Value: value})
			if out.Len() > 0 && (err != nil || !json.Valid(out.Bytes())) {
				t.Errorf("the %s formatter: got %q, %v, want valid JSON or no output", name, out.String(), err)
			}
		}
	})
}
