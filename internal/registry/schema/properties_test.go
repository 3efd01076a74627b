package schema_test

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	otheravro "github.com/twmb/avro"

	otherjson "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/kbroker/kbroker/internal/registry/schema"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const seeds = 300

var allTypes = []schema.Type{schema.Avro, schema.Protobuf, schema.JSON}

func reparse(t testing.TB, typ schema.Type, text string) *schema.Schema {
	t.Helper()
	s, err := schema.Parse(typ, text, nil)
	if err != nil {
		t.Fatalf("%v\nin %s", err, text)
	}
	return s
}

// emptyDescriptor is a serialized Protobuf file that has only its name.
const emptyDescriptor = "CgdkZWZhdWx0"

var protobufDeclaration = regexp.MustCompile(`(?m)^(package|message|enum|service|extend) `)

// checkPrints checks the invariants of every valid schema.
func checkPrints(t testing.TB, s *schema.Schema) {
	t.Helper()
	canonical, normalized := reparse(t, s.Type(), s.Canonical()), reparse(t, s.Type(), s.Normalized())
	for _, same := range [][2]string{{canonical.Canonical(), s.Canonical()}, {canonical.Normalized(), s.Normalized()},
		{normalized.Normalized(), s.Normalized()}, {canonical.Identity(), s.Identity()}} {
		if same[0] != same[1] {
			t.Fatalf("a print changes when it is parsed:\n%s\n%s", same[1], same[0])
		}
	}
	forms := []*schema.Schema{canonical, normalized}
	for _, name := range []string{"resolved", "serialized"} {
		text, err := s.Format(name)
		testkit.Check(t, err)
		if text == emptyDescriptor && !protobufDeclaration.MatchString(s.Canonical()) {
			continue // a descriptor omits unknown imports and options, and this schema has nothing else
		}
		forms = append(forms, reparse(t, s.Type(), text))
	}
	for _, form := range forms {
		reasons := append(schema.Backward(form, s, schema.Strict), schema.Forward(form, s, schema.Lenient)...)
		// A field whose alias is another field's name is in conflict with itself, in Java too.
		if len(reasons) > 0 && !strings.Contains(s.Canonical(), "aliases") {
			t.Fatalf("it is incompatible with itself: %s\n%s\n%s", reasons, s.Canonical(), form.Canonical())
		}
	}
}

// checkRecord checks that a valid record survives a round trip through JSON.
func checkRecord(t testing.TB, s *schema.Schema, data []byte) (isRecord bool) {
	t.Helper()
	if _, err := s.ToJSON(data, nil, schema.Confluent); s.Type() == schema.Avro {
		tooLong := err != nil && strings.Contains(err.Error(), "the limit for an input")
		if invalid := s.Validate(data, nil); !tooLong && (invalid == nil) != (err == nil) {
			t.Fatalf("%x in\n%s\nValidate returns %v, and ToJSON %v", data, s.Canonical(), invalid, err)
		}
	}
	for _, style := range []schema.Style{schema.Readable, schema.Confluent} {
		text, err := s.ToJSON(data, nil, style)
		if err != nil {
			return false
		}
		back, err := s.FromJSON(text, nil, style)
		if err != nil && strings.Contains(err.Error(), "appears twice") { // Avro's maps can repeat a key
			return false
		}
		if err != nil {
			t.Fatalf("%s in\n%s\n%v", text, s.Canonical(), err)
		}
		again, err := s.ToJSON(back, nil, style)
		if err != nil || !bytes.Equal(again, text) && sortedJSON(t, again) != sortedJSON(t, text) {
			t.Fatalf("%s becomes %s (%v) in\n%s", text, again, err, s.Canonical())
		}
	}
	return true
}

// sortedJSON also drops the earlier of two equal keys, which Avro's maps may have.
func sortedJSON(t testing.TB, text []byte) string {
	var v any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(&v); err != nil {
		t.Fatalf("decoding %s: %v", text, err)
	}
	sorted, _ := json.Marshal(v)
	return string(sorted)
}

func TestProperty_PrintsAreFixedPointsAndCompatibleWithEachOther(t *testing.T) {
	for _, typ := range allTypes {
		for seed := range uint64(testkit.Sample(seeds)) {
			s := reparse(t, typ, newGenerator(seed, 1).schema(typ))
			checkPrints(t, s)
			serialized, _ := s.Format("serialized")
			wantText(t, reparse(t, typ, serialized).Normalized(), s.Normalized())
		}
	}
}

func TestProperty_AJSONSchemaIsCompatibleWithItself(t *testing.T) {
	for seed := range uint64(5 * seeds) {
		text := js(newGenerator(seed, 1).jsonSchema(3, "", true))
		described := reparse(t, schema.JSON, `{"description":"d",`+text[1:])
		if reasons := schema.Backward(described, reparse(t, schema.JSON, text), schema.Strict); reasons != nil {
			t.Fatalf("%s with a description: got the incompatibilities %q, want none", text, reasons)
		}
	}
}

func TestProperty_BackwardOfOnePairIsForwardOfTheOther(t *testing.T) {
	for _, typ := range allTypes {
		verdicts := map[bool]int{}
		for seed := range uint64(seeds) {
			a, b := reparse(t, typ, newGenerator(seed, 1).schema(typ)), reparse(t, typ, newGenerator(seed, 2).schema(typ))
			backward := reasonNames(schema.Backward(a, b, schema.Strict))
			wantText(t, reasonNames(schema.Forward(b, a, schema.Strict)), backward)
			if backward == "" && len(schema.Backward(a, b, schema.Lenient)) > 0 {
				t.Fatalf("%s, seed %d: the lenient policy is stricter", typ, seed)
			}
			verdicts[backward == ""]++
		}
		if min(verdicts[true], verdicts[false]) < seeds/10 {
			t.Errorf("%s: the verdicts are one-sided: %v", typ, verdicts)
		}
	}
}

func TestProperty_RecordsSurviveJSON(t *testing.T) {
	for _, typ := range allTypes {
		records := 0
		for seed := range uint64(seeds) {
			g := newGenerator(seed, 1)
			s := reparse(t, typ, g.schema(typ))
			for range 30 {
				data := g.data()
				switch typ {
				case schema.JSON:
					data = []byte(g.json(2))
				case schema.Protobuf: // the generated fields count down from 19
					data = append([]byte{byte(g.random.IntN(32)) | 0x80, 1}, data[:min(len(data), 1+g.random.IntN(8))]...)
				}
				if checkRecord(t, s, data) {
					records++
				}
			}
		}
		if records < seeds {
			t.Errorf("%s: only %d records", typ, records)
		}
	}
}

func TestProperty_AnotherLibraryAgreesOnAvro(t *testing.T) {
	for seed := range uint64(seeds) {
		g := newGenerator(seed, 1)
		texts := [2]string{g.schema(schema.Avro), newGenerator(seed, 2).schema(schema.Avro)}
		reader, writer := reparse(t, schema.Avro, texts[0]), reparse(t, schema.Avro, texts[1])
		theirs := otheravro.MustParse(texts[0])
		if printed := otheravro.MustParse(reader.Canonical()); !bytes.Equal(printed.Canonical(), theirs.Canonical()) {
			t.Fatalf("seed %d: the print is another schema: %s", seed, reader.Canonical())
		}
		reasons := schema.Incompatibilities(reader, writer, schema.Strict)
		if err := otheravro.CheckCompatibility(otheravro.MustParse(texts[1]), theirs); (err == nil) != (reasons == nil) {
			t.Fatalf("seed %d: we say %q, they say %v", seed, reasons, err)
		}
		for range 30 {
			data := g.data()
			text, err := reader.ToJSON(data, nil, schema.Confluent)
			if err != nil {
				continue
			}
			var fromData, fromText any
			_, dataErr := theirs.Decode(data, &fromData, otheravro.TaggedUnions())
			textErr := theirs.DecodeJSON(text, &fromText, otheravro.TaggedUnions())
			a, _ := theirs.EncodeJSON(fromData, otheravro.TaggedUnions())
			b, _ := theirs.EncodeJSON(fromText, otheravro.TaggedUnions())
			if dataErr != nil || textErr != nil || !bytes.Equal(a, b) && sortedJSON(t, a) != sortedJSON(t, b) {
				t.Fatalf("seed %d: %x is %s for us, and %s for them (%v, %v)", seed, data, text, a, dataErr, textErr)
			}
		}
	}
}

func TestProperty_AnotherLibraryAgreesOnWhatAJSONSchemaAllows(t *testing.T) {
	for seed := range uint64(seeds) {
		g := newGenerator(seed, 1)
		text := g.schema(schema.JSON)
		document, _ := otherjson.UnmarshalJSON(strings.NewReader(text))
		compiler := otherjson.NewCompiler()
		testkit.Check(t, compiler.AddResource("urn:test", document))
		ours, theirs := reparse(t, schema.JSON, text), compiler.MustCompile("urn:test")
		for range 40 {
			value := g.json(2)
			parsed, _ := otherjson.UnmarshalJSON(strings.NewReader(value))
			_, err := ours.ToJSON([]byte(value), nil, schema.Readable)
			if other := theirs.Validate(parsed); (err == nil) != (other == nil) {
				t.Fatalf("%s in %s: we say %v, they say %v", value, text, err, other)
			}
		}
	}
}

func TestProperty_ACompatibleJSONSchemaAllowsTheOthersRecords(t *testing.T) {
	for seed := range uint64(3 * seeds) {
		g := newGenerator(seed, 1)
		reader := reparse(t, schema.JSON, js(g.jsonSchema(1, "", false)))
		writer := reparse(t, schema.JSON, js(newGenerator(seed, 2).jsonSchema(1, "", false)))
		if schema.Incompatibilities(reader, writer, schema.Strict) != nil {
			continue
		}
		for range 40 {
			value := []byte(g.json(2))
			_, refusedByWriter := writer.ToJSON(value, nil, schema.Readable)
			if _, err := reader.ToJSON(value, nil, schema.Readable); err != nil && refusedByWriter == nil {
				t.Fatalf("%s fits\n%s but not\n%s: %v", value, writer.Canonical(), reader.Canonical(), err)
			}
		}
	}
}
