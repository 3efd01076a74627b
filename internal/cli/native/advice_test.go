package native_test

import (
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func jq(t *testing.T, filter, input string) string {
	t.Helper()
	testkit.NeedPrograms(t, "jq")
	cmd := exec.CommandContext(t.Context(), "jq", "-c", filter)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	expect.RequireNoError(t, "jq "+filter+": "+string(out), err)
	return string(out)
}

var advisedFilter = regexp.MustCompile(`jq -c '([^']*)'`)

// followAdvice imports a record that is rejected, and then again with the first jq filter that the error names.
func (s shell) followAdvice(input, line string, parts ...string) {
	s.t.Helper()
	s.fails(input, line, append(parts, "jq -c '")...)
	_, err := s.feed(input, line)
	if err == nil || !advisedFilter.MatchString(err.Error()) {
		s.t.FailNow()
	}
	s.want(jq(s.t, advisedFilter.FindStringSubmatch(err.Error())[1], input), line)
}

func get(t *testing.T, b *kbrokertest.Broker, path string) string {
	t.Helper()
	status, response := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTPAddr()+path, "")
	expect.RequireEqual(t, "the status of "+response, status, http.StatusOK)
	return response
}

func TestImport_names_the_remedy_for_an_edit_of_either_copy_of_a_JSON_Schema_record(t *testing.T) {
	s, b := withRegistry(t)
	s.want(orderJSON, "schema add orders-value -")
	s.want(`{"id":7}`, "produce orders --schema orders-value")
	for field, export := range map[string]string{
		"valueDecoded": s.output("consume orders --json"),
		"decodedValue": jq(t, ".[]", get(t, b, "/v1/topics/orders/records")),
	} {
		s.want(export, "produce copy --json")
		s.prints("consume copy --from -1", `{"id":7}`+"\n")

		s.followAdvice(strings.Replace(export, `\"id\":7`, `\"id\":8`, 1), "produce copy --json", "del(."+field+")")
		s.prints("consume copy --from -1", `{"id":8}`+"\n")

		edited := jq(t, "."+field+".json.id = 9", export)
		s.fails(edited, "produce copy --json", "After an edit of "+field, "--schema")
		s.want(edited, "produce copy --json --schema orders-value")
		s.prints("consume copy --from -1", `{"id":9}`+"\n")
	}
}

func TestImport_stops_at_decoded_JSON_that_has_lost_its_bytes(t *testing.T) {
	s, b := withRegistry(t)
	s.want(orderAvro, "schema add orders-value -")
	s.want(`{"id":7}`, "produce orders --schema orders-value")
	download, command := get(t, b, "/ui/api/records/download?topic=orders"), s.output("consume orders --json")
	for _, edited := range []string{
		jq(t, ".value.id = 8 | del(.valueBase64)", download),
		jq(t, ".valueDecoded.json.id = 8 | del(.value)", command),
		jq(t, `.value = {"id": 8}`, command),
		jq(t, ".[] | .decodedValue.json.id = 8 | del(.value)", get(t, b, "/v1/topics/orders/records")),
		`{"topic":"orders","partition":0,"offset":0,"key":null,"value_schema_id":1,"payload":{"id":8}}`, // of kcat -J
	} {
		s.followAdvice(edited, "produce copy --json", "without its original bytes", "--schema")
		expect.Equal(t, "the text of "+edited, s.lastStored("copy"), []string{`{"id":8}`})
		s.want(edited, "produce copy --json --schema orders-value")
		expect.Equal(t, "the Avro of "+edited, s.lastStored("copy"), []string{"\x00\x00\x00\x00\x01\x10"})

		status, response := testkit.HTTP(t, http.MethodPost, "http://"+b.HTTPAddr()+"/v1/topics/copy/records", edited)
		if status != http.StatusBadRequest || !strings.Contains(response, "valueSchema") {
			t.Errorf("POST %s: got HTTP %d %s, want 400 that names valueSchema", edited, status, response)
		}
	}
}

func TestImport_accepts_the_JSON_of_a_JSON_Schema_whose_ID_is_in_a_header(t *testing.T) {
	s, b := withRegistry(t)
	s.want(orderJSON, "schema add orders-value -")
	const id = "\x00\x00\x00\x00\x01"
	b.Produce(t, "orders", kbrokertest.NewRecord{Value: []byte(`{"id":7}`),
		Headers: []kbrokertest.Header{{Key: "__value_schema_id", Value: []byte(id)}}})
	for _, edited := range []string{
		jq(t, ".value.id = 8 | del(.valueBase64)", get(t, b, "/ui/api/records/download?topic=orders")),
		jq(t, ".valueDecoded.json.id = 8 | del(.value)", s.output("consume orders --json")),
	} {
		s.want(edited, "produce copy --json")
		expect.Equal(t, "the copy of "+edited, s.lastStored("copy"), []string{`{"id":8}`, "__value_schema_id=" + id})
	}
}

func TestImport_of_a_download_keeps_the_numbers_that_jq_rounds(t *testing.T) {
	s, b := withRegistry(t)
	for document, hasBytes := range map[string]bool{
		`{"id":1234567890123456789}`: true, `[-9007199254740993]`: true, `{"nanos":1700000000000000000}`: true,
		`{"a":{"b":[0.12345678901234567891]}}`: true, `[1e400]`: true, `[1e-400]`: true,
		`{"id":9007199254740992}`: false, `[0.30000000000000004,12.5,-3]`: false, `{"id":"1234567890123456789"}`: false,
	} {
		b.Produce(t, "orders", kbrokertest.NewRecord{Key: []byte(document), Value: []byte(document),
			Headers: []kbrokertest.Header{{Key: "h", Value: []byte(document)}}})
		download := get(t, b, "/ui/api/records/download?topic=orders&from=-1")
		expect.Equal(t, "whether there are bytes in "+download, strings.Contains(download, "Base64"), hasBytes)

		s.want(jq(t, `select(.transaction != "aborted")`, download), "produce copy --json")
		s.prints("consume copy --from -1", document+"\t"+document+"\n")
		expect.Equal(t, "the copy", s.lastStored("copy"), []string{document, "h=" + document})
	}
}

func TestImport_says_that_an_edit_has_also_rounded_a_number(t *testing.T) {
	s, b := withRegistry(t)
	b.ProduceText(t, "orders", `{"id":1234567890123456789,"total":1}`)
	edited := strings.Replace(get(t, b, "/ui/api/records/download?topic=orders"), `"total":1`, `"total":2`, 1)
	s.fails(likeJQ(edited), "produce copy --json", "remove valueBase64", "rounded a long number")
	if _, err := s.feed(edited, "produce copy --json"); err == nil || strings.Contains(err.Error(), "rounded") {
		t.Errorf("an edit that keeps the digits: got error %v, want one that doesn't mention rounding", err)
	}
}

func TestControlAPI_says_once_that_it_ignores_the_JSON_of_an_export(t *testing.T) {
	s, b := withRegistry(t)
	writeProtos(t)
	s.want("", `produce orders {"id":1} {"id":2}`+orderFlags)
	const unknownID = `{"value":"\u0000\u0000\u0000\u0000\u0009\u000e","valueDecoded":{"schemaType":"AVRO","json":7}}`
	warnings := postRecords(t, b, "copy", `{"value":"plain"}`+s.output("consume orders --json"+orderFlags)+
		unknownID+unknownID)
	for i, want := range []string{"", "To apply edits of their JSON, import them with kbroker produce --json --proto-file",
		"", "cannot be checked", ""} {
		if !strings.Contains(warnings[i], want) || (want == "") != (warnings[i] == "") {
			t.Errorf("the warning of entry %d: got %q, want %q", i, warnings[i], want)
		}
	}
}
