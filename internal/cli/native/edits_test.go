package native_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestImport_rejects_a_record_that_says_two_things(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("copy", 1))
	const spaced = `"valueBase64":"eyJhIjogMX0="` // {"a": 1}
	for record, want := range map[string]string{
		`{"value":{"a":2},` + spaced + `}`:                         "remove valueBase64",
		`{"value":null,` + spaced + `}`:                            "remove valueBase64",
		`{"key":null,"keyBase64":"AQ=="}`:                          "To produce the bytes, remove key.",
		`{"key":{"base64":"AA=="},"keyBase64":"AQ=="}`:             "remove keyBase64",
		`{"headers":[{"key":"h","value":{"a":2},` + spaced + `}]}`: "header 1: value differs",
		`{"value":null,"valueDecoded":{"json":1}}`:                 "Remove one",
		`{"valueDecoded":{"json":{},"error":"truncated"}}`:         "partly decoded",
		`{"value":"x","transaction":"aborted"}`:                    "del(.transaction)",
	} {
		s.fails(record, "produce copy --json", "record 1", want)
		status, response := testkit.HTTP(t, http.MethodPost, "http://"+b.HTTPAddr()+"/v1/topics/copy/records",
			`[{"value":"first"},`+record+`]`)
		if status != http.StatusBadRequest || !strings.Contains(response, want) {
			t.Errorf("POST %s: got HTTP %d %s, want 400 with %q", record, status, response, want)
		}
	}

	s.want(`{"value":{"a":1.0},`+spaced+`,"transaction":"committed","headers":[{"key":"h","value":{"a":1},`+spaced+
		`},{"key":"i","value":"edit",`+spaced+`}]}`, "produce copy --json")
	s.prints("consume copy", `{"a": 1}`+"\n")
	expect.Equal(t, "the record", s.lastStored("copy"), []string{`{"a": 1}`, `h={"a": 1}`, "i=edit"})
}

func TestImport_compares_a_record_with_the_targets_version_of_its_schema(t *testing.T) {
	const (
		avro  = `{"type":"record","name":"Order","fields":[{"name":%q,"type":"int"},{"name":%q,"type":"int"}]}`
		proto = `syntax = "proto3"; message Order { int32 total = 1; %s }`
	)
	for name, c := range map[string]struct{ source, target, value, edit, want string }{
		"swapped fields": {fmt.Sprintf(avro, "total", "count"), fmt.Sprintf(avro, "count", "total"),
			`{"total":100,"count":5}`, "", `"total":5`},
		"a field that only the target has": {fmt.Sprintf(proto, ""), fmt.Sprintf(proto, "repeated int32 a = 2; bool b = 3;"),
			`{"total":100}`, "", ""},
		"a field that only the source has": {fmt.Sprintf(proto, "int32 count = 2;"), fmt.Sprintf(proto, ""),
			`{"total":100,"count":5}`, "", "another version"},
		"a removed zero": {fmt.Sprintf(proto, "optional int32 count = 2;"), fmt.Sprintf(proto, "optional int32 count = 2;"),
			`{"total":100,"count":0}`, `,"count":0`, "was edited"},
	} {
		t.Run(name, func(t *testing.T) {
			source, _ := withRegistry(t)
			source.want(c.source, "schema add orders-value -")
			source.want(c.value, "produce orders --schema orders-value")
			export := strings.Replace(source.output("consume orders --json"), c.edit, "", 1)

			s, _ := withRegistry(t)
			s.want(c.target, "schema add orders-value -")
			if c.want == "" {
				s.want(export, "produce orders --json")
				return
			}
			s.fails(`{"value":"first"}`+export, "produce orders --json", c.want, "record 2", "--schema", "produced 1 record")
			s.want(c.source, "schema add right -")
			s.want(export, "produce right --json --schema right")
			s.prints("consume right", strings.Replace(c.value, c.edit, "", 1)+"\n")
		})
	}
}

func TestImport_drops_a_removed_field_that_the_later_version_lacks(t *testing.T) {
	s, _ := withRegistry(t)
	s.want(`syntax = "proto3"; message User { int32 id = 1; string email = 2; }`, "schema add users-value -")
	s.want(`{"id":1,"email":"ann@example.com"}`, "produce users --schema users-value")
	s.want(`syntax = "proto3"; message User { int32 id = 1; reserved 2; }`, "schema add users-value -")

	edited := strings.Replace(s.output("consume users --json"), `,"email":"ann@example.com"`, "", 1)
	s.want(edited, "produce copy --json --schema users-value")
	expect.Equal(t, "the copy", s.lastStored("copy"), []string{"\x00\x00\x00\x00\x02\x00\x08\x01"})
}

func TestImport_encodes_JSON_with_a_file_although_a_header_has_a_schema_ID(t *testing.T) {
	s, _ := withRegistry(t)
	t.Chdir(t.TempDir())
	testkit.WriteFile(t, "user.proto", `syntax = "proto3"; message User { int32 id = 1; }`)
	const headers = `,"headers":[{"name":"__value_schema_id","valueBase64":"AAAAAAEA"},{"name":"h","value":"v"}]}`
	for _, value := range []string{
		`{"value":{"id":1}`,
		`{"valueDecoded":{"schemaType":"PROTOBUF","name":"User","json":{"id":1}}`,
	} {
		s.want(value+headers, "produce users --json --proto-file user.proto --message User")
		expect.Equal(t, "the record for "+value, s.lastStored("users"), []string{"\x08\x01", "h=v"})
	}
}

func TestImport_stops_if_a_field_of_the_bytes_may_have_been_removed_from_the_JSON(t *testing.T) {
	source, _ := withRegistry(t)
	source.want(`syntax = "proto3"; message User { int32 id = 1; string email = 2; }`, "schema add users-value -")
	source.want(`{"id":1,"email":"ann@example.com"}`, "produce users --schema users-value")
	edited := strings.Replace(source.output("consume users --json"), `,"email":"ann@example.com"`, "", 1)

	target, _ := withRegistry(t)
	target.want(`syntax = "proto3"; message User { int32 id = 1; }`, "schema add users-value -")
	target.fails(edited, "produce users --json --schema users-value", "would lose field 2 of User", "To drop the field")
}

func TestImport_rejects_an_edit_of_a_partly_decoded_record(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("plain", 1), kbrokertest.Topic("framed", 1))
	t.Chdir(t.TempDir())
	const event = `syntax = "proto3"; import "google/protobuf/any.proto";
		message Event { int32 id = 1; google.protobuf.Any of = 2; }`
	testkit.WriteFile(t, "event.proto", event)
	s.want(event, "schema add events -")
	const payload = "\x08\x01\x12\x09\x0a\x03a/B\x12\x02\x08\x01"
	b.ProduceText(t, "plain", payload)
	b.ProduceText(t, "framed", "\x00\x00\x00\x00\x01\x00"+payload)

	for topic, flags := range map[string]string{"plain": " --proto-file event.proto --message Event", "framed": ""} {
		export := s.output("consume --json " + topic + flags)
		s.want(export, "produce copy --json"+flags)
		expect.Equal(t, "the copy of "+topic, s.lastStored("copy"), s.lastStored(topic))
		edited := strings.Replace(export, `{"id":1`, `{"id":2`, 1)
		s.fails(edited, "produce copy --json"+flags, "only partly decoded")
		s.fails(edited, "produce copy --json --schema events", "only partly decoded")
	}
}

func TestImport_encodes_a_corrected_record_that_had_violated_its_JSON_Schema(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("dead", 1))
	s.want(orderJSON, "schema add orders-value -")
	b.ProduceText(t, "dead", "\x00\x00\x00\x00\x01"+`{"id":"7"}`)
	corrected := strings.Replace(s.output("consume dead --json"), `"json":{"id":"7"}`, `"json":{"id":7}`, 1)
	s.fails(corrected, "produce orders --json", "was edited")
	s.want(corrected, "produce orders --json --schema orders-value")
	s.prints("consume orders", `{"id":7}`+"\n")
}

func TestImport_accepts_a_download_that_has_decoded_data_as_a_string(t *testing.T) {
	s, _ := withRegistry(t)
	s.want(`{"type":"record","name":"File","fields":[{"name":"base64","type":"string"}]}`, "schema add files -")
	const download = `{"value":"\u0000\u0000\u0000\u0000\u0001\u0002a","valueBase64":"AAAAAAECYQ==","valueSchemaId":1}`
	s.want(download, "produce files --json")
	s.want(download, "produce files --json --schema files")
	s.prints("consume files", strings.Repeat(`{"base64":"a"}`+"\n", 2))
}

func TestImport_says_once_that_it_lacks_the_Protobuf_file(t *testing.T) {
	s, _ := withRegistry(t)
	writeProtos(t)
	s.want("", `produce orders {"id":1} {"id":2}`+orderFlags)
	notices, err := s.feed(s.output("consume orders --json"+orderFlags), "produce orders --json")
	expect.RequireNoError(t, "the import", err)
	expect.Equal(t, "notices in "+notices, strings.Count(notices, "pass --proto-file"), 1)
}
