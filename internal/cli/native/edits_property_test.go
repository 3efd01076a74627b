package native_test

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// saleSchemas declares a subject for each type of schema. They get the IDs 1, 2 and 3.
const saleSchemas = `
schemas:
  - {subject: avro, schema: sale.avsc}
  - {subject: protobuf, schema: sale.proto}
  - {subject: json, schema: sale.json}
`

var saleFiles = map[string]string{
	"schemas.yaml": saleSchemas,
	"sale.avsc": `{"type": "record", "name": "Sale", "fields": [{"name": "base64", "type": "string"},
		{"name": "id", "type": "long"}, {"name": "total", "type": "int"}]}`,
	"sale.proto": `syntax = "proto3"; message Other {} message Sale { string base64 = 1; int64 id = 2; int32 total = 3; }`,
	"sale.json":  `{"$schema": "http://json-schema.org/draft-07/schema#", "title": "Sale", "type": "object"}`,
}

// sale is a record of each of the schemas. It is encoded here without the code under test.
type sale struct {
	subject, placement string
	text               string
	id, total          int64
	// hasUnknownField adds the Protobuf field 9.
	hasUnknownField bool
}

func (s sale) payload() (b []byte) {
	switch s.subject {
	case "avro":
		b = append(binary.AppendVarint(b, int64(len(s.text))), s.text...)
		return binary.AppendVarint(binary.AppendVarint(b, s.id), s.total)
	case "protobuf":
		b = append(binary.AppendUvarint([]byte{0x0a}, uint64(len(s.text))), s.text...)
		b = binary.AppendUvarint(append(b, 0x10), uint64(s.id))
		b = binary.AppendUvarint(append(b, 0x18), uint64(s.total))
		if s.hasUnknownField {
			b = append(b, 0x48, 1)
		}
		return b
	}
	return fmt.Appendf(nil, `{"base64":%q,"id":%d,"total":%d}`, s.text, s.id, s.total)
}

// storedRecord is a record as consume --json --bytes prints it.
type storedRecord struct {
	Value       string
	ValueBase64 []byte
	Headers     []struct {
		Name, Value string
		ValueBase64 []byte
	}
}

// lastStored returns the value of a topic's last record, and its headers as NAME=VALUE.
func (s shell) lastStored(topic string) (all []string) {
	var r storedRecord
	testkit.Check(s.t, json.Unmarshal([]byte(s.output("consume --json --bytes --from -1 "+topic)), &r))
	all = append(all, r.Value+string(r.ValueBase64))
	for _, h := range r.Headers {
		all = append(all, h.Name+"="+h.Value+string(h.ValueBase64))
	}
	return all
}

// saleLab is a broker with the schemas of saleFiles.
type saleLab struct {
	shell
	b   *kbrokertest.Broker
	rng *rand.Rand
}

func (l saleLab) call(method, path, body string) (string, error) {
	status, response := testkit.HTTP(l.t, method, "http://"+l.b.HTTPAddr()+path, body)
	if status >= http.StatusBadRequest {
		return "", errors.New(response)
	}
	return response, nil
}

// stored returns a sale as lastStored does.
func (l saleLab) stored(s sale) []string {
	var version struct {
		ID   uint32
		GUID string
	}
	described := testkit.Must(l.call(http.MethodGet, "/registry/subjects/"+s.subject+"/versions/1", ""))
	testkit.Check(l.t, json.Unmarshal([]byte(described), &version))
	indexes := map[string]string{"protobuf": "\x02\x02"}[s.subject]
	switch s.placement {
	case "payload":
		return []string{string(binary.BigEndian.AppendUint32([]byte{0}, version.ID)) + indexes + string(s.payload()), "h=1"}
	case "header":
		guid := testkit.Must(hex.DecodeString(strings.ReplaceAll(version.GUID, "-", "")))
		return []string{string(s.payload()), "__value_schema_id=\x01" + string(guid) + indexes, "h=1"}
	}
	return []string{string(s.payload()), "h=1"}
}

// produce writes a sale to the topic source, and returns its offset.
func (l saleLab) produce(s sale) int64 {
	stored := l.stored(s)
	r := kbrokertest.NewRecord{Value: []byte(stored[0])}
	for _, h := range stored[1:] {
		name, value, _ := strings.Cut(h, "=")
		r.Headers = append(r.Headers, kbrokertest.Header{Key: name, Value: []byte(value)})
	}
	return l.b.Produce(l.t, "source", r)[0].Offset
}

const saleFileFlags = " --proto-file sale.proto --message Sale"

// export returns the last record of the topic source in one of the formats.
func (l saleLab) export(s sale, offset int64) string {
	paths := []string{"/v1/topics/source/records?partition=0&from=",
		"/ui/api/records/download?topic=source&partition=0&offset="}
	i := l.rng.IntN(len(paths) + 1)
	switch {
	case s.placement == "none":
		return l.output("consume source --json --from -1" + saleFileFlags)
	case i == len(paths):
		return l.output("consume source --json --from -1")
	}
	return testkit.Must(l.call(http.MethodGet, fmt.Sprint(paths[i], offset), ""))
}

// likeJQ sorts the fields of a document, rounds its numbers to doubles, and changes its spacing and escapes.
func likeJQ(document string) string {
	var tree any
	_ = json.Unmarshal([]byte(document), &tree) // the import rejects the null that an error leaves
	return strings.ReplaceAll(string(testkit.Must(json.MarshalIndent(tree, "", " "))), "\n", "")
}

// importInto imports an export through an interface, and returns the stored record.
func (l saleLab) importInto(via, export string, s sale, encodes bool) ([]string, error) {
	flags, query, field := "", "", ""
	if encodes {
		flags, query, field = " --schema "+s.subject, "?valueSchema="+s.subject, ", valueSchema: "+s.subject
	}
	if s.placement == "none" || (!encodes && l.rng.IntN(2) == 0) {
		flags = saleFileFlags // it doesn't apply to a record with a schema ID
	}

	target := l.shell
	var err error
	switch via {
	case "produce":
		_, err = l.feed(export, "produce copy --json"+flags)
	case "API":
		_, err = l.call(http.MethodPost, "/v1/topics/copy/records"+query, export)
	case "setup":
		testkit.WriteFile(l.t, "records.json", export)
		testkit.WriteFile(l.t, "setup.yaml", saleSchemas+"topics: [{name: copy, records: records.json"+field+"}]")
		var c *localcluster.Cluster
		c, err = localcluster.Start(l.t.Context(), localcluster.Spec{Logger: slog.New(slog.DiscardHandler),
			Flags: map[string][]string{"setup": {testkit.Must(filepath.Abs("setup.yaml"))}}})
		if err == nil {
			defer c.Close()
			target.broker = c.Addr(1)
		}
	}
	if err != nil {
		return nil, err
	}
	return target.lastStored("copy"), nil
}

// resend edits a record in the console, and sends it to another topic.
func (l saleLab) resend(s sale, offset int64, edit func(string) string) ([]string, error) {
	value := map[string]any{"form": "schema", "own": true}
	format := ""
	if s.placement == "none" {
		message := map[string]string{"protobuf": "Sale"}[s.subject]
		format = "&valueAs=schema:1:" + message + ":" + s.subject
		value = map[string]any{"form": "schema", "subject": s.subject, "version": "1", "placement": "none"}
	}
	var opened struct {
		Value   struct{ Text string }
		Headers []any
	}
	path := fmt.Sprint("/ui/api/record?topic=source&partition=0&offset=", offset, format)
	testkit.Check(l.t, json.Unmarshal([]byte(testkit.Must(l.call(http.MethodGet, path, ""))), &opened))
	value["text"] = edit(opened.Value.Text)
	var headers []any
	for i := range opened.Headers {
		headers = append(headers, map[string]int{"before": i})
	}

	body := testkit.Must(json.Marshal(map[string]any{"value": value, "headers": headers,
		"again": map[string]any{"topic": "source", "partition": 0, "offset": offset}}))
	if _, err := l.call(http.MethodPost, "/ui/api/records?topic=copy"+format, string(body)); err != nil {
		return nil, err
	}
	return l.lastStored("copy"), nil
}

var totalField = regexp.MustCompile(`"total": ?\d+`)

// check copies a sale through an interface. encodes makes an import name the subject.
func (l saleLab) check(s sale, via string, isEdited, encodes bool) {
	offset := l.produce(s)
	want := s
	if isEdited {
		want.total += 1 + l.rng.Int64N(100)
	}
	edit := func(text string) string { return totalField.ReplaceAllString(text, fmt.Sprint(`"total":`, want.total)) }

	var got []string
	var err error
	what := fmt.Sprintf("%+v through %s (edited: %t, encoded: %t)", s, via, isEdited, encodes)
	if via == "console" {
		got, err = l.resend(s, offset, edit)
	} else {
		export := l.export(s, offset)
		if l.rng.IntN(2) == 0 {
			export = likeJQ(export)
		}
		export = edit(export)
		what += " " + export
		got, err = l.importInto(via, export, s, encodes)
	}

	// An import for a subject can't tell an unedited record from one whose edit has removed the unknown field.
	namesSubject := encodes && via != "console" && s.placement != "none"
	switch {
	case isEdited && !encodes:
		expect.ErrorContains(l.t, what, err, "differs from its original bytes")
	case (isEdited || namesSubject) && s.hasUnknownField:
		expect.ErrorContains(l.t, what, err, "field 9 of Sale")
	default:
		expect.RequireNoError(l.t, what, err)
		if s.subject == "json" && isEdited { // the payload has the fields in the order of the edit
			at := strings.IndexByte(got[0], '{')
			var read struct {
				Base64    string
				ID, Total int64
			}
			testkit.Check(l.t, json.Unmarshal([]byte(got[0][at:]), &read))
			got[0] = got[0][:at] + string(sale{text: read.Base64, id: read.ID, total: read.Total}.payload())
		}
		expect.Equal(l.t, what, got, l.stored(want))
	}
}

// withSales starts a broker with the schemas of saleFiles, and the topics source and copy.
func withSales(t *testing.T) (shell, *kbrokertest.Broker) {
	t.Chdir(t.TempDir())
	for name, content := range saleFiles {
		testkit.WriteFile(t, name, content)
	}
	return withRegistry(t, kbrokertest.Setup("schemas.yaml"), kbrokertest.Topic("source", 1),
		kbrokertest.Topic("copy", 1))
}

func TestImport_keeps_unedited_bytes_and_applies_or_rejects_an_edit(t *testing.T) {
	s, b := withSales(t)
	for seed := range testkit.Sample(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			l := saleLab{shell{t, s.broker}, b, rand.New(rand.NewPCG(uint64(seed), 0))}
			for _, subject := range []string{"avro", "protobuf", "json"} {
				for _, placement := range []string{"payload", "header", "none"} {
					l.checkInterfaces(subject, placement)
				}
			}
		})
	}
}

func (l saleLab) checkInterfaces(subject, placement string) {
	for _, via := range []string{"produce", "API", "setup", "console"} {
		// Without a schema ID, only Decode as and --proto-file have a schema. They and Resend always encode.
		if hasFile := via == "produce" && subject == "protobuf"; placement == "none" && via != "console" && !hasFile {
			continue
		}
		for variant := range 4 {
			texts := []string{"tea", `<a href="x">`, "=Müller, +1", "日本\n"}
			s := sale{subject: subject, placement: placement, text: texts[l.rng.IntN(len(texts))],
				id: 1 + l.rng.Int64N(1<<62), total: 1 + l.rng.Int64N(1000),
				hasUnknownField: subject == "protobuf" && l.rng.IntN(3) == 0}
			l.check(s, via, variant%2 == 1, variant >= 2 || placement == "none" || via == "console")
		}
	}
}
