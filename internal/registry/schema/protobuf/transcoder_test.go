package protobuf

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kbroker/kbroker/internal/registry/schema/internal/jsontree"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	proto3Fields = `syntax = "proto3";
import "google/protobuf/any.proto";
import "google/protobuf/struct.proto";
import "google/protobuf/timestamp.proto";
import "google/protobuf/wrappers.proto";
message M {
  string first_name = 15; int32 i32 = 1; int64 i64 = 2; uint32 u32 = 3; uint64 u64 = 4; sint32 s32 = 5; sint64 s64 = 6;
  fixed32 f32 = 7; fixed64 f64 = 8; sfixed32 sf32 = 9; sfixed64 sf64 = 10; float f = 11; double d = 12; bool b = 13;
  bytes raw = 14 [json_name = "a\"b"]; E e = 16; M child = 17; optional int32 maybe = 18;
  oneof choice { string text = 19; M other = 20; }
  repeated sint32 numbers = 21; repeated string texts = 22; repeated M children = 23; repeated E states = 24;
  repeated double ratios = 25; map<string, int32> counts = 26; map<string, M> named = 27; map<int32, string> by_id = 28;
  google.protobuf.Timestamp at = 29; repeated google.protobuf.Int64Value wrapped = 30; google.protobuf.Any any = 31;
  google.protobuf.Struct object = 32;
  enum E { NONE = 0; ONE = 1; MINUS = -1; }
}`
	proto2Fields = `syntax = "proto2";
message M {
  required int32 id = 1; optional string name = 2 [default = "x"]; optional E e = 3; repeated int64 numbers = 4;
  optional group G = 5 { optional int32 n = 1; }
  optional M child = 6; optional Extended extended = 7;
  enum E { ONE = 1; TWO = 2; }
  message Extended { extensions 1 to 9; }
  extend Extended { optional int32 extra = 1; }
}`
)

func firstMessage(text string) Message {
	return testkit.Must(testkit.Must(Parse(text, nil)).Message(nil))
}

type example struct {
	schema, json string
	isTranscoded bool
}

var examples = []example{
	{proto3Fields, `{}`, true},
	{proto3Fields, `{"i32":-1,"i64":"-9223372036854775808","u32":4294967295,"u64":"18446744073709551615","s32":-3,
		"s64":"-4","f32":4294967295,"f64":"18446744073709551615","sf32":-5,"sf64":"-6","b":true}`, true},
	{proto3Fields, `{"first_name":"\"\\\n\u0001\u007f<ü\u2028","raw":"AP8=","e":"MINUS","maybe":0,"text":""}`, true},
	{proto3Fields, `{"f":0.1,"d":-0.0,"ratios":[1e21,1e-7,1e20,0.000001,5e-324],"e":7,"states":["ONE",-9]}`, true},
	{proto3Fields, `{"child":{"other":{}},"children":[{},{"i32":1}],"numbers":[0,-1],"texts":["","a"]}`, true},
	{proto3Fields, `{"counts":{"b":0,"a":1,"":2},"named":{"ü":{"b":true}}}`, true},
	{proto3Fields, `{"at":"2026-03-01T12:00:00.250Z","wrapped":["0","7"]}`, true},
	{proto3Fields, `{"d":"NaN"}`, false},
	{proto3Fields, `{"by_id":{"10":"a","9":"b"}}`, false},
	{proto3Fields, `{"any":{"@type":"x/M","i32":1}}`, false},
	{proto3Fields, `{"object":{"a":null}}`, false},
	{proto2Fields, `{"id":0,"e":"TWO","numbers":["1","2"],"child":{"id":1,"name":"x"}}`, true},
	{proto2Fields, `{"id":1,"G":{"n":2}}`, false},
	{proto2Fields, `{"id":1,"extended":{"[M.extra]":2}}`, false},
}

// checkAgainstLibrary fails the test if the transcoder accepts data and differs from the library.
func checkAgainstLibrary(t *testing.T, m Message, data []byte) (isTranscoded bool) {
	t.Helper()
	for _, names := range []Names{Written, CamelCase} {
		got, ok := m.transcode(data, names)
		if !ok {
			return false
		}
		in := &inspection{types: m.types, limit: jsontree.OutputLimit(len(data))}
		want, err := in.toJSON(m.descriptor, data, names)
		if err != nil || len(in.unknownFields) > 0 || !bytes.Equal(got, want) {
			t.Fatalf("JSON of %x: got %s, but the library has %s, error %v and unknown fields %v", data, got, want, err,
				in.unknownFields)
		}
	}
	return true
}

func TestTranscoder_writes_the_librarys_JSON_for_ordinary_records(t *testing.T) {
	for _, e := range examples {
		m := firstMessage(e.schema)
		data := testkit.Must(m.FromJSON([]byte(e.json), false))
		expect.Equal(t, "transcoded "+e.json, checkAgainstLibrary(t, m, data), e.isTranscoded)
	}
}

func TestTranscoder_agrees_with_the_library_on_merged_and_corrupt_records(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, schema := range []string{proto3Fields, proto2Fields} {
		m := firstMessage(schema)
		var records [][]byte
		for _, e := range examples {
			if e.schema == schema {
				records = append(records, testkit.Must(m.FromJSON([]byte(e.json), false)))
			}
		}

		transcoded := 0
		for range 20_000 {
			data := slices.Clone(records[random.IntN(len(records))])
			if random.IntN(2) == 0 {
				data = append(data, records[random.IntN(len(records))]...)
			}
			for n := random.IntN(3); n > 0 && len(data) > 0; n-- {
				data[random.IntN(len(data))] ^= 1 << random.IntN(8)
			}
			if checkAgainstLibrary(t, m, data) {
				transcoded++
			}
		}
		if transcoded < 1000 {
			t.Errorf("transcoded records: got %d, want at least 1000", transcoded)
		}
	}
}

func TestTranscoder_leaves_records_beyond_the_limits_to_the_library(t *testing.T) {
	var deep []byte
	for range maxDepth + 1 {
		deep = protowire.AppendBytes(protowire.AppendTag(nil, 17, protowire.BytesType), deep)
	}
	_, _, err := firstMessage(proto3Fields).ToJSON(deep, Written)
	expect.ErrorContains(t, "a deeply nested record", err, "depth")

	wide := firstMessage(fmt.Sprintf(`syntax = "proto3"; message M { repeated M %s = 1; }`, strings.Repeat("n", 1000)))
	_, _, err = wide.ToJSON(bytes.Repeat([]byte{0x0a, 0}, 10_000), Written)
	expect.ErrorContains(t, "a record with long field names", err, "the limit for an input of this size")
}

func FuzzTranscoder(f *testing.F) {
	for _, e := range examples {
		f.Add(testkit.Must(firstMessage(e.schema).FromJSON([]byte(e.json), false)))
	}
	messages := []Message{firstMessage(proto3Fields), firstMessage(proto2Fields)}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, m := range messages {
			checkAgainstLibrary(t, m, data)
		}
	})
}
