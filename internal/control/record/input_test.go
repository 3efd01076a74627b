package record

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

var inputs = map[string]Input{
	`{"key": "", "value": {"a": 1}, "partition": "2"}`: {Key: Part{Data: Data{}, IsString: true},
		Value: Part{Data: Data(`{"a": 1}`)}, Partition: new(int32(2))},
	`{"partition": 2, "offset": 0, "time": "1969-12-31T23:59:59.999Z", "value": null}`: {},
	`{"time": 5}`: {Timestamp: time.UnixMilli(5).UTC()},
	`{"value": "a", "valueSchemaId": 1, "valueBase64": "AA=="}`: {
		Value: Part{Data: Data{0}, Decoded: Data(`"a"`)}},
	`{"keyDecoded": {"json": 1}}`: {
		Key: Part{Data: Data("1"), Decoded: Data("1")}},
	`{"keyBase64": "AA==", "keyDecoded": {"json": 1, "error": "truncated"}}`: {Key: Part{Data: Data{0}}},
}

func TestDecode(t *testing.T) {
	for document, want := range inputs {
		if got, err := Decode([]byte(document)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v", document, got, err)
		}
	}
	for _, document := range []string{`{"vaule": 1}`, `{"valueBase64": "!"}`, `{"time": "noon"}`, `"text"`,
		`{"headers": [{"nmae": "a"}]}`, `{"key": "\ud800"}`, `{"time": 1772375400000000}`} {
		if got, err := Decode([]byte(document)); err == nil {
			t.Errorf("%s: %+v", document, got)
		}
	}
}

// What Decode accepts has the same value when it is exported and imported again.
func FuzzDecode(f *testing.F) {
	for document := range inputs {
		f.Add([]byte(document))
	}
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
