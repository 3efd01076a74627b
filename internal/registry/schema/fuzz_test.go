package schema_test

import (
	"encoding/base64"
	"encoding/json"
	"testing"

	"github.com/kbroker/kbroker/internal/registry/schema"
)

// fuzzSchema gets a schema and what may be a record of it, in its own encoding or as JSON.
func fuzzSchema(f *testing.F, typ schema.Type, more ...string) {
	for seed := range uint64(12) {
		g := newGenerator(seed, 1)
		text := g.schema(typ)
		f.Add(text, g.data())
		f.Add(text, []byte(g.json(2)))
	}
	for _, text := range more {
		f.Add(js(text), []byte("{}"))
	}
	other := reparse(f, typ, newGenerator(3, 1).schema(typ))
	f.Fuzz(func(t *testing.T, text string, data []byte) {
		if stored, err := schema.ParseStored(typ, text, nil); err == nil {
			schema.Backward(stored, other, schema.Strict)
			schema.Forward(stored, other, schema.Strict)
			stored.FromJSON(data, nil, schema.Confluent)
		}
		s, err := schema.Parse(typ, text, nil)
		if err != nil {
			return
		}
		checkPrints(t, s)
		checkRecord(t, s, data)
		if encoded, err := s.FromJSON(data, nil, schema.Readable); err == nil {
			if decoded, err := s.ToJSON(encoded, nil, schema.Readable); err == nil && !json.Valid(decoded) {
				t.Fatalf("%s is no JSON", decoded)
			}
		}
	})
}

func FuzzAvro(f *testing.F) {
	fuzzSchema(f, schema.Avro, "/**/"+record("{'name':'a','type':['null','R'],'default':null,'aliases':['b'],'order':'ignore'}"))
}

func FuzzProtobuf(f *testing.F) {
	fuzzSchema(f, schema.Protobuf, untidyProto, eventProto, "edition = '2023'; message M { reserved a; int32 b = 1; }",
		"import 'unknown.proto';",
		"message M { optional group G = 1 { optional bytes b = 1 [default = 'a']; } extensions 5; extend M { optional M m = 5; } }")
}

func FuzzJSONSchema(f *testing.F) {
	fuzzSchema(f, schema.JSON, "{'$id':'a/b','items':[{'$ref':'b#/$defs/x'}],'$defs':{'x':{'$id':'#x','dependencies':{'a':['b']}}}}")
}

// FuzzProtobufDescriptor works on the bytes, since most changes of their base64 aren't base64.
func FuzzProtobufDescriptor(f *testing.F) {
	for _, text := range []string{untidyProto, eventProto, "message M { optional group G = 1 { optional bytes b = 1 [default = 'a']; } }"} {
		serialized, _ := parse(f, schema.Protobuf, text).Format("serialized")
		data, _ := base64.StdEncoding.DecodeString(serialized)
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		if s, err := schema.Parse(schema.Protobuf, base64.StdEncoding.EncodeToString(data), nil); err == nil {
			checkPrints(t, s)
		}
	})
}
