package record

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

var inputs = map[string]Input{
	`{"key": "", "value": {"a": 1}, "partition": "2"}`: {Key: Part{Data: Data{}, IsString: true},
		Value: Part{Data: Data(`{"a": 1}`)}, Partition: new(int32(2))},
	`{"partition": 2, "offset": 0, "time": "1969-12-31T23:59:59.999Z", "value": null}`: {
		ExportedFrom: new(int32(2)), IsExported: true},
	`{"time": 5}`: {Timestamp: time.UnixMilli(5).UTC()},
	`{"value": "a", "valueSchemaId": 1, "valueBase64": "AA=="}`: {
		Value: Part{Data: Data{0}, Decoded: Data(`"a"`), layout: ofConsole}},
	`{"keyDecoded": {"json": 1}}`: {
		Key: Part{Data: Data("1"), Decoded: Data("1"), lacksBytes: true, layout: ofCommand}},
	`{"keyBase64": "AA==", "keyDecoded": {"json": 1, "error": "truncated"}}`: {
		Key: Part{Data: Data{0}, Partial: Data("1"), layout: ofCommand}},
}

// kcatRecord was printed by kcat -J.
const kcatRecord = `{"topic":"t","partition":1,"offset":7,"tstype":"create","ts":1772375400000,"broker":1,` +
	`"headers":["a","1","b",null,"a",""],"key":null,"payload":"x"}`

func TestDecode_reads_the_output_of_kcat(t *testing.T) {
	want := Input{Value: Part{Data: Data("x"), IsString: true}, Timestamp: time.UnixMilli(1772375400000).UTC(),
		Headers: []Header{{"a", Data("1")}, {"b", nil}, {"a", Data{}}}, ExportedFrom: new(int32(1)), IsExported: true}
	if got, err := Decode([]byte(kcatRecord)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v and error %v, want %+v", got, err, want)
	}
}

func TestDecode_reads_each_form_of_headers(t *testing.T) {
	for headers, want := range map[string][]Header{
		`{"name": "t1"}`:                      {{"name", Data("t1")}},
		`{"key": "k"}`:                        {{"key", Data("k")}},
		`{}`:                                  nil,
		`{"z": 1, "a": null, "z": {"b": 2}}`:  {{"z", Data("1")}, {"a", nil}, {"z", Data(`{"b": 2}`)}},
		`{"id": {"base64": "AP8="}}`:          {{"id", Data{0, 0xff}}},
		`{"name": "a", "value": "b", "c": 1}`: {{"name", Data("a")}, {"value", Data("b")}, {"c", Data("1")}},
		`{"key": "a", "value": "b"}`:          {{"a", Data("b")}},
		`[{"name": "a"}, {"key": ""}]`:        {{"a", nil}, {"", nil}},
	} {
		got, err := Decode([]byte(`{"Headers": ` + headers + "}"))
		if err != nil || !reflect.DeepEqual(got.Headers, want) {
			t.Errorf("headers %s: got %q and error %v, want %q", headers, got.Headers, err, want)
		}
	}
}

func TestDecode_rejects_what_is_ambiguous(t *testing.T) {
	for document, want := range map[string]string{
		`{"headers": [{}]}`:                        "header 1: the header has no name",
		`{"headers": [{"value": "a"}]}`:            "header 1: the header has no name",
		`{"headers": [{"key": "a", "name": "b"}]}`: "both a key and a name",
		`{"headers": ["a=1", "b=2"]}`:              `header 1: "a=1" is not a header`,
		`{"headers": "a=1"}`:                       `headers can't be "a=1"`,
		`{"headers": {"a": [1, 2]}}`:               "one value or several",
		`{"payload": "x", "headers": ["a"]}`:       "alternate between names and values",
		`{"payload": "x", "value": "y"}`:           "both a value and a payload",
	} {
		if _, err := Decode([]byte(document)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", document, err, want)
		}
	}
}

func TestList_returns_what_was_appended(t *testing.T) {
	want := []Input{
		{},
		{Key: Part{Data: Data("1"), Decoded: Data("1"), lacksBytes: true, layout: ofKcat}, IsExported: true},
		{Key: Part{Data: Data{}, IsString: true}, Partition: new(int32(0)), Timestamp: time.UnixMilli(0).UTC()},
		{Value: Part{Data: Data{0}, Decoded: Data("1"), Subject: "s", Message: "m"}, Key: Part{Partial: Data("2")},
			Partition: new(int32(-1)),
			Headers:   []Header{{"a", nil}, {"", Data{}}}, Timestamp: time.UnixMilli(-5).UTC()},
	}
	var list List
	for _, in := range want {
		list.Append(in)
	}
	var got []Input
	for _, in := range list.All() {
		got = append(got, in)
	}
	if !reflect.DeepEqual(got, want) || list.Len() != len(want) {
		t.Errorf("got %d records %+v, want %+v", list.Len(), got, want)
	}
}

func TestDecode(t *testing.T) {
	for document, want := range inputs {
		if got, err := Decode([]byte(document)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("Decode(%s): got %+v, %v, want %+v", document, got, err, want)
		}
	}
	for _, document := range []string{`{"vaule": 1}`, `{"valueBase64": "!"}`, `{"time": "noon"}`, `"text"`,
		`{"headers": [{"nmae": "a"}]}`, `{"key": "\ud800"}`, `{"time": 1772375400000000}`} {
		if got, err := Decode([]byte(document)); err == nil {
			t.Errorf("Decode(%s): got %+v, want an error", document, got)
		}
	}
}

// What Decode accepts has the same value when it is exported and imported again.
func FuzzDecode(f *testing.F) {
	for document := range inputs {
		f.Add([]byte(document))
	}
	f.Add([]byte(kcatRecord))
	f.Add([]byte(`{"headers": {"a": 1, "b": {"base64": "AA=="}}}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		if !json.Valid(document) {
			return
		}
		first, err := Decode(document)
		if err != nil {
			return
		}
		exported, _ := json.Marshal(map[string]Data{"value": first.Value.Data})
		if second, err := Decode(exported); err != nil || !reflect.DeepEqual(first.Value.Data, second.Value.Data) {
			t.Errorf("%s became %q, %v", exported, second.Value.Data, err)
		}
	})
}

func TestList_keeps_names_that_are_longer_than_a_string_of_Kafkas_protocol(t *testing.T) {
	long := strings.Repeat("x", 40_000)
	want := Input{Key: Part{Subject: long, Message: long}, Headers: []Header{{long, Data("value")}}}
	var list List
	list.Append(want)
	for _, got := range list.All() {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %.40v, want %.40v", got, want)
		}
	}
}

func TestDecode_reads_a_decoded_value_by_the_rules_of_JSON_fields(t *testing.T) {
	in, err := Decode([]byte(`{"valueBase64":"AA==","valueDecoded":{"other":[1],"JSON":1,"Json": {"a":1},"error":null,` +
		`"name":"\u004f","schemaType":"AVRO"},"keyDecoded":null}`))
	expect.RequireNoError(t, "decoding", err)
	want := Part{Data: Data{0}, Decoded: Data(`{"a":1}`), Origin: Origin{"AVRO", "O"}, layout: ofCommand}
	if !reflect.DeepEqual(in.Value, want) {
		t.Errorf("got the value %+v, want %+v", in.Value, want)
	}

	for document, want := range map[string]string{
		`{"valueDecoded":{"name":1}}`: "valueDecoded.name can't be a JSON number",
		`{"valueDecoded":"a"}`:        "valueDecoded can't be a JSON string",
	} {
		_, err := Decode([]byte(document))
		expect.ErrorContains(t, document, err, want)
	}
}
