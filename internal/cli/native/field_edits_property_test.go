package native_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// wholeRecord is all that an import preserves of a record.
type wholeRecord struct {
	// Parts holds the key and the value.
	Parts   map[string]string
	Headers [][2]string
	Millis  int64
}

// fieldLab edits the fields of one exported record, which has a sale as its key and its value.
type fieldLab struct {
	saleLab
	sale, editedSale sale
	original         wholeRecord
	// isDownload is set for the export of the console, whose key and value are the decoded JSON.
	isDownload bool
}

// deleted is the edit that removes a field.
type deleted struct{}

// fieldEdit is a new value for a field of an export, and what an import must make of it.
type fieldEdit struct {
	value any
	// apply changes a record as the edit asks. It is nil for a field that only describes the record.
	apply func(*wholeRecord)
	// rejection is a part of the error, if the import may stop instead.
	rejection string
}

func (l saleLab) newFieldLab(subject, placement string) fieldLab {
	// With a small ID and total, the bytes of each schema are text. Otherwise, those of Avro and Protobuf aren't.
	s := sale{subject: subject, placement: placement, text: "tea", id: 1 + l.rng.Int64N(60), total: 1 + l.rng.Int64N(30)}
	if l.rng.IntN(2) == 0 {
		s.id = 1<<60 + l.rng.Int64N(1<<60)
	}
	f := fieldLab{saleLab: l, sale: s, editedSale: s}
	f.editedSale.total += 1 + l.rng.Int64N(30)

	stored := l.stored(s)
	f.original = wholeRecord{Parts: map[string]string{"key": stored[0], "value": stored[0]},
		Headers: [][2]string{{"text", "a"}, {"binary", "\xff"}, {"json", `{"a": 1}`}},
		Millis:  time.Now().Add(-time.Hour).UnixMilli()}
	if placement == "header" {
		_, id, _ := strings.Cut(stored[1], "=")
		f.original.Headers = append(f.original.Headers, [2]string{"__key_schema_id", id}, [2]string{"__value_schema_id", id})
	}
	r := kbrokertest.NewRecord{Key: []byte(stored[0]), Value: []byte(stored[0]),
		Timestamp: time.UnixMilli(f.original.Millis)}
	for _, h := range f.original.Headers {
		r.Headers = append(r.Headers, kbrokertest.Header{Key: h[0], Value: []byte(h[1])})
	}
	l.b.EmptyTopic(l.t, "source")
	l.b.ProduceCommitted(l.t, "source", r)
	return f
}

func parseExport(t *testing.T, export string) (tree map[string]any) {
	d := json.NewDecoder(strings.NewReader(strings.TrimPrefix(export, "[")))
	d.UseNumber()
	testkit.Check(t, d.Decode(&tree))
	return tree
}

// leaves returns the path of each field that has no fields of its own.
func leaves(node any, path ...string) (all [][]string) {
	switch n := node.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(n)) {
			all = append(all, leaves(n[name], append(slices.Clone(path), name)...)...)
		}
	case []any:
		for i, element := range n {
			all = append(all, leaves(element, append(slices.Clone(path), strconv.Itoa(i))...)...)
		}
	default:
		return [][]string{path}
	}
	return all
}

func setField(node any, path []string, value any) {
	if list, ok := node.([]any); ok {
		setField(list[testkit.Must(strconv.Atoi(path[0]))], path[1:], value)
		return
	}
	switch object := node.(map[string]any); {
	case len(path) > 1:
		setField(object[path[0]], path[1:], value)
	case value == deleted{}:
		delete(object, path[0])
	default:
		object[path[0]] = value
	}
}

func inBase64(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }

// editsOf returns the edits of a field. It fails for a field that it doesn't know, so no export can add one unnoticed.
func (f fieldLab) editsOf(path []string) []fieldEdit {
	switch path[0] {
	case "topic":
		return []fieldEdit{{value: "other"}, {value: deleted{}}}
	case "partition", "offset":
		return []fieldEdit{{value: 0}, {value: 99}}
	case "transaction":
		return []fieldEdit{{value: "pending"}, {value: deleted{}},
			{value: "aborted", apply: func(r *wholeRecord) { *r = wholeRecord{} }, rejection: "aborted transaction"}}
	case "time", "timestamp":
		at := time.UnixMilli(f.original.Millis + 1 + f.rng.Int64N(1000))
		return []fieldEdit{{value: at, apply: func(r *wholeRecord) { r.Millis = at.UnixMilli() }}}
	case "headers":
		return f.editsOfHeader(testkit.Must(strconv.Atoi(path[1])), strings.Join(path[2:], "."))
	}
	field, part := strings.ToLower(strings.Join(path, ".")), "key"
	if strings.Contains(strings.ToLower(path[0]), "value") {
		part = "value"
	}
	return f.editsOfPart(part, strings.Replace(field, part, "", 1))
}

func (f fieldLab) editsOfHeader(i int, field string) []fieldEdit {
	if strings.HasPrefix(f.original.Headers[i][0], "__") {
		return nil // they decide how the other fields are read
	}
	setTo := func(value string) func(*wholeRecord) { return func(r *wholeRecord) { r.Headers[i][1] = value } }
	switch field {
	case "key", "name":
		return []fieldEdit{{value: "renamed", apply: func(r *wholeRecord) { r.Headers[i][0] = "renamed" }}}
	case "value":
		return []fieldEdit{{value: "b", apply: setTo("b")}}
	case "valueBase64", "value.base64":
		return []fieldEdit{{value: inBase64("\xfe"), apply: setTo("\xfe"), rejection: "remove valueBase64"}}
	case "value.a":
		return []fieldEdit{{value: 2, apply: setTo(`{"a":2}`), rejection: "remove valueBase64"}}
	}
	f.t.Fatalf("no edit is defined for the field %s of a header", field)
	return nil
}

// editsOfPart is for the fields of a key or value. field is the path in lower case, without the part's name.
func (f fieldLab) editsOfPart(part, field string) []fieldEdit {
	const differs, lost = "differs from its original bytes", "without its original bytes"
	setTo := func(s sale) func(*wholeRecord) { return func(r *wholeRecord) { r.Parts[part] = f.stored(s)[0] } }
	edited := f.stored(f.editedSale)[0]
	withID, withText := f.sale, f.sale
	withID.id, withText.text = 61, "pie"
	// Without the bytes, only the JSON of a JSON Schema whose ID is in a header gives the same record.
	removal := fieldEdit{value: deleted{}, rejection: lost}

	isDownloadedJSON := field == ".base64" && f.isDownload
	switch {
	case isDownloadedJSON, field == "decoded.json.base64":
		return []fieldEdit{{value: withText.text, apply: setTo(withText), rejection: differs}}
	case field == ".id", field == "decoded.json.id":
		return []fieldEdit{{value: withID.id, apply: setTo(withID), rejection: differs}}
	case field == ".total", field == "decoded.json.total":
		return []fieldEdit{{value: f.editedSale.total, apply: setTo(f.editedSale), rejection: differs}}
	case field == "":
		return []fieldEdit{{value: edited, apply: setTo(f.editedSale), rejection: "After an edit of " + part + ", use jq"},
			removal}
	case field == "base64":
		return []fieldEdit{{value: inBase64(edited), apply: setTo(f.editedSale), rejection: differs}, removal}
	case field == ".base64":
		return []fieldEdit{{value: inBase64(edited), apply: setTo(f.editedSale), rejection: differs}}
	case field == "schemaid", field == "decoded.schemaid":
		return []fieldEdit{{value: 99}}
	case field == "decoded.name", field == "decoded.type", field == "decoded.schematype":
		return []fieldEdit{{value: "Other", rejection: "in the target's registry"}, {value: deleted{}}}
	}
	f.t.Fatalf("no edit is defined for the field %q of the %s", field, part)
	return nil
}

// check imports an export after an edit. The import must store what the edit asks for, or nothing.
func (f fieldLab) check(export string, path []string, edit fieldEdit) {
	tree := parseExport(f.t, export)
	setField(tree, path, edit.value)
	input := string(testkit.Must(json.Marshal(tree)))
	what := fmt.Sprintf("%+v after an edit of %s: %s", f.sale, strings.Join(path, "."), input)

	f.b.EmptyTopic(f.t, "copy")
	var err error
	if f.rng.IntN(4) == 0 {
		_, err = f.feed(input, "produce copy --json")
	} else {
		_, err = f.call(http.MethodPost, "/v1/topics/copy/records", input)
	}
	copies := f.b.Records(f.t, "copy", 0)
	if err != nil && edit.rejection != "" {
		expect.ErrorContains(f.t, what, err, edit.rejection)
		expect.Equal(f.t, "records stored for "+what, len(copies), 0)
		return
	}
	expect.RequireNoError(f.t, what, err)

	want := wholeRecord{maps.Clone(f.original.Parts), slices.Clone(f.original.Headers), f.original.Millis}
	if edit.apply != nil {
		edit.apply(&want)
	}
	r := copies[0]
	got := wholeRecord{Parts: map[string]string{"key": string(r.Key), "value": string(r.Value)},
		Millis: r.Timestamp.UnixMilli()}
	for _, h := range r.Headers {
		got.Headers = append(got.Headers, [2]string{h.Key, string(h.Value)})
	}
	expect.Equal(f.t, what, got, want)
}

func TestImport_applies_or_rejects_an_edit_of_each_field_of_an_export(t *testing.T) {
	s, b := withSales(t)
	for seed := range testkit.Sample(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			l := saleLab{shell{t, s.broker}, b, rand.New(rand.NewPCG(uint64(seed), 0))}
			for _, subject := range []string{"avro", "protobuf", "json"} {
				for _, placement := range []string{"payload", "header"} {
					l.newFieldLab(subject, placement).checkExports()
				}
			}
		})
	}
}

func (f fieldLab) checkExports() {
	for i, export := range []string{
		testkit.Must(f.call(http.MethodGet, "/ui/api/records/download?topic=source", "")),
		testkit.Must(f.call(http.MethodGet, "/v1/topics/source/records", "")),
		f.output("consume source --json"),
	} {
		f.isDownload = i == 0
		for _, path := range leaves(parseExport(f.t, export)) {
			for _, edit := range f.editsOf(path) {
				f.check(export, path, edit)
			}
		}
	}
}
