package message

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/handlers"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/storage/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// eachVersion calls f with a request and a response of each supported version, with all fields set.
func eachVersion(f func(name string, m Message)) {
	for _, api := range handlers.APIs() {
		for version := api.Min; version <= api.Max; version++ {
			req := kmsg.RequestForKey(int16(api.Key))
			for kind, m := range []Message{req, req.ResponseKind()} {
				fill(reflect.ValueOf(m).Elem(), true)
				eachLeaf(reflect.ValueOf(m).Elem(), "", func(_ string, v reflect.Value) {
					if v.Kind() == reflect.String {
						v.SetString("retention.ms") // a non-sensitive config
					}
				})
				m.SetVersion(version)
				f(fmt.Sprintf("%s %s %d", api.Key.Name(), []string{"request", "answer"}[kind], version), m)
			}
		}
	}
}

// eachLeaf calls f with each field that isn't a struct.
func eachLeaf(v reflect.Value, at string, f func(name string, v reflect.Value)) {
	for _, one := range fieldsOf(v.Type()) {
		of := v.Field(one.index)
		if one.rows {
			each(of, func(in reflect.Value) { eachLeaf(in, at+one.name+".", f) })
			continue
		}
		for of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice && of.Type() != bytesType {
			if of.Kind() == reflect.Slice {
				of = of.Index(0)
			} else {
				of = of.Elem()
			}
		}
		f(at+one.name, of)
	}
}

// change gives v another value.
func change(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("retention.bytes")
	case reflect.Bool:
		v.SetBool(!v.Bool())
	case reflect.Slice:
		v.SetBytes([]byte("other"))
	case reflect.Array:
		v.Index(0).SetUint(1)
	case reflect.Float64:
		v.SetFloat(5)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		v.SetUint(5)
	default:
		v.SetInt(5)
	}
}

// shown renders a message as the API returns it.
func shown(t *testing.T, m Message) (wire []byte, text string) {
	t.Helper()
	wire = m.AppendTo(nil)
	read := reflect.New(reflect.TypeOf(m).Elem()).Interface().(Message)
	read.SetVersion(m.GetVersion())
	testkit.Check(t, read.ReadFrom(wire))
	document := View{}.AppendJSON(nil, read)
	if !json.Valid(document) {
		t.Fatalf("not JSON: %s", document)
	}
	return wire, string(document)
}

func TestAppendJSON_shows_every_field_of_every_version(t *testing.T) {
	var hidden []string
	eachVersion(func(name string, m Message) {
		wire, text := shown(t, m)
		eachLeaf(reflect.ValueOf(m).Elem(), "", func(at string, v reflect.Value) {
			old := reflect.New(v.Type()).Elem()
			old.Set(v)
			change(v)
			otherWire, otherText := shown(t, m)
			v.Set(old)
			if !bytes.Equal(wire, otherWire) && text == otherText {
				if api, _, _ := strings.Cut(name, " "); !slices.Contains(hidden, api+" "+at) {
					hidden = append(hidden, api+" "+at)
				}
			}
			if bytes.Equal(wire, otherWire) && text != otherText {
				t.Errorf("%s: %s is shown, but the version doesn't have it", name, at)
			}
		})
	})
	want := []string{"SASLAuthenticate SASLAuthBytes", "CreateDelegationToken HMAC", "RenewDelegationToken HMAC",
		"ExpireDelegationToken HMAC", "DescribeDelegationToken TokenDetails.HMAC",
		"AlterUserSCRAMCredentials Upsertions.Salt", "AlterUserSCRAMCredentials Upsertions.SaltedPassword"}
	if !slices.Equal(hidden, want) {
		t.Errorf("these fields aren't shown:\n%q\nwant\n%q", hidden, want)
	}
}

func TestAppendJSON_shows_only_fields_of_the_version(t *testing.T) {
	eachVersion(func(name string, m Message) {
		wire, text := shown(t, m)
		var top map[string]json.RawMessage
		testkit.Check(t, json.Unmarshal([]byte(text), &top))
		eachLeaf(reflect.ValueOf(m).Elem(), "", func(at string, v reflect.Value) {
			old := reflect.New(v.Type()).Elem()
			old.Set(v)
			change(v)
			same := bytes.Equal(wire, m.AppendTo(nil))
			v.Set(old)
			if _, is := top[camelCase(at)]; is && same {
				t.Errorf("%s has no field %s", name, at)
			}
		})
	})
}

func TestRedact_leaves_no_secret(t *testing.T) {
	eachVersion(func(name string, m Message) {
		if strings.Contains(name, "Streams") { // their topic configs are not sensitive
			return
		}
		eachLeaf(reflect.ValueOf(m).Elem(), "", func(at string, v reflect.Value) {
			switch field := at[strings.LastIndex(at, ".")+1:]; {
			case secrets[field]:
				v.SetBytes([]byte("hidden"))
			case field == "Value" && v.Kind() == reflect.String:
				v.SetString("hidden")
			case field == "Name" && v.Kind() == reflect.String:
				v.SetString("listener.name.sasl_ssl.plain.sasl.jaas.config")
			}
		})
		text := string(View{}.AppendJSON(nil, m))
		redacted, err := Redact(m)
		testkit.Check(t, err)
		if bytes.Contains(redacted.AppendTo(nil), []byte("hidden")) || strings.Contains(text, "hidden") {
			t.Errorf("%s: a secret is left: %s", name, text)
		}
	})
}

func TestAppendJSON_examples(t *testing.T) {
	id := [16]byte{1}
	produce := kmsg.NewPtrProduceRequest()
	produce.Topics = []kmsg.ProduceRequestTopic{{TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{
		{Records: batch.NewBuilder().Append(5, nil, []byte("one")).Append(6, []byte("k"), []byte("two"),
			batch.RecordHeader{Key: "h", Value: []byte{0xff}}).Build()},
	}}}
	join := kmsg.NewPtrJoinGroupRequest()
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Version, subscription.Topics = 1, []string{"orders"}
	join.Group, join.Protocols = "billing", []kmsg.JoinGroupRequestProtocol{{Name: "range",
		Metadata: subscription.AppendTo(nil)}}
	failed := kmsg.NewPtrHeartbeatResponse()
	failed.ErrorCode = 16
	for _, test := range []struct {
		m       Message
		version int16
		view    View
		want    string
	}{
		{failed, 0, View{}, `{"errorCode":"NOT_COORDINATOR"}`},
		{failed, 1, View{}, `{"throttleMillis":0,"errorCode":"NOT_COORDINATOR"}`},
		{join, 0, View{}, `{"group":"billing","sessionTimeoutMillis":0,"memberId":"","protocolType":"","protocols":[` +
			`{"name":"range","metadata":{"version":1,"topics":["orders"],"userData":null,"ownedPartitions":null,"generation":-1,` +
			`"rack":null}}]}`},
		{produce, 13, View{TopicName: func(of [16]byte) string { return map[[16]byte]string{id: "orders"}[of] }, Records: 2},
			`{"transactionId":null,"acks":0,"timeoutMillis":15000,"topics":[{"topicId":"AQAAAAAAAAAAAAAAAAAAAA","topic":"orders",` +
				`"partitions":[{"partition":0,"records":{"bytes":86,"batches":1,"records":2,"firstOffset":0,"lastOffset":1,` +
				`"values":[{"offset":0,"timestamp":5,"key":null,"value":"one"},{"offset":1,"timestamp":6,"key":"k",` +
				`"value":"two","headers":[{"key":"h","value":"base64:/w=="}]}]}}]}]}`},
		{Condense(produce, 0), 13, View{Records: 2},
			`{"transactionId":null,"acks":0,"timeoutMillis":15000,"topics":[{"topicId":"AQAAAAAAAAAAAAAAAAAAAA",` +
				`"partitions":[{"partition":0,"records":{"bytes":86,"batches":1,"records":2,"firstOffset":0,"lastOffset":1}}]}]}`},
	} {
		test.m.SetVersion(test.version)
		if got := string(test.view.AppendJSON(nil, test.m)); got != test.want {
			t.Errorf("got\n%s\nwant\n%s", got, test.want)
		}
	}
}

func TestRows_identify_the_resources_of_a_message(t *testing.T) {
	commit := kmsg.NewPtrOffsetCommitRequest()
	commit.Group = "billing"
	commit.Topics = []kmsg.OffsetCommitRequestTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: 0}, {Partition: 3}}},
		{Topic: "bills"}}
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID = "tx"
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "orders", Partitions: []int32{1, 2}}}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorType, find.CoordinatorKeys = 1, []string{"tx"}
	alter := kmsg.NewPtrAlterConfigsRequest()
	alter.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: "orders"}}
	answer := kmsg.NewPtrOffsetCommitResponse()
	answer.Topics = []kmsg.OffsetCommitResponseTopic{
		{Topic: "orders", Partitions: []kmsg.OffsetCommitResponseTopicPartition{{Partition: 3, ErrorCode: 16}}}}
	for _, test := range []struct {
		m    Message
		want []Row
	}{
		{commit, []Row{{Topic: "orders", Group: "billing"}, {Topic: "orders", Partition: 3, Group: "billing"},
			{Topic: "bills", Partition: -1, Group: "billing"}}},
		{add, []Row{{Topic: "orders", Partition: 1, TransactionalID: "tx"},
			{Topic: "orders", Partition: 2, TransactionalID: "tx"}}},
		{find, []Row{{Partition: -1, TransactionalID: "tx"}}},
		{alter, []Row{{Topic: "orders", Partition: -1}}},
		{answer, []Row{{Topic: "orders", Partition: 3, ErrorCode: &answer.Topics[0].Partitions[0].ErrorCode}}},
		{kmsg.NewPtrMetadataRequest(), []Row{{Partition: -1}}},
	} {
		if got := Rows(test.m); !slices.Equal(got, test.want) {
			t.Errorf("%T\n got %+v\nwant %+v", test.m, got, test.want)
		}
	}
}

func TestNames_are_resolved(t *testing.T) {
	for _, api := range handlers.APIs() {
		if key, ok := APIKey(api.Key.Name()); !ok || key != int16(api.Key) {
			t.Errorf("%s is %d, %v", api.Key.Name(), key, ok)
		}
	}
	for name, want := range map[string]int16{"alterPartitionReassignments": 45, "INIT_PRODUCER_ID": 22, "3": 3,
		"Produces": -1,
		"999":      -1} {
		if key, ok := APIKey(name); ok != (want >= 0) || ok && key != want {
			t.Errorf("%s is %d, %v", name, key, ok)
		}
	}
	for _, name := range append(ErrorNames(), "NONE") {
		if code, ok := ErrorCode(strings.ToLower(name)); !ok || ErrorName(code) != name {
			t.Errorf("%s is %d, %v", name, code, ok)
		}
	}
	if code, ok := ErrorCode("NOT_LEADER_FOR_PARTITION"); !ok || ErrorName(code) != "NOT_LEADER_OR_FOLLOWER" {
		t.Errorf("NOT_LEADER_FOR_PARTITION is %d, %v", code, ok)
	}
	if _, ok := ErrorCode("NO_SUCH_ERROR"); ok {
		t.Error("an unknown name has a code")
	}
}
