package schema_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func nested(n int, before, inner, after string) string {
	return strings.Repeat(before, n) + inner + strings.Repeat(after, n)
}

func TestBounds_HostileSchemasAreRejected(t *testing.T) {
	testkit.Slow(t)
	long := strings.Repeat("n", 5000)
	for _, c := range []struct {
		what       string
		typ        schema.Type
		text, part string
	}{
		{"deep Avro", schema.Avro, nested(1001, "{'type':'array','items':", "'int'", "}"), "nested deeper"},
		{"Avro that is deep only in print", schema.Avro,
			"[" + repeat(500, "{'type':'record','name':'R%d','fields':[{'name':'a','type':'R%d'}]}", ",") + ",{'type':'fixed','name':'R500','size':1}]", "nested deeper"},
		{"a long namespace", schema.Avro, "{'type':'fixed','name':'F','size':1,'namespace':'" + long + "'}", "longer than"},
		{"a default that holds itself", schema.Avro, record("{'name':'a','type':'R','default':{}}"), "too complex to check"},
		{"many long names", schema.Avro,
			"{'type':'fixed','name':'" + long[:4000] + ".F','size':1,'aliases':[" + repeat(5000, "'a%[1]d'", ",") + "]}",
			"in total"},
		{"many parts", schema.JSON, "{'anyOf':[" + strings.Repeat("true,", 200_000) + "{}]}", "subschemas"},
		{"many long URIs", schema.JSON, "{'$id':'" + long[:2000] + "','anyOf':[" + strings.Repeat("{'$ref':'#'},",
			9000) + "{}]}", "the schema's URIs exceed"},
		{"many tokens", schema.Protobuf, "package a" + strings.Repeat(";", 500_000), "tokens"},
		{"options for many ranges", schema.Protobuf, "message M { extensions " + repeat(4000, "%[2]d",
			",") + " [(a) = 1]; }", "share their options"},
		{"reserved names on one line", schema.Protobuf, "message M {" + repeat(4000, "reserved 'n%[1]d';", "") + "}",
			"very long lines"},
		{"many types, used often", schema.Protobuf, proto3 + repeat(17_000, "message M%[1]d { M0 m = 1; }", "\n"),
			"too many types"},
		{"a wide print", schema.Protobuf, "option a = " + nested(95, "{a:", "["+strings.Repeat("1,", 90_000)+"1]",
			"}") + ";", "canonical form is longer"},
		{"a long number", schema.JSON, "{'maximum':" + strings.Repeat("9", 1001) + "}", "more than 1000 characters"},
		{"very deep JSON", schema.JSON, nested(20000, "{'not':", "{}", "}"), "nested deeper"},
		{"a growing $id", schema.JSON, nested(500, "{'$id':'abcdef/','not':", "{}", "}"), "URI is longer"},
		{"patterns that unfold", schema.JSON, "{'anyOf':[" + repeat(300, "{'pattern':'%d(abc%d){1000}'}", ",") + "]}",
			"patterns are too large"},
		{"deep messages", schema.Protobuf, nested(50, "message M {", "", "}"), "nesting"},
		{"a deep option", schema.Protobuf, "option (a) = " + nested(5000, "{a:", "1", "}") + ";", "nested deeper"},
		{"a long name", schema.Protobuf, "message " + long + " {}", "longer than"},
		{"a package of many parts", schema.Protobuf, "package " + strings.Repeat("a.", 40) + "a;", "parts"},
		{"many ranges", schema.Protobuf, "message M { reserved " + repeat(5001, "%[2]d", ",") + "; }", "ranges"},
		{"many declarations", schema.Protobuf, descriptor(t, "enum_type {"+strings.Repeat("value{}", 200_000)+"}"),
			"declarations"},
	} {
		t.Run(c.what, func(t *testing.T) {
			_, err := schema.Parse(c.typ, js(c.text), nil)
			expect.ErrorContains(t, "Parse", err, c.part)
		})
	}
}

func TestBounds_DiamondsOfPublicImportsAreWalkedOnce(t *testing.T) {
	text, err := "package base;", error(nil)
	var level []schema.Reference
	for i := 0; i < 40 && err == nil; i++ {
		var s *schema.Schema
		s, err = schema.Parse(schema.Protobuf, text, level)
		level = []schema.Reference{ref(fmt.Sprint("l", i), s), ref(fmt.Sprint("r", i), s)}
		text = fmt.Sprintf(`import public "l%d"; import public "r%[1]d";`, i)
	}
	if err != nil {
		t.Error(err)
	}
}

// doubling is a JSON Schema whose definitions each use the next one twice.
func doubling(keyword, last string) string {
	return "{'$ref':'#/$defs/d0','$defs':{" +
		repeat(60, "'d%d':{'"+keyword+"':[{'$ref':'#/$defs/d%[2]d'},{'$ref':'#/$defs/d%[2]d'}]}",
			",") + ",'d60':" + last + "}}"
}

func TestBounds_LargeSchemasAreCompared(t *testing.T) {
	avroUnion := repeat(5000, "{'type':'record','name':'R%d','fields':[{'name':'f%d','type':'int'}]}", ",")
	jsonUnion := repeat(3000, "{'properties':{'kind':{'const':%d}},'title':'%d'}", ",")
	for _, c := range []struct {
		what              string
		typ               schema.Type
		old, new, reasons string
	}{
		{"a wide Avro union", schema.Avro, "[" + avroUnion + "]", "['null'," + avroUnion + "]", ""},
		{"a wide oneOf", schema.JSON, "{'oneOf':[" + jsonUnion + "]}", "{'oneOf':[{'type':'null'}," + jsonUnion + "]}", ""},
		{"exponential unions", schema.JSON, doubling("anyOf", "{'type':'integer'}"), doubling("anyOf",
			"{'type':'number'}"), ""},
		{"exponential unions that differ", schema.JSON, doubling("anyOf", "{'type':'number'}"), doubling("anyOf",
			"{'type':'integer'}"),
			"COMBINED_TYPE_SUBSCHEMAS_CHANGED TYPE_NARROWED"},
		{"a wide message", schema.Protobuf, proto3 + "message M {" + repeat(5000, "int32 f%d = %d;", "") + "}",
			proto3 + "message M {" + repeat(5000, "int64 f%d = %d;", "") + "}", ""},
		{"a chain beyond the depth", schema.JSON,
			"{'$ref':'#/$defs/0','$defs':{" + repeat(10_001, "'%d':{'items':{'$ref':'#/$defs/%d'}}", ",") + ",'10001':false}}",
			"{'items':{'$ref':'#'}}", "TOO_COMPLEX"},
		{"pairs beyond the steps", schema.JSON,
			"{'allOf':[" + repeat(1500, "{'const':%[1]d}", ",") + "]}", "{'allOf':[" + repeat(1500, "{'const':%[2]d}",
				",") + "]}", "TOO_COMPLEX"},
	} {
		t.Run(c.what, func(t *testing.T) {
			got := schema.Backward(parse(t, c.typ, c.new), parse(t, c.typ, c.old), schema.Strict)
			wantText(t, reasonNames(got), c.reasons)
		})
	}
}

func TestBounds_LimitsTheNumberOfReasons(t *testing.T) {
	wide := parse(t, schema.Avro, record(repeat(1000, "{'name':'f%[1]d','type':'int'}", ",")))
	got := schema.Backward(wide, parse(t, schema.Avro, record("")), schema.Strict)
	expect.Equal(t, "the number of reasons", len(got), 100)
}

func TestBounds_HostileJSONIsRejected(t *testing.T) {
	twins := "{'type':'record','name':'A','fields':[{'name':'a','type':['A',{'type':'record','name':'B','fields':[{'name':'a','type':['A','B']}]}]}]}"
	defaults := "[{'type':'record','name':'R0','fields':[{'name':'s','type':'string','default':'" + strings.Repeat("x", 1000) + "'}]}," +
		repeat(15, "{'type':'record','name':'R%[2]d','fields':[{'name':'a','type':'R%[1]d','default':{}},{'name':'b','type':'R%[1]d','default':{}}]}", ",") + "]"
	for _, c := range []struct {
		what               string
		typ                schema.Type
		schema, json, part string
	}{
		{"branches that look alike", schema.Avro, twins, nested(60, "{'a':", "1", "}"), "too complex to encode"},
		{"defaults that unfold", schema.Avro, defaults, "{'R15':{}}", "the limit for an input of this size"},
		{"exponential unions", schema.JSON, doubling("anyOf", "false"), "1", "too complex to validate"},
		{"a loop that consumes nothing", schema.JSON, "{'allOf':[{'$ref':'#'}]}", "1", "too complex to validate"},
		{"a limit inside not", schema.JSON, "{'not':{'allOf':[{'$ref':'#'}]}}", "1", "too complex to validate"},
		{"deep messages", schema.Protobuf, eventProto, nested(200, "{'parts':[", "{}", "]}"), "recursion"},
	} {
		t.Run(c.what, func(t *testing.T) {
			_, err := parse(t, c.typ, c.schema).FromJSON([]byte(js(c.json)), nil, schema.Readable)
			expect.ErrorContains(t, "FromJSON", err, c.part)
		})
	}
}

func TestBounds_HostileProtobufRecordsAreRejected(t *testing.T) {
	field := func(number protowire.Number, content []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), content)
	}
	var deep, anys []byte
	for range 200 {
		deep, anys = field(4, deep), field(3, append(field(1, []byte("/shop.Event")), field(2, anys)...))
	}
	events := parse(t, schema.Protobuf, eventProto)
	_, err := events.ToJSON(deep, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON of deeply nested messages", err, "recursion")
	_, err = events.ToJSON(anys, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON of deeply nested Any values", err, "nested deeper")

	wide := parse(t, schema.Protobuf, proto3+"message L { repeated M m = 1; } message M {"+repeat(1000,
		"int32 f%d = %d;", "")+"}")
	_, err = wide.ToJSON(bytes.Repeat(field(1, nil), 1000), nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON of many wide messages", err, "the limit for an input of this size")

	impostor := parse(t, schema.Protobuf, "syntax = 'proto3'; package google.protobuf; message Timestamp { string s = 1; }")
	_, err = impostor.ToJSON(nil, nil, schema.Readable)
	expect.ErrorContains(t, "ToJSON of a false Timestamp", err, "the Protobuf library failed to process")
}

func TestBounds_ValidationIgnoresTheLengthOfTheJSON(t *testing.T) {
	const rows = 4000
	name := strings.Repeat("n", 1000)
	for _, c := range []struct {
		s    *schema.Schema
		data []byte
	}{
		{
			s:    parse(t, schema.Protobuf, proto3+"message L { repeated M m = 1; } message M { int32 "+name+" = 1; }"),
			data: bytes.Repeat([]byte{0x0a, 0}, rows),
		},
		{
			s:    parse(t, schema.Avro, "{'type':'array','items':"+record("{'name':'"+name+"','type':['null','int']}")+"}"),
			data: append(binary.AppendVarint(nil, rows), make([]byte, rows+1)...),
		},
	} {
		_, err := c.s.ToJSON(c.data, nil, schema.Confluent)
		expect.ErrorContains(t, "ToJSON", err, "the limit for an input of this size")
		testkit.Check(t, c.s.Validate(c.data, nil))
	}
	nulls := parse(t, schema.Avro, "{'type':'array','items':'null'}")
	expect.ErrorContains(t, "Validate of 2^60 nulls", nulls.Validate(binary.AppendVarint(nil, 1<<60), nil),
		"the limit for an input of this size")
}
