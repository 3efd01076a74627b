package native_test

import (
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// withRegistry starts a broker whose registry is the local one for the rest of the test.
func withRegistry(t *testing.T, opts ...kbrokertest.Option) (shell, *kbrokertest.Broker) {
	b := kbrokertest.Start(t, append(opts, kbrokertest.Flag("http", "127.0.0.1:0"))...)
	t.Setenv("KBROKER_HTTP", b.HTTPAddr())
	for _, name := range []string{"KBROKER_REGISTRY", "KBROKER_REGISTRY_URL", "KBROKER_HTTP_TLS"} {
		t.Setenv(name, "")
	}
	return shell{t, b.Addr()}, b
}

const (
	orderAvro  = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`
	orderProto = "syntax = \"proto3\";\r\nmessage Other {}\r\nmessage Order { int32 id = 1; }\r\n"
	orderJSON  = `{"type":"object","properties":{"id":{"type":"integer"}},"required":["id"]}`
)

func TestSchema_is_added_checked_listed_and_shown(t *testing.T) {
	s, _ := withRegistry(t)
	s.want("", "schema", "There are no schemas")
	marked := testkit.TempFile(t, "order.json", "\ufeff"+orderAvro)
	s.want("", "schema add orders-value "+marked, "Registered orders-value version 1 (Avro, ID 1).")
	s.want(orderProto, "schema add a/b -", "Protobuf")
	s.want(orderJSON, "schema add bills-value - --json", `"schemaType":"JSON"`)
	withNote := func(field string) string { return strings.Replace(orderAvro, "]", `,{"name":"note",`+field+"}]", 1) }
	needed := testkit.TempFile(t, "needed.avsc", withNote(`"type":"string"`))
	for _, command := range []string{"check", "add"} {
		out, err := s.run("", "schema", command, "orders-value", needed)
		if err == nil || !strings.Contains(err.Error(), "BACKWARD") || !strings.Contains(out, "note") {
			t.Errorf("%s of a field without a default: %q, %v", command, out, err)
		}
	}
	s.want(withNote(`"type":"string","default":""`), "schema check orders-value -", "is compatible with")
	s.want(withNote(`"type":"string","default":""`), "schema add orders-value -", "version 2")
	s.want(`{"type":"record","name":"Bill","fields":[{"name":"of","type":"Order"}]}`,
		"schema add bill - --reference Order=orders-value --json", `"subject":"orders-value","version":2`)
	s.want("", "schema list", "a/b           1        2   PROTOBUF", "orders-value  2        4   AVRO")
	s.want("", "schema show a/b", "message Order {\n")
	s.want("", "schema show --id 4", `"note"`)
	first, _ := s.run("", "schema", "show", "orders-value", "--version", "1")
	s.want(first, "schema add orders-value -", "version 1")
	s.rejected("schema show orders", "did you mean orders-value?")
	s.rejected("schema show", "specify one schema")
	s.rejected("schema add x "+needed+" --type xml", "must be avro")
	s.want(`{"schema": "\"long\""}`, "schema add curl-value - --json", `"schemaType":"AVRO","schema":"\"long\""`)
	s.want(`{"schemaType":"JSON","schema":"{\"type\":\"null\"}","metadata":{"properties":{"owner":"me"}}}`,
		"schema add curl-key - --json", `"schemaType":"JSON"`, `"owner":"me"`)
	s.rejected("schema add data "+testkit.TempFile(t, "order.json", `{"id":1}`), "without any schema keyword")
	if got := s.completions("schema show o"); len(got) != 1 || got[0] != "orders-value" {
		t.Errorf("a shell offers %q", got)
	}
}

func TestSchema_in_Latin_1_is_rejected_unless_it_is_Protobuf(t *testing.T) {
	s, _ := withRegistry(t)
	for name, content := range map[string]string{
		"name.avsc": `{"type":"fixed","name":"A","size":1,"doc":"M` + "\xfc" + `ller"}`,
		"name.json": `{"enum":["M` + "\xfc" + `ller"]}`,
	} {
		s.rejected("schema add names "+testkit.TempFile(t, name, content), "isn't valid UTF-8. Save the file as UTF-8")
	}
	s.want("", "schema", "There are no schemas")
	s.want(orderProto+"\n// M\xfcller\n", "schema add orders -", "Registered orders version 1")
}

func TestRecords_are_encoded_and_decoded_by_schemas(t *testing.T) {
	s, b := withRegistry(t)
	for topic, test := range map[string]struct{ schema, flags, payload string }{
		"avro": {orderAvro, "", "\x0e"}, "proto": {orderProto, " --message Order", "\x02\x02\x08\x07"},
		"json": {orderJSON, "", `{"id":7}`},
	} {
		s.want(test.schema, "schema add "+topic+" -")
		s.want("{\"id\":7}\n\n \t\n", "produce "+topic+" --schema "+topic+test.flags)
		s.rejected("produce "+topic+` {"id":8} {"id":"x"} --schema `+topic+test.flags, "value 2",
			"cannot be encoded for subject "+topic)
		if written := b.Records(t, topic, 1); len(written) != 1 || string(written[0].Value[5:]) != test.payload {
			t.Errorf("%s has %+v", topic, written)
		}
		s.prints("consume "+topic, `{"id":7}`+"\n")
	}
	s.want(`"string"`, "schema add name -")
	s.want("", `produce keyed "k"={"id":1} --key-separator = --key-schema name --schema avro`)
	s.prints("consume keyed", "\"k\"\t{\"id\":1}\n")
	s.rejected("produce avro {} --schema avr0", "did you mean avro?")

	// A copy has the same bytes, unless it is given a schema of its own.
	records, _ := s.run("", "consume", "avro", "--json")
	s.want(records, "produce copy --json")
	s.want(records, "produce converted --json --schema json")
	s.want("", "consume copy --json", `"schemaType":"AVRO","name":"Order","json":{"id":7}`)
	s.want("", "consume converted --json", `"schemaType":"JSON"`, `"json":{"id":7}`)
}

func TestConsume_shows_bytes_with_the_reason_where_a_schema_does_not_fit(t *testing.T) {
	s, b := withRegistry(t, kbrokertest.Topic("orders", 1))
	s.want(orderAvro, "schema add orders-value -")
	b.ProduceText(t, "orders", "\x00\x00\x00\x00\x01\x80", "\x00\x00\x00\x00\x09\x80", "plain", "\x00\x00\x00\x00\x01\x02")
	s.want("", "consume orders", `{"id":"<undecodable>"} (the data does not match schema 1: `,
		"base64:AAAAAAmA (schema 9: ",
		")\nplain\n{\"id\":1}\n")
	s.want("", "consume orders --json", `"valueBase64":"AAAAAAGA","valueDecoded":{"schemaId":1,`,
		`"error":"the data does not match`)
	s.prints("consume orders --bytes -n 1", "base64:AAAAAAGA\n")
}

func TestConsume_does_not_take_the_schemas_of_another_cluster(t *testing.T) {
	local, b := withRegistry(t, kbrokertest.Flag("user", "alice:secret"))
	local.rejected("schema", "requires credentials")
	local.want(orderAvro, "schema add orders-value - --user alice:secret")
	local.want("", `produce orders {"id":64} --schema orders-value --user alice:secret`)
	local.prints("consume orders --user alice:secret", `{"id":64}`+"\n")

	other := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	other.ProduceText(t, "orders", "\x00\x00\x00\x00\x01\x80\x01")
	s := shell{t, other.Addr()}
	s.prints("consume orders --registry-url http://alice:secret@"+b.HTTPAddr()+"/registry", `{"id":64}`+"\n")
	open, _ := withRegistry(t)
	open.want(orderAvro, "schema add orders-value -")
	s.prints("consume orders", "base64:AAAAAAGAAQ==\n")
	s.rejected("produce orders {} --schema orders-value", "another cluster", "--registry-url")
}
