package rest_test

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
	"github.com/kbroker/kbroker/storage/batch"
)

func withID(id byte, payload ...byte) []byte { return append([]byte{0, 0, 0, 0, id}, payload...) }

// produceBatch sends one batch to partition 0, and returns the partition's response.
func produceBatch(t *testing.T, addr, topic string, b *batch.Builder) kmsg.ProduceResponseTopicPartition {
	t.Helper()
	req := testkit.ProduceRequest(topic, 0, -1, b.Build())
	req.Version, req.TimeoutMillis = 9, 30_000
	conn := testkit.Dial(t, addr)
	defer conn.Close()
	return testkit.Must(testkit.Exchange(conn, req)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func TestValidation(t *testing.T) {
	t.Parallel()
	const proto = `syntax = "proto3"; package shop; message A { int32 a = 1; } message B { string b = 1; }`
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Schema("ids-value", v1), kbrokertest.Schema("R", other),
		kbrokertest.Schema("shop.B", proto), kbrokertest.Schema("payloads-value", v1), kbrokertest.Schema("keys-key", v1),
		kbrokertest.Schema("both-R", v1), kbrokertest.Schema("json-value", `{"type":"object","required":["a"]}`))...)
	for topic, config := range map[string]map[string]string{
		"plain":    {"confluent.value.schema.validation": "false"},
		"ids":      {"confluent.value.schema.validation": "TRUE"},
		"keys":     {"redpanda.key.schema.id.validation": "true"},
		"payloads": {"kbroker.value.schema.payload.validation": "true"},
		"json":     {"kbroker.value.schema.payload.validation": "true"},
		"names": {"redpanda.value.schema.id.validation": "true",
			"redpanda.value.subject.name.strategy": "RecordNameStrategy"},
		"both": {"confluent.value.schema.validation": "true",
			"confluent.value.subject.name.strategy": "io.confluent.kafka.serializers.subject.TopicRecordNameStrategy"},
	} {
		b.CreateTopics(t, kbrokertest.NewTopic{Name: topic, Partitions: 1, Config: config})
	}
	guidHeader := func(id int) []batch.RecordHeader {
		var found struct{ GUID string }
		testkit.Check(t, json.Unmarshal([]byte(send(t, "GET", fmt.Sprint(urlOf(b), "/schemas/ids/", id), "").body), &found))
		guid := testkit.Must(hex.DecodeString("01" + strings.ReplaceAll(found.GUID, "-", "")))
		return []batch.RecordHeader{{Key: "__value_schema_id", Value: guid}}
	}
	type record = batch.Record
	good := map[string]record{"ids": {Value: withID(1, 2)}, "keys": {Key: withID(1, 2)}, "payloads": {Value: withID(1, 2)},
		"names": {Value: withID(3, 2, 2)}, "both": {Value: withID(1, 2)}, "json": {Value: withID(4, []byte(`{"a":1}`)...)}}
	for _, c := range []struct {
		name, topic string
		record      record
		want        string // empty: accepted
	}{
		{"a topic without validation", "plain", record{Value: []byte("text")}, ""},
		{"a tombstone", "ids", record{Key: []byte("k")}, ""},
		{"a broken payload if only IDs are checked", "ids", record{Value: withID(1)}, ""},
		{"plain text", "ids", record{Value: []byte("text!!")}, "The value has no schema ID"},
		{"an empty value", "ids", record{Value: []byte{}}, "The value has no schema ID"},
		{"an unknown ID", "ids", record{Value: withID(99, 2)}, "ID 99, which is not registered under subject ids-value"},
		{"another subject's ID", "ids", record{Value: withID(2, 2)}, "ID 2, which is not registered under subject ids-value"},
		{"a GUID in a header", "ids", record{Value: []byte{2}, Headers: guidHeader(1)}, ""},
		{"a header overrides the prefix", "ids", record{Value: withID(1, 2), Headers: guidHeader(2)}, "with GUID"},
		{"any value if keys are checked", "keys", record{Key: withID(1, 2), Value: []byte("text")}, ""},
		{"a key without an ID", "keys", record{Key: []byte("k")}, "The key has no schema ID"},
		{"a truncated payload", "payloads", record{Value: withID(1)}, "does not match the schema with ID 1: at /a"},
		{"payload validation implies the ID", "payloads", record{Value: withID(2, 0)}, "not registered"},
		{"JSON that does not match", "json", record{Value: withID(4, '{', '}')}, `required property "a"`},
		{"a record name", "names", record{Value: withID(2, 0)}, ""},
		{"a record name under another subject", "names", record{Value: withID(1, 2)}, "under subject R."},
		{"another message of the file", "names", record{Value: withID(3, 0)}, "under subject shop.A."},
		{"a schema without a name", "names", record{Value: withID(4, '{', '}')}, "no record name"},
		{"an unknown ID without a name", "names", record{Value: withID(99, 0)}, "not in the registry"},
		{"topic and record name", "both", record{Value: withID(2, 0)}, "under subject both-R."},
	} {
		for _, codec := range []batch.Codec{batch.None, batch.Zstd} {
			t.Run(fmt.Sprint(c.name, ", ", codec), func(t *testing.T) {
				const index, count = 30, 50
				records := batch.NewBuilder().SetCodec(codec, batch.DefaultLevel)
				for i := range count {
					r := good[c.topic]
					if i == index {
						r = c.record
					}
					records.Append(time.Now().UnixMilli(), r.Key, r.Value, r.Headers...)
				}
				got := produceBatch(t, b.Addr(), c.topic, records)
				switch {
				case c.want == "" && got.ErrorCode == 0:
				case c.want == "" || got.ErrorCode != kerr.InvalidRecord.Code || len(got.ErrorRecords) != 1:
					t.Errorf("got %v with %d record errors", kerr.ErrorForCode(got.ErrorCode), len(got.ErrorRecords))
				case got.ErrorRecords[0].RelativeOffset != index || !strings.Contains(*got.ErrorRecords[0].ErrorMessage, c.want):
					t.Errorf("record %d: %s", got.ErrorRecords[0].RelativeOffset, *got.ErrorRecords[0].ErrorMessage)
				}
			})
		}
	}
	const series = `kbroker_schema_validation_rejected_records_total{`
	metrics := send(t, "GET", "http://"+b.HTTPAddr()+"/metrics", "").body
	if !strings.Contains(metrics, series+`topic="keys",reason="no_schema_id"} 2`) &&
		!strings.Contains(metrics, series+`reason="no_schema_id",topic="keys"} 2`) {
		t.Errorf("the metrics do not count the 2 rejected keys:\n%s", metrics)
	}
}

func TestControlAPI_applies_the_rules_of_Produce(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, withHTTP(kbrokertest.Schema("t-value", v1))...)
	b.CreateTopics(t, kbrokertest.NewTopic{Name: "t", Partitions: 2,
		Config: map[string]string{"confluent.value.schema.validation": "true"}})
	post := func(topic, body string) response {
		return send(t, "POST", "http://"+b.HTTPAddr()+"/v1/topics/"+topic+"/records", body)
	}
	for _, topic := range []string{"__consumer_offsets", "__transaction_state", "__share_group_state"} {
		post(topic, `{"key":"k","value":"v"}`).expect(t, 400, `{"error":"...internal topic..."}`)
	}
	const valid = `{"partition":0,"value":{"a":1},"valueSchema":"t-value"}`
	post("t", `[`+valid+`,{"partition":1,"value":"text"}]`).expect(t, 400,
		`{"error":"record 2 failed schema validation..."}`)
	post("t", valid).expect(t, 200, `[{"partition":0,"offset":0}]`)
}

func TestValidation_in_a_cluster(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3, withHTTP(kbrokertest.Schema("t-value", v1))...)
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "t", Partitions: 1, Replicas: 3,
		Config: map[string]string{"confluent.value.schema.validation": "true"}})
	c.MoveLeader(t, "_schemas", 0, 1)
	c.MoveLeader(t, "t", 0, 2)
	cl := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...), kgo.TransactionalID("tx"), kgo.DefaultProduceTopic("t"))
	transact := func(value []byte) error {
		testkit.Check(t, cl.BeginTransaction())
		err := cl.ProduceSync(t.Context(), &kgo.Record{Value: value}).FirstErr()
		testkit.Check(t, cl.EndTransaction(t.Context(), err == nil))
		return err
	}
	testkit.Check(t, transact(withID(1, 2)))
	if err := transact(withID(2, 2, 2)); !errors.Is(err, kerr.InvalidRecord) {
		t.Fatalf("an ID that is not registered yet: %v", err)
	}
	send(t, "POST", urlOf(c.Broker(3))+"/subjects/t-value/versions", draft(v2)).expect(t, 200, `{"id":2}`)
	testkit.Check(t, transact(withID(2, 2, 2)))
	send(t, "DELETE", urlOf(c.Broker(2))+"/subjects/t-value/versions/1", "").expect(t, 200, `1`)
	testkit.Check(t, transact(withID(1, 2)))
	if got := c.Records(t, "t", 3); len(got) != 3 {
		t.Errorf("the topic has %d records, want 3", len(got))
	}
}

func TestValidation_while_the_registry_is_unavailable(t *testing.T) {
	t.Parallel()
	c := kbrokertest.StartCluster(t, 3, withHTTP()...)
	c.CreateTopics(t, kbrokertest.NewTopic{Name: "_schemas", Partitions: 1, Replicas: 1},
		kbrokertest.NewTopic{Name: "t", Partitions: 1, Replicas: 3,
			Config: map[string]string{"confluent.value.schema.validation": "true"}})
	send(t, "POST", urlOf(c.Broker(1))+"/subjects/t-value/versions", draft(v1)).expect(t, 200, `{"id":1}`)
	metadata := kmsg.NewPtrMetadataRequest()
	metadata.Topics = []kmsg.MetadataRequestTopic{{Topic: new("_schemas")}}
	cl := testkit.Client(t, kgo.SeedBrokers(c.Addrs()...))
	registry := int(testkit.Must(metadata.RequestWith(t.Context(), cl)).Topics[0].Partitions[0].Leader)
	leader := registry%3 + 1
	c.MoveLeader(t, "t", 0, int32(leader))
	produce := func(id byte, producer int64, sequence int32) error {
		records := batch.NewBuilder().SetProducer(producer, 0, sequence).Append(time.Now().UnixMilli(), nil, withID(id, 2))
		return kerr.ErrorForCode(produceBatch(t, c.Addr(leader), "t", records).ErrorCode)
	}
	testkit.Check(t, produce(1, 7, 0))
	c.Stop(registry)
	testkit.Eventually(t, time.Minute, func() error { return produce(1, 7, 1) })
	if err := produce(2, 8, 0); !errors.Is(err, kerr.LeaderNotAvailable) {
		t.Errorf("an ID that cannot be looked up: %v", err)
	}
	if err := produce(1, 8, 1); !errors.Is(err, kerr.OutOfOrderSequenceNumber) {
		t.Errorf("a batch that overtakes the one to be retried: %v", err)
	}
}

func TestValidation_in_schema_contexts(t *testing.T) {
	t.Parallel()
	b := kbrokertest.Start(t, withHTTP()...)
	body := string(testkit.Must(json.Marshal(map[string]string{"schema": v1})))
	for _, c := range []struct {
		topic, subject string
		config         map[string]string
		accepted       bool
	}{
		{topic: "any", subject: "any-value", config: map[string]string{}, accepted: true},
		{topic: "named", subject: "named-value", accepted: true,
			config: map[string]string{"confluent.schema.validation.context.name": ".shop"}},
		{topic: "other", subject: "other-value", config: map[string]string{"redpanda.schema.registry.context": ".bank"}},
		{topic: "default", subject: "default-value", config: map[string]string{"redpanda.schema.registry.context": "."}},
		{topic: "record", subject: "R", accepted: true, config: map[string]string{
			"redpanda.schema.registry.context": ".shop", "redpanda.value.subject.name.strategy": "RecordNameStrategy"}},
	} {
		registered := send(t, "POST", urlOf(b)+"/contexts/.shop/subjects/"+c.subject+"/versions", body)
		if !strings.Contains(registered.body, `"id":1`) {
			t.Fatalf("registering the schema: got %s, want ID 1", registered.body)
		}
		c.config["kbroker.value.schema.payload.validation"] = "true"
		b.CreateTopics(t, kbrokertest.NewTopic{Name: c.topic, Partitions: 1, Config: c.config})
		records := batch.NewBuilder()
		records.Append(time.Now().UnixMilli(), nil, withID(1, 2))
		if got := produceBatch(t, b.Addr(), c.topic, records); (got.ErrorCode == 0) != c.accepted {
			t.Errorf("producing to %s: got error %v, want accepted=%t", c.topic, kerr.ErrorForCode(got.ErrorCode), c.accepted)
		}
	}
}
