package native_test

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// feed runs a command with input, and returns its standard error.
func (s shell) feed(input, line string) (notices string, err error) {
	s.t.Helper()
	var errOut strings.Builder
	_, err = s.executeWith(s.t.Context(), &errOut, input, strings.Fields(line+" -b "+s.broker)...)
	return errOut.String(), err
}

// fails runs a command with input. Its error must contain all the given substrings.
func (s shell) fails(input, line string, parts ...string) {
	s.t.Helper()
	_, err := s.run(input, strings.Fields(line)...)
	for _, part := range parts {
		expect.ErrorContains(s.t, line, err, part)
	}
}

func (s shell) output(line string) string {
	s.t.Helper()
	out, err := s.run("", strings.Fields(line)...)
	expect.RequireNoError(s.t, line, err)
	return out
}

func TestProduce_stops_at_a_schema_ID_that_means_another_schema(t *testing.T) {
	staging, b := withRegistry(t)
	staging.want(orderAvro, "schema add orders-value -")
	staging.want("", `produce orders {"id":7} --schema orders-value`)
	staging.want("", `produce keyed {"id":7}=v --key-separator = --key-schema orders-value`)
	export, keyed := staging.output("consume orders --json"), staging.output("consume keyed --json")
	asBytes := staging.output("consume orders --json --bytes")
	_, ofAPI := testkit.HTTP(t, http.MethodGet, "http://"+b.HTTPAddr()+"/v1/topics/orders/records", "")
	stagingURL := " --registry-url http://" + b.HTTPAddr() + "/registry"

	s, _ := withRegistry(t, kbrokertest.Topic("orders", 1))
	s.want(strings.Replace(orderAvro, "Order", "Customer", 1), "schema add customers-value -")
	s.fails(`{"value":"first"}`+export+`{"value":"last"}`, "produce orders --json", "record 2", `Avro "Order"`,
		`Avro "Customer"`, "--schema", "consume --bytes", "produced 1 record")
	s.fails(ofAPI, "produce orders --json", `Avro "Customer"`)
	s.fails(keyed, "produce orders --json", "the key is", "--key-schema")
	s.fails(strings.NewReplacer("AVRO", "JSON", "Order", "Customer").Replace(export), "produce orders --json",
		`JSON Schema "Customer"`)
	s.prints("consume orders", "first\n")

	s.want(orderAvro, "schema add orders-value -")
	for flags, input := range map[string]string{"": asBytes, " --schema orders-value": export, stagingURL: export} {
		notices, err := s.feed(input, "produce orders --json --keep-partitions"+flags)
		expect.RequireNoError(t, "produce"+flags, err)
		expect.Equal(t, "notices of produce"+flags, notices, "")
	}
}

func TestProduce_copies_numeric_keys_that_start_like_a_schema_ID(t *testing.T) {
	staging, b := withRegistry(t, kbrokertest.Topic("orders", 1))
	staging.want(orderAvro, "schema add orders-value -")
	const value = "\x00\x00\x00\x00\x01\x0e"
	key := binary.BigEndian.AppendUint64(nil, 20_000_000)
	b.Produce(t, "orders", kbrokertest.NewRecord{Key: key, Value: []byte(value)})
	b.ProduceText(t, "orders", value+"x")
	export, damaged := staging.output("consume orders --json -n 1"), staging.output("consume orders --json --from -1")

	s, target := withRegistry(t, kbrokertest.Topic("orders", 1))
	s.want(strings.Replace(orderAvro, "Order", "Customer", 1), "schema add customers-value -")
	s.want(orderAvro, "schema add orders-value -")
	s.want(export, "produce orders --json --schema orders-value")
	expect.Equal(t, "the key", []byte(target.Records(t, "orders", 1)[0].Key), key)

	// Other data that has failed to decode is still checked.
	s.fails(damaged, "produce orders --json", `Avro "Customer"`)
}

func TestProduce_gives_one_notice_if_schema_IDs_cannot_be_checked(t *testing.T) {
	const record = `{"value":"\u0000\u0000\u0000\u0000\u000%d\u000e","valueDecoded":{"schemaType":"AVRO","json":7}}`
	export := fmt.Sprintf(record+record+record, 1, 2, 1)
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
	}))
	defer failing.Close()
	withoutRegistry := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1)).Addr()}
	s, _ := withRegistry(t, kbrokertest.Topic("orders", 1))
	for name, test := range map[string]struct {
		shell
		flags string
	}{"unknown IDs": {s, ""}, "failing registry": {s, " --registry-url " + failing.URL}, "none": {withoutRegistry, ""}} {
		notices, err := test.feed(export, "produce orders --json"+test.flags)
		expect.RequireNoError(t, name, err)
		expect.Equal(t, name+": notices in "+notices, strings.Count(notices, "cannot be checked"), 1)
	}
	expect.Equal(t, "records", strings.Count(s.output("consume orders --bytes"), "\n"), 6)
}

func TestImport_keeps_the_Protobuf_message_that_a_record_names(t *testing.T) {
	const events = `syntax = "proto3"; package %s; message Order { int32 id = 1; } message %s { int32 id = 1; }`
	s, b := withRegistry(t)
	s.want(fmt.Sprintf(events, "shop", "Refund"), "schema add same -")
	s.want(fmt.Sprintf(events, "shop.v2", "Refund"), "schema add moved -")
	s.want(fmt.Sprintf(events, "shop", "Bill"), "schema add lacking -")
	s.want(`syntax = "proto3"; package shop; message Order { message Refund { int32 id = 1; } }`, "schema add nested -")
	s.want("", `produce events {"id":1}={"id":2} --key-separator = --schema same --message Refund --key-schema same `+
		"--key-message Refund")
	export := s.output("consume events --json")
	post := func(query string) (int, string) {
		return testkit.HTTP(t, http.MethodPost, "http://"+b.HTTPAddr()+"/v1/topics/copy/records?"+query, export)
	}

	for _, test := range []struct{ subject, message, want string }{
		{"same", "", "shop.Refund"}, {"moved", "", "shop.v2.Refund"}, {"nested", "", "shop.Order.Refund"},
		{"same", "Order", "shop.Order"}, {"lacking", "Bill", "shop.Bill"},
	} {
		s.want(export, fmt.Sprintf("produce copy --json --schema=%s --key-schema=%[1]s --message=%s --key-message=%[2]s",
			test.subject, test.message))
		post(fmt.Sprintf("valueSchema=%s&keySchema=%[1]s&valueMessage=%s&keyMessage=%[2]s", test.subject, test.message))
		copies := s.output("consume copy --json --from -2")
		expect.Equal(t, test.want+" in "+copies, strings.Count(copies, `"name":"`+test.want+`"`), 4)
	}

	s.fails(export, "produce copy --json --schema lacking", `no message "shop.Refund"`, "shop.Bill", "with --message")
	s.fails(export, "produce copy --json --key-schema lacking", "with --key-message")
	s.fails("", "produce copy x --key-message Refund", "--key-message requires --key-schema or --proto-file")
	if status, response := post("valueSchema=lacking"); status != 400 || !strings.Contains(response, "valueMessage") {
		t.Errorf("a schema without the message: got HTTP %d %s, want 400 that names valueMessage", status, response)
	}

	// The name of an Avro type selects no message.
	s.want(strings.Replace(orderAvro, "Order", "Refund", 1), "schema add avro -")
	s.want("", `produce avro {"id":3} --schema avro`)
	s.want(s.output("consume avro --json"), "produce converted --json --schema same")
	s.want("", "consume converted --json", `"name":"shop.Order"`)
}
