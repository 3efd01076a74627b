package schema_test

import (
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const proto3, proto2 = "syntax = 'proto3'; package shop; ", "syntax = 'proto2'; package shop; "

const untidyProto = `// An order.
syntax='proto3'; option java_package='a.b'; package shop;
import 'google/type/money.proto'; import 'confluent/meta.proto';
enum State { NEW=0; LOST=-1; SENT=2; PAID=1 [deprecated=true]; }
message Order {
	message Line { /* nothing yet */ }
	oneof payment { string card=5; string cash=4; }
	repeated Line lines=3; map<string,State> states=2;
	optional string id=1 [json_name='ID', (confluent.field_meta).tags='PII', (confluent.field_meta).doc='a\n\x01é'];
	reserved 7, 9 to max; reserved 'old';
	google.type.Money sum=6;
}
service Orders { rpc Watch(Order) returns (stream Order) {} }`

func TestProtobuf_PrintsInConfluentsLayout(t *testing.T) {
	wantText(t, parse(t, schema.Protobuf, untidyProto).Canonical(), `syntax = 'proto3';
package shop;

import 'google/type/money.proto';
import 'confluent/meta.proto';

option java_package = 'a.b';

message Order {
  reserved 7, 9 to max;
  reserved 'old';

  repeated Line lines = 3;
  map<string, State> states = 2;
  optional string id = 1 [
    (confluent.field_meta).tags = 'PII',
    (confluent.field_meta).doc = 'a\n\001é',
    json_name = 'ID'
  ];
  google.type.Money sum = 6;

  oneof payment {
    string card = 5;
    string cash = 4;
  }

  message Line {}
}
enum State {
  NEW = 0;
  LOST = -1;
  SENT = 2;
  PAID = 1 [deprecated = true];
}

service Orders {
  rpc Watch (Order) returns (stream Order);
}
`)
}

func TestProtobuf_NormalizedIsTheSameForTextAndDescriptor(t *testing.T) {
	s := parse(t, schema.Protobuf, untidyProto)
	wantText(t, s.Normalized(), `syntax = 'proto3';
package shop;

import 'confluent/meta.proto';
import 'google/type/money.proto';

option java_package = 'a.b';

message Order {
  reserved 7;
  reserved 9 to max;
  reserved 'old';

  optional string id = 1 [
    (confluent.field_meta) = {
      doc: 'a\n\001é',
      tags: 'PII'
    },
    json_name = 'ID'
  ];
  map<string, .shop.State> states = 2;
  repeated .shop.Order.Line lines = 3;
  .google.type.Money sum = 6;

  oneof payment {
    string cash = 4;
    string card = 5;
  }

  message Line {}
}
enum State {
  NEW = 0;
  LOST = -1;
  PAID = 1 [deprecated = true];
  SENT = 2;
}

service Orders {
  rpc Watch (.shop.Order) returns (stream .shop.Order);
}
`)
	serialized, _ := s.Format("serialized")
	wantText(t, parse(t, schema.Protobuf, serialized).Normalized(), s.Normalized())
}

// descriptor returns the base64 of a FileDescriptorProto in the text format.
func descriptor(t testing.TB, text string) string {
	var file descriptorpb.FileDescriptorProto
	testkit.Check(t, prototext.Unmarshal([]byte(text), &file))
	data, _ := proto.Marshal(&file)
	return base64.StdEncoding.EncodeToString(data)
}

func TestProtobuf_DescriptorKeepsTheOrderOfMapEntries(t *testing.T) {
	s := parse(t, schema.Protobuf, descriptor(t, `name: "any/name.proto" syntax: "proto3" message_type { name: "M"
		field { name: "m" number: 1 label: LABEL_REPEATED type: TYPE_MESSAGE type_name: ".M.MEntry" json_name: "m" }
		nested_type { name: "MEntry" options { map_entry: true }
			field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
			field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_INT32 } }
		nested_type { name: "Inner" } }`))
	wantText(t, s.Canonical(), "syntax = 'proto3';\n\nmessage M {\n  repeated .M.MEntry m = 1 [json_name = 'm'];\n\n"+
		"  message MEntry {\n    option map_entry = true;\n  \n    string key = 1;\n    int32 value = 2;\n  }\n"+
		"  message Inner {}\n}\n")
	stored := parse(t, schema.Protobuf, s.Canonical())
	wantText(t, stored.Name([]int{0, 1}), "M.Inner")
	got, _ := stored.ToJSON([]byte{0x0A, 5, 0x0A, 1, 'k', 0x10, 7}, nil, schema.Readable)
	wantText(t, string(got), "{'m':{'k':7}}")
}

func TestProtobuf_OlderAndNewerSyntaxesSurviveTheirDescriptors(t *testing.T) {
	for _, text := range []string{
		proto2 + `message M { required bytes b = 1 [default = '\0\xff']; optional string s = 2 [default = 'a\"b'];
			optional double d = 3 [default = -inf]; optional E e = 4 [default = Y]; repeated int32 r = 5 [packed = true];
			repeated group G = 6 { optional sint32 n = 1 [default = -5]; } extensions 10 to 20;
			enum E { option allow_alias = true; X = 1; Y = 1; reserved 5 to max; } } extend M { optional M more = 10; }`,
		`edition = '2023'; option features.field_presence = IMPLICIT;
			message M { reserved gone; M m = 1 [features.message_encoding = DELIMITED]; }`,
	} {
		s := parse(t, schema.Protobuf, text)
		serialized, _ := s.Format("serialized")
		wantText(t, parse(t, schema.Protobuf, serialized).Normalized(), s.Normalized())
	}
}

func TestProtobuf_KeepsOptionsThatNothingDefines(t *testing.T) {
	s := parse(t, schema.Protobuf, proto3+"message M { int32 n = 1 [(rules).int32 = {gt: 0}]; }")
	serialized, _ := s.Format("serialized")
	if !strings.Contains(s.Canonical(), "(rules).int32") || !strings.Contains(s.Normalized(), "(rules) = {") ||
		strings.Contains(parse(t, schema.Protobuf, serialized).Canonical(), "rules") {
		t.Errorf("want the option in the canonical and normalized forms, but not the serialized one; got:\n%s\n%s",
			s.Canonical(), s.Normalized())
	}
}

func TestProtobuf_IgnoreExtensionsDropsCustomOptions(t *testing.T) {
	got, _ := parse(t, schema.Protobuf, proto3+`import 'google/protobuf/descriptor.proto';
		extend google.protobuf.FieldOptions { bool own = 5000; }
		message M { int32 n = 1 [(own) = true, deprecated = true]; }`).Format("ignore_extensions")
	if !strings.HasSuffix(got, "\";\n\nmessage M {\n  int32 n = 1 [deprecated = true];\n}\n") {
		t.Errorf("the schema without extensions: want only the option deprecated, got:\n%s", got)
	}
}

func TestProtobuf_RejectsInvalidSchemas(t *testing.T) {
	wantRejected(t, schema.Protobuf, map[string]string{
		proto3 + "\nmessage M { int32 a = 1 }":                                             "line 2, column",
		proto3 + "message M { Nobody a = 1; }":                                             "Nobody",
		proto3 + "message M { int32 a = 1; int32 b = 1; }":                                 "same tag",
		proto3 + "message M { int32 a = 1; bool a = 2; }":                                  "declared twice",
		proto3 + "message M { int32 a = 0; }":                                              "must be greater than zero",
		proto3 + "message M { int32 a; }":                                                  "needs a number",
		proto3 + "message M { reserved 1; int32 a = 1; }":                                  "reserved",
		proto3 + "message M { required int32 a = 1; }":                                     "required",
		proto3 + "enum E { A = 1; }":                                                       "zero",
		proto3 + "import 'a.proto'; message M { A a = 1; }":                                "schema's references nor built",
		proto2 + "message M { optional int32 a = 1 [default = 'x']; }":                     "default",
		"message M { int32 a = 1; }":                                                       "needs optional, required",
		"syntax = 'proto4';":                                                               "syntax value",
		"// nothing":                                                                       "no declarations",
		"nonsense":                                                                         "neither .proto text nor a FileDescriptorProto",
		proto3 + "message M { M.E e = 1; int32 E = 2; }":                                   "is not a message or enum",
		proto3 + "message M { XEntry x = 1; message XEntry { option map_entry = true; } }": "is invalid; declare the field as map<K, V>",

		proto3 + "enum E { X = 0; } service S { rpc C(E) returns (E); }":      "is not a message",
		proto2 + "message M { extensions 5; } extend M { optional M m = 6; }": "outside the extension ranges",

		descriptor(t, `message_type { name: "A" field { name: "a" number: 1 type: TYPE_BOOL oneof_index: 3 } }`): "oneof",
		descriptor(t, `message_type { name: "A {} message B" }`):                                                 "is not a valid name",
		descriptor(t, `syntax: "editions" edition: EDITION_99999_TEST_ONLY`):                                     "is not supported",
	})
}

func TestProtobuf_names_the_converter_setting_for_a_package_with_a_hyphen(t *testing.T) {
	const hint = "scrub.invalid.names=true"
	for text, name := range map[string]string{
		"syntax = 'proto3';\npackage my-db.public.orders;\n\nmessage Value {}":     "my-db.public.orders",
		"syntax = 'proto3'; /* é */\r\npackage db.eu-1a ; message Value {}":        "db.eu-1a",
		"syntax = 'proto3'; package db-1; message Value {}":                        "db-1",
		descriptor(t, `package: "my-db.orders" message_type { name: "Value" }`):    "my-db.orders",
		"syntax = 'proto3';\n/*\npackage my-db;\n*/\nmessage M { int32 a-b = 1; }": "",
		"syntax = 'proto3'; package db\nmessage M { int32 a = -1; }":               "",
	} {
		for _, parse := range []func(schema.Type, string, []schema.Reference) (*schema.Schema, error){schema.Parse,
			schema.ParseStored} {
			_, err := parse(schema.Protobuf, js(text), nil)
			if name != "" {
				expect.ErrorContains(t, text, err, fmt.Sprintf("the package name %q has a hyphen", name))
			}
			if err == nil || strings.Contains(err.Error(), hint) != (name != "") {
				t.Errorf("%s: got the error %v; want one that names %s only for a hyphen in the package", text, err, hint)
			}
		}
	}
	parse(t, schema.Protobuf, "syntax = 'proto3'; package my_db.orders; // not my-db\nmessage Value {}")
}

func TestProtobuf_KnowsTheBuiltInImports(t *testing.T) {
	for folder, names := range map[string]string{
		"google/protobuf": "any api cpp_features descriptor duration empty field_mask go_features java_features source_context struct timestamp type wrappers",
		"google/type":     "calendar_period color date datetime dayofweek decimal expr fraction interval latlng localized_text money month phone_number postal_address quaternion timeofday",
		"confluent":       "meta type/decimal type/variant types/decimal",
	} {
		text := proto3
		for name := range strings.FieldsSeq(names) {
			text += fmt.Sprintf("import '%s/%s.proto'; ", folder, name)
		}
		parse(t, schema.Protobuf, text)
	}
}

func TestProtobuf_FollowsReferences(t *testing.T) {
	version := func(typ string) *schema.Schema {
		base := parse(t, schema.Protobuf, "syntax = 'proto3'; package base; message Id { "+typ+" n = 1; }")
		middle := parse(t, schema.Protobuf, "syntax = 'proto3'; import public 'a/base.proto';", ref("a/base.proto", base))
		return parse(t, schema.Protobuf, proto3+"import 'middle.proto'; message M { base.Id id = 1; }",
			ref("middle.proto", middle))
	}
	got, _ := version("int32").ToJSON([]byte{0x0A, 2, 8, 5}, nil, schema.Readable)
	wantText(t, string(got), "{'id':{'n':5}}")
	wantText(t, reasonNames(schema.Backward(version("int64"), version("int32"), schema.Strict)), "")
	wantText(t, reasonNames(schema.Backward(version("float"), version("int32"), schema.Strict)),
		"FIELD_SCALAR_KIND_CHANGED")

	if _, err := schema.ParseStored(schema.Protobuf, js(proto3+"import 'lost.proto'; message M {}"), nil); err != nil {
		t.Error("a stored schema needs an import that it doesn't use:", err)
	}
}

func TestProtobuf_Compatibility(t *testing.T) {
	const scalar, kind, named = "FIELD_SCALAR_KIND_CHANGED", "FIELD_KIND_CHANGED", "FIELD_NAMED_TYPE_CHANGED"
	const label, left = "FIELD_NUMERIC_LABEL_CHANGED", "ONEOF_FIELD_REMOVED"
	inMessage := func(s string) string {
		return proto3 + "message M { " + s + " } message A {} message B {} enum E { X = 0; }"
	}
	checkChanges(t, schema.Protobuf, schema.Strict, inMessage, []change{
		{"fields come, go and get other names", "bool a = 1; bool b = 2;", "bool c = 2; A a = 3;", "", ""},
		{"varints mix", "uint64 a = 1; bool b = 2;", "E a = 1; int64 b = 2;", "", ""},
		{"each family mixes", "sint32 a = 1; fixed32 b = 2; fixed64 c = 3; bytes d = 4;",
			"sint64 a = 1; sfixed32 b = 2; sfixed64 c = 3; string d = 4;", "", ""},
		{"zigzag is a family of its own", "int32 a = 1;", "sint32 a = 1;", scalar, scalar},
		{"floats don't widen", "float a = 1;", "double a = 1;", scalar, scalar},
		{"bytes are no message", "bytes a = 1;", "A a = 1;", kind, kind},
		{"a message of another name", "A a = 1;", "B a = 1;", named, named},
		{"a name in full", "A a = 1;", ".shop.A a = 1;", "", ""},
		{"a map is renamed", "map<int32, A> a = 1;", "map<int64, A> b = 1;", "", ""},
		{"a map's values change", "map<int32, A> a = 1;", "map<int32, B> a = 1;", named, named},
		{"a map's keys change", "map<int32, A> a = 1;", "map<string, A> a = 1;", scalar, scalar},
		{"a map is written out", "map<int32, A> a = 1;",
			"repeated AEntry a = 1; message AEntry { option map_entry = true; int32 key = 1; A value = 2; }", "", ""},
		{"an optional number becomes repeated", "optional int32 a = 1;", "repeated int32 a = 1;", label, label},
		{"optional text becomes repeated", "optional string a = 1;", "repeated string a = 1;", "", ""},
		{"a field becomes optional", "int32 a = 1;", "optional int32 a = 1;", "", ""},
		{"an inner message goes", "message I {}", "", "MESSAGE_REMOVED", ""},
		{"a oneof grows", "oneof o { A a = 1; }", "oneof o { A a = 1; B b = 2; }", "", left},
		{"one field joins a new oneof", "A a = 1;", "oneof o { A a = 1; B b = 2; }", "", left},
		{"two fields join a new oneof", "A a = 1; B b = 2;", "oneof o { A a = 1; B b = 2; }",
			"MULTIPLE_FIELDS_MOVED_TO_ONEOF", ""},
		{"a field joins an old oneof", "oneof o { A a = 1; } B b = 2;", "oneof o { A a = 1; B b = 2; }",
			"FIELD_MOVED_TO_EXISTING_ONEOF", ""},
		{"a oneof is renamed and loses a field", "oneof o { A a = 1; B b = 2; }", "oneof p { A a = 1; }", left, ""},
		{"a whole oneof goes", "bool k = 1; oneof o { A a = 2; B b = 3; }", "bool k = 1;", "", ""},
		{"a whole oneof is replaced", "oneof o { A a = 1; }", "oneof p { A a = 2; B b = 3; }", "", ""},
		{"a oneof keeps only its name", "oneof o { A a = 1; }", "oneof o { B b = 2; }", left, left},
		{"a oneof keeps only a field", "oneof o { A a = 1; B b = 2; }", "B b = 2;", left, ""},
		{"one oneof goes and one shrinks", "oneof o { A a = 1; } oneof p { A b = 2; B c = 3; }", "oneof p { A b = 2; }",
			left, ""},
		{"an optional field is no oneof", "oneof _b { A a = 1; }", "optional bool b = 2;", "", ""},
		{"a oneof is renamed", "oneof o { A a = 1; B b = 2; }", "oneof p { A a = 1; B b = 2; }", "", ""},
	})
	checkChanges(t, schema.Protobuf, schema.Strict, func(s string) string { return s }, []change{
		{"a required field comes", "message M {}", "message M { required bool a = 1; }", "REQUIRED_FIELD_ADDED",
			"REQUIRED_FIELD_REMOVED"},
		{"messages change places", "message A {} message B {}", "message B {} message A {}", "", ""},
		{"the package changes", "package a; message M { optional M m = 1; }", "package b; message M { optional M m = 1; }",
			"PACKAGE_CHANGED", "PACKAGE_CHANGED"},
	})
}

const eventProto = proto3 + `import 'google/protobuf/any.proto'; import 'google/protobuf/timestamp.proto';
	message Event { int64 event_id = 1; google.protobuf.Timestamp at = 2; google.protobuf.Any more = 3;
			repeated Event parts = 4; }
	message Second { map<string, bool> flags = 1; message Inner { bool ok = 1; } }`

func TestProtobuf_RecordsInBothStyles(t *testing.T) {
	s := parse(t, schema.Protobuf, eventProto)
	want := "080512020801" + "1a170a13" + hex.EncodeToString([]byte("x/shop.Second.Inner")) + "1200"
	data, _ := hex.DecodeString(want)
	for style, name := range map[schema.Style]string{schema.Readable: "event_id", schema.Confluent: "eventId"} {
		text, err := s.ToJSON(data, nil, style)
		testkit.Check(t, err)
		wantText(t, string(text), "{'"+name+"':'5','at':'1970-01-01T00:00:01Z','more':{'@type':'x/shop.Second.Inner','ok':false},'parts':[]}")
		back, _ := s.FromJSON(text, nil, schema.Readable)
		again, _ := s.ToJSON(back, nil, style)
		wantText(t, string(again), string(text))
	}
	_, err := s.FromJSON([]byte(js("{'id':1}")), nil, schema.Readable)
	expect.ErrorContains(t, "FromJSON with an unknown field", err, `unknown field "id"`)
	_, err = s.ToJSON([]byte{0x0A, 0}, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON with a wrong wire type", err, "shop.Event.event_id is not of type int64")
	_, err = s.ToJSON([]byte{0x1A, 3, 0x0A, 1, 'y'}, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON with an unknown Any type", err, `Any value has type "y"`)
	_, err = s.ToJSON([]byte{0x08}, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON of truncated data", err, "invalid wire-format")
}

func TestProtobuf_FindsMessagesByNameAndByIndexes(t *testing.T) {
	s := parse(t, schema.Protobuf, eventProto)
	for name, want := range map[string]string{"": "[0]", "Second": "[1]", "shop.Second.Inner": "[1 0]",
		".shop.Event": "[0]"} {
		indexes, _ := s.Indexes(name)
		wantText(t, fmt.Sprint(indexes), want)
	}
	_, err := s.Indexes("Third")
	expect.ErrorContains(t, "Indexes of an unknown message", err, "top-level messages: Event, Second")
	wantText(t, s.Name([]int{1, 0}), "shop.Second.Inner")
	wantText(t, s.Name([]int{1, 1}), "shop.Second.Inner") // as protoc counts, after the map's entry
	_, err = s.ToJSON(nil, []int{2}, schema.Readable)
	expect.ErrorContains(t, "ToJSON with an unknown index", err, "no message with the message indexes [2]")
	_, err = parse(t, schema.Protobuf, proto3).ToJSON(nil, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON without a message", err, "has no message")
}

func TestProtobuf_AnAnyMayHoldAWellKnownTypeWithoutItsImport(t *testing.T) {
	s := parse(t, schema.Protobuf, proto3+"import 'google/protobuf/any.proto'; message M { google.protobuf.Any a = 1; }")
	const text = "{'a':{'@type':'type.googleapis.com/google.protobuf.Duration','value':'1.500s'}}"
	data, err := s.FromJSON([]byte(js(text)), nil, schema.Readable)
	testkit.Check(t, err)
	got, err := s.ToJSON(data, nil, schema.Readable)
	testkit.Check(t, err)
	wantText(t, string(got), text)
}
