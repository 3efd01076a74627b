package schema_test

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// typedValue returns JSON as a person might type it for any field, mistakes included.
func typedValue(r *rand.Rand) string {
	pick := func(choices ...string) string { return choices[r.IntN(len(choices))] }
	digits := func(most int) string {
		return strconv.FormatUint(1+r.Uint64N(9e18), 10)[:1] + fmt.Sprintf("%019d", r.Uint64N(1e19))[:r.IntN(most)]
	}
	number := pick("", "", "-") + digits([]int{3, 16}[r.IntN(2)]) + pick("", "."+digits(3), "."+digits(9), "e-60", "e3")
	if len(strings.Trim(number, "-")) > 16 && !strings.Contains(number, "e") { // see TestRecords_FloatsOfOtherReaders
		number = strings.TrimSuffix(number[:16], ".")
	}
	switch r.IntN(6) {
	case 0, 1:
		return number
	case 2:
		return strconv.Quote(pick("", "", " ", "$", "+", "0") + strings.Replace(number, ".", pick(".", ","), 1) +
			pick("", "", " ", "%"))
	case 3:
		return strconv.Quote("2026-03-04" + pick("T", " ") + "10:11:12" + pick("", ".5", ".1234", ".1234567891") +
			pick("Z", "+01:00", ""))
	case 4:
		return pick(`"0123456789abcdef"`, `"ab"`, `""`, `"é"`, `"\ud800"`, `"😀"`, `"01234567-89ab-cdef-0123-456789abcdef"`)
	}
	return pick("true", "9007199254740993", "16777217", "2147483648", "0.1", "1e400")
}

// meaning returns a text that is equal for values that mean the same: a number with or without quotes, a time in any
// zone, and a union's value with or without its branch.
func meaning(t *testing.T, document []byte) string {
	var record struct{ Field json.RawMessage }
	testkit.Check(t, json.Unmarshal(document, &record))
	value := record.Field
	var tagged map[string]json.RawMessage
	if json.Unmarshal(value, &tagged) == nil {
		for _, inner := range tagged {
			value = inner
		}
	}
	if bytes.Contains(value, []byte(`\ud800`)) {
		return "not text"
	}
	text := string(value)
	_ = json.Unmarshal(value, &text)
	if n, ok := new(big.Rat).SetString(text); ok && json.Valid([]byte(text)) {
		return n.String()
	}
	if at, err := time.Parse(time.RFC3339Nano, strings.Replace(text, " ", "T", 1)); err == nil && len(text) < 31 {
		return at.UTC().String()
	}
	return strings.Replace(text, "04 10", "04T10", 1)
}

func TestProperty_AValueRoundTripsOrIsRejectedByName(t *testing.T) {
	var schemas []*schema.Schema
	const decimal = "'logicalType':'decimal','precision':18,'scale':2}"
	for _, typ := range []string{"'int'", "'long'", "'float'", "'double'", "'string'", "'bytes'", "'boolean'",
		"{'type':'bytes'," + decimal, "{'type':'fixed','name':'D','size':8," + decimal,
		"['null',{'type':'bytes'," + decimal + "]",
		"{'type':'fixed','name':'U','size':16,'logicalType':'uuid'}", "['null','float','double']", "['float','long']",
		"['int','double','string']", "{'type':'long','logicalType':'timestamp-millis'}",
	} {
		schemas = append(schemas, parse(t, schema.Avro, record("{'name':'field','type':"+typ+"}")))
	}
	for typ := range strings.FieldsSeq("int32 uint64 float double string bool google.protobuf.Timestamp " +
		"google.protobuf.FloatValue google.protobuf.Value") {
		schemas = append(schemas, parse(t, schema.Protobuf, proto3+`import 'google/protobuf/timestamp.proto';
			import 'google/protobuf/wrappers.proto'; import 'google/protobuf/struct.proto';
			message M { `+typ+" field = 1; }"))
	}
	schemas = append(schemas, parse(t, schema.JSON, "{'properties':{'field':{'type':['number','string']}}}"))
	for i, s := range schemas {
		r, accepted := rand.New(rand.NewPCG(uint64(i), 1)), 0
		for range 600 {
			typed := []byte(`{"field":` + typedValue(r) + "}")
			data, err := s.FromJSON(typed, nil, schema.Readable)
			if err != nil {
				if !strings.Contains(err.Error(), "/field") && !strings.Contains(err.Error(), `field "field"`) &&
					!strings.Contains(err.Error(), "field field") {
					t.Fatalf("%s in %s: the error does not name the field: %v", typed, s.Canonical(), err)
				}
				continue
			}
			accepted++
			read, err := s.ToJSON(data, nil, schema.Readable)
			testkit.Check(t, err)
			isEpoch := strings.Contains(s.Canonical(), "timestamp-millis") && typed[len(`{"field":`)] != '"'
			if !isEpoch && meaning(t, read) != meaning(t, typed) && !storedExactly(s, meaning(t, typed), meaning(t, read)) {
				t.Fatalf("%s is read back as %s in %s", typed, read, s.Canonical())
			}
		}
		if accepted == 0 {
			t.Errorf("nothing is accepted by %s", s.Canonical())
		}
	}
}

// storedExactly reports whether the typed number is exactly representable as a float whose shortest form is read.
func storedExactly(s *schema.Schema, typed, read string) bool {
	a, okA := new(big.Rat).SetString(typed)
	b, okB := new(big.Rat).SetString(read)
	if !okA || !okB || !strings.Contains(strings.ToLower(s.Canonical()), "float") {
		return false
	}
	x, exact := a.Float32()
	y, _ := b.Float32()
	return exact && x == y
}

func TestRecords_FloatsOfOtherReaders(t *testing.T) {
	for _, c := range []struct{ typ, typed, want string }{
		{"'float'", "0.10000000149011612", "0.1"},  // a float as Python prints it
		{"'double'", "0.10000000000000001", "0.1"}, // a double as C prints it
		{"['null','float','double']", "0.1", "{'double':0.1}"},
		{"['null','float','double']", "0.5", "{'float':0.5}"},
		{"'double'", "0.12345678901234567891", ""},
	} {
		s := parse(t, schema.Avro, c.typ)
		data, _ := s.FromJSON([]byte(c.typed), nil, schema.Readable)
		got, _ := s.ToJSON(data, nil, schema.Readable)
		wantText(t, string(got), c.want)
	}
	_, err := parse(t, schema.Avro, "'float'").FromJSON([]byte("3.14159265"), nil, schema.Confluent)
	testkit.Check(t, err) // Confluent's console producer rounds
}

func TestRecords_AcceptInformalTimestamps(t *testing.T) {
	for _, s := range []*schema.Schema{
		parse(t, schema.Avro, record("{'name':'at','type':{'type':'long','logicalType':'timestamp-millis'}}")),
		parse(t, schema.Protobuf, proto3+"import 'google/protobuf/timestamp.proto'; message M { google.protobuf.Timestamp at = 1; }"),
	} {
		for _, typed := range []string{"2026-03-04 10:11:00Z", "2026-03-04t10:11z", "2026-03-04 11:11:00.000000000000+01",
			"2026-03-04 5:41:00 -0430", "2026-03-04 10:11:00 UTC"} {
			data, err := s.FromJSON([]byte(`{"at":"`+typed+`"}`), nil, schema.Readable)
			testkit.Check(t, err)
			got, _ := s.ToJSON(data, nil, schema.Readable)
			wantText(t, string(got), "{'at':'2026-03-04T10:11:00Z'}")
		}
		_, err := s.FromJSON([]byte(`{"at":"2026-03-04 10:11:00"}`), nil, schema.Readable) // the zone cannot be guessed
		expect.ErrorContains(t, "FromJSON of a time without a zone", err, "at /at")
		_, err = s.FromJSON([]byte(`{"at":"2026-03-04 10:11Z","at":"2026-03-04 10:12Z"}`), nil, schema.Readable)
		expect.ErrorContains(t, "FromJSON with a duplicate key", err, `"at" appears twice`)
	}
}

func TestRecords_ArePartlyDecodedOnError(t *testing.T) {
	avro := parse(t, schema.Avro, record("{'name':'a','type':'string'},{'name':'b','type':{'type':'array','items':['null','int']}}"))
	event := parse(t, schema.Protobuf, eventProto)
	for _, c := range []struct {
		s                   *schema.Schema
		data, want, problem string
		valid               bool
	}{
		{avro, "0278" + "04020202", "{'a':'x','b':[1,'<undecodable>']}", "at /b/1", false},
		{avro, "02ff" + "00", "{'a':'\uFFFD','b':[]}", "at /a: a string", false},
		{avro, "0278" + "0000", "{'a':'x','b':[]}", "1 trailing bytes", false},
		{event, "0805" + "1a060a0179120107", "{'event_id':'5','more':{'@type':'y','value':'Bw=='},'parts':[]}", `has type "y"`, true},
		{event, "0805" + "1a06", "{'event_id':'5'}", "wire-format", false},
		{event, "0805" + "120a08ffffffffffffffff7f", "{'event_id':'5'}", "shop.Event.at is out of range", false},
		{parse(t, schema.JSON, "{'required':['a']}"), hex.EncodeToString([]byte(`{"b": "\uc8fc"}`)), "{'b':'주'}",
			`"a"`, false},
	} {
		data := testkit.Must(hex.DecodeString(c.data))
		got, err := c.s.ToJSON(data, nil, schema.Readable)
		wantText(t, string(got), c.want)
		expect.ErrorContains(t, "ToJSON of "+c.data, err, c.problem)
		if err := c.s.Validate(data, nil); (err == nil) != c.valid {
			t.Errorf("%s: Validate returns %v", c.data, err)
		}
	}
}

func TestParseStored_AcceptsWhatOlderRegistriesDid(t *testing.T) {
	for typ, texts := range map[schema.Type][]string{
		schema.Avro: {"{'type':'record','name':'R','namespace':'my-app','fields':[{'name':'a-b','type':'int','default':''}]}",
			"{'type':'enum','name':'E','symbols':['A'],'default':'B'}"},
		schema.Protobuf: {proto3 + "message M { int32 a = 1; reserved 1; }", proto3 + "enum E { A = 1; B = 1; }",
			proto3 + "import 'lost.proto'; message M { lost.T t = 1; map<string, U> u = 2; }", "message M { int32 a = 1; }"},
		schema.JSON: {"{'pattern':'[z-a]','required':true}", "{'minimum':1,'exclusiveMinimum':true}"},
	} {
		for _, text := range texts {
			if _, err := schema.Parse(typ, js(text), nil); err == nil {
				t.Errorf("a new schema may be %s", text)
			}
			stored, err := schema.ParseStored(typ, js(text), nil)
			testkit.Check(t, err)
			again, err := schema.ParseStored(typ, stored.Canonical(), nil)
			testkit.Check(t, err)
			wantText(t, again.Identity(), stored.Identity())
			wantText(t, reasonNames(schema.Backward(again, stored, schema.Strict)), "")
		}
	}
}

func TestProtobuf_OptionsWithoutTheirImport(t *testing.T) {
	const head = proto3 + "import 'validate/validate.proto'; message M { int32 n = 1 "
	dotted := parse(t, schema.Protobuf, head+"[(validate.rules).int32.lt = 5.0, (validate.rules).int32 = {in: 1 in: [2]}]; }")
	whole := parse(t, schema.Protobuf, head+"[(validate.rules) = {int32: {lt: 5, in: [1, 2]}}]; }")
	wantText(t, dotted.Normalized(), whole.Normalized())
	if !strings.Contains(whole.Normalized(), "validate/validate.proto") || strings.Count(dotted.Canonical(), "in:") != 1 {
		t.Errorf("want the import in the normalized form, and \"in:\" once in the canonical form; got:\n%s\n%s",
			whole.Normalized(), dotted.Canonical())
	}
}

func TestAvro_NormalizedSortsTheKeysOfDefaults(t *testing.T) {
	const field = "{'name':'m','type':{'type':'map','values':'int'},'default':"
	wantText(t, parse(t, schema.Avro, record(field+"{'b':1,'a':2}}")).Normalized(), record(field+"{'a':2,'b':1}}"))
}
