package schema_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSkeleton_has_every_field_and_can_be_encoded(t *testing.T) {
	for _, c := range []struct {
		what                string
		typ                 schema.Type
		text, message, want string
	}{
		{"Avro's simple types", schema.Avro, record(`{'name':'s','type':'string'},{'name':'b','type':'boolean'},
			{'name':'n','type':'long','default':9007199254740993},{'name':'f','type':'float','default':3.14159265},
			{'name':'e','type':{'type':'enum','name':'E','symbols':['NEW','PAID']}},
			{'name':'x','type':{'type':'fixed','name':'X','size':2}},{'name':'y','type':'bytes'}`), "",
			`{'s':'','b':false,'n':9007199254740993,'f':0,'e':'NEW','x':'00','y':''}`},
		{"Avro's logical types", schema.Avro, record(`{'name':'d','type':{'type':'int','logicalType':'date'},'default':3},
			{'name':'t','type':{'type':'long','logicalType':'timestamp-millis'}},
			{'name':'u','type':{'type':'string','logicalType':'uuid'}},
			{'name':'m','type':{'type':'bytes','logicalType':'decimal','precision':4,'scale':2}}`), "",
			`{'d':'1970-01-01','t':'1970-01-01T00:00:00Z','u':'00000000-0000-0000-0000-000000000000','m':0}`},
		{"a recursive Avro record", schema.Avro, record(`{'name':'o','type':['null','int'],'default':null},
			{'name':'next','type':['null','R']},{'name':'all','type':{'type':'array','items':'R'}},
			{'name':'m','type':{'type':'map','values':{'type':'array','items':'int'}}}`), "",
			`{'o':0,'next':null,'all':[],'m':{'key':[0]}}`},
		{"an Avro string", schema.Avro, `'string'`, "", `''`},
		{"the first Protobuf message", schema.Protobuf, `syntax = 'proto3'; import 'google/protobuf/timestamp.proto';
			import 'google/protobuf/wrappers.proto'; enum E { NEW = 0; } message A { int64 order_id = 1; E e = 2;
			oneof pay { string card = 3; bool cash = 4; } optional bytes b = 5; repeated B items = 6; map<int32, B> m = 7;
			A parent = 8; google.protobuf.Timestamp at = 9; google.protobuf.BoolValue ok = 10; } message B { bool x = 1; }`, "",
			`{'order_id':0,'e':'NEW','b':'','items':[{'x':false}],'m':{'0':{'x':false}},` +
				`'at':'1970-01-01T00:00:00Z','ok':false,'card':''}`},
		{"a named Protobuf message", schema.Protobuf, `message A {} message B { required double x = 1; }`, "B", `{'x':0}`},
		{"a JSON Schema", schema.JSON, `{'properties':{'v':{'const':1.10},'e':{'enum':['NEW','PAID']},
			'd':{'type':'string','default':'EUR'},'n':{'type':['null','integer'],'default':null},'never':false,
			'items':{'type':'array','default':[],'items':{'$ref':'#/definitions/item'}},'parent':{'$ref':'#'},
			'pair':{'items':[{'type':'boolean'},{'type':'string'}]},'one':{'oneOf':[{'type':'null'},{'type':'string'}]}},
			'definitions':{'item':{'type':'object','properties':{'sku':{'type':'string'}}}}}`, "",
			`{'v':1.10,'e':'NEW','d':'EUR','n':0,'items':[{'sku':''}],'pair':[false,''],'one':null}`},
	} {
		t.Run(c.what, func(t *testing.T) {
			s := parse(t, c.typ, c.text)
			skeleton := testkit.Must(s.Skeleton(c.message))
			wantText(t, string(skeleton), c.want)
			_, err := s.FromJSON(skeleton, testkit.Must(s.Indexes(c.message)), schema.Readable)
			testkit.Check(t, err)
		})
	}
}

func TestSkeleton_is_limited_in_depth_and_size(t *testing.T) {
	deep := parse(t, schema.JSON, nested(50, `{'properties':{'a':`, `{}`, `}}`))
	wantText(t, string(testkit.Must(deep.Skeleton(""))), nested(7, `{'a':`, `{}`, `}`))

	// Each message has 20 fields of the next one, so only the first three levels fit.
	var text strings.Builder
	for level := 'A'; level < 'Z'; level++ {
		fields := repeat(20, "optional "+string(level+1)+" f%[1]d = %[2]d;", " ")
		text.WriteString("message " + string(level) + " {" + fields + "}")
	}
	branching := string(testkit.Must(parse(t, schema.Protobuf, text.String()+"message Z {}").Skeleton("")))
	expect.Equal(t, "the objects of a schema that branches", strings.Count(branching, "{"), 1+20+20*20)

	wide := parse(t, schema.Avro, record(repeat(10_000, `{'name':'f%[1]d','type':'int'}`, ",")))
	if _, err := wide.Skeleton(""); err == nil || !strings.Contains(err.Error(), "too large") {
		t.Errorf("the skeleton of 10,000 fields: got the error %v, want that the schema is too large", err)
	}
}

func TestSkeleton_of_a_generated_schema_is_JSON(t *testing.T) {
	for _, typ := range allTypes {
		for seed := range uint64(testkit.Sample(seeds)) {
			s := reparse(t, typ, newGenerator(seed, 1).schema(typ))
			skeleton, err := s.Skeleton("")
			if err == nil && typ != schema.JSON { // its constraints aren't solved
				_, err = s.FromJSON(skeleton, nil, schema.Readable)
			}
			if err != nil || !json.Valid(skeleton) {
				t.Fatalf("the skeleton of %s: got %s and the error %v, want a valid record", s.Normalized(), skeleton, err)
			}
		}
	}
}
