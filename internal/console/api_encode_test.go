package console_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/registry/catalog"
)

// withTwoVersions has the IDs 1 and 2 in orders-value, and 3 in numbers.
func withTwoVersions() localcluster.Spec {
	spec := withSchema()
	spec.Schemas = append(spec.Schemas,
		localcluster.Schema{Subject: "orders-value", Content: catalog.Content{Text: `{"type": "record", "name": "Order",
			"fields": [{"name": "item", "type": "string"}, {"name": "count", "type": "int", "default": 1}]}`}},
		localcluster.Schema{Subject: "numbers", Content: catalog.Content{Text: `{"type": "record", "name": "Numbers",
			"fields": [{"name": "a", "type": "int"}, {"name": "b", "type": "int"}, {"name": "c", "type": "int"},
				{"name": "d", "type": "int"}, {"name": "e", "type": "int"}]}`}})
	return spec
}

func TestResend_uses_the_schema_and_the_placement_that_the_form_selects(t *testing.T) {
	withCluster(t, withTwoVersions(), "dead:1 orders:1", func(f *fixture) {
		f.produce("dead", 0, "\x00\x00\x00\x00\x01\x02a", "\x00\x00\x00\x00\x01\x7e", "plain")
		resend := func(offset int, choice string) string {
			return fmt.Sprintf(`POST records?topic=orders {"again": {"topic": "dead", "partition": 0, "offset": %d},
				"value": {"form": "schema", "text": "{\"item\": \"b\"}", %s}}`, offset, choice)
		}
		for offset, c := range []struct{ choice, want string }{
			{`"own": true`, `"headerCount": 0, "value": {"hex": "00000000010262", "schema": {"placement": "payload"}}`},
			{`"own": true, "placement": "none"`, `"headerCount": 0, "value": {"hex": "0262"}`},
			{`"own": true, "placement": "header"`, `"value": {"hex": "0262", "schema": {"id": 1, "placement": "header"}}`},
			{`"subject": "orders-value"`, `"value": {"hex": "0000000002026202"}`},
			{`"subject": "orders-value", "version": "1"`, `"value": {"hex": "00000000010262"}`},
		} {
			f.expect(resend(0, c.choice), `{}`)
			f.expect(fmt.Sprint("GET record?topic=orders&partition=0&offset=", offset), "{"+c.want+"}")
		}

		// The second record is only partly decoded, and the third has no schema.
		f.rejects(http.StatusBadRequest, resend(1, `"own": true`), resend(2, `"own": true`), resend(0, `"subject": ""`),
			resend(0, `"own": true, "placement": "elsewhere"`), resend(0, `"subject": "orders-value", "version": "3"`))
	})
}

func TestResend_replaces_undecodable_data_with_JSON_of_its_own_schema(t *testing.T) {
	spec := localcluster.Spec{Schemas: []localcluster.Schema{
		{Subject: "orders-value", Content: catalog.Content{Type: "JSON", Text: `{"type": "object"}`}}}}
	withCluster(t, spec, "orders:1", func(f *fixture) {
		f.produce("orders", 0, "\x00\x00\x00\x00\x01"+`{"a":`)
		f.expect(`POST records?topic=orders {"again": {"topic": "orders", "partition": 0, "offset": 0},
			"value": {"form": "schema", "text": "{}", "own": true, "placement": "payload"}}`, `{}`)
		f.expect("GET record?topic=orders&partition=0&offset=1", `{"value": {"hex": "00000000017b7d"}}`)
	})
}

func TestDecodeAs_applies_to_data_that_only_looks_like_a_known_schema_ID(t *testing.T) {
	withCluster(t, withTwoVersions(), "orders:1", func(f *fixture) {
		f.produce("orders", 0, "\x00\x00\x00\x00\x02", "\x00\x00\x00\x00\x01\x02a", "\x00\x00\x00\x00\x01\x7e")
		const topic = "?topic=orders&valueAs=schema:1::numbers"
		f.expectColumn("POST records/search"+topic+"&from=start {}", "value.schema.id", "3 1 1")
		f.expectColumn("POST records/search"+topic+"&filter=value.e=1 {}", "offset", "0")

		f.expect("POST records"+topic+` {"again": {"topic": "orders", "partition": 0, "offset": 0},
			"value": {"form": "schema", "subject": "numbers", "placement": "none",
				"text": "{\"a\": 1, \"b\": 0, \"c\": 0, \"d\": 0, \"e\": 1}"}}`, `{}`)
		f.expect("GET record"+topic+"&partition=0&offset=3", `{"value": {"hex": "0200000002"}}`)
	})
}
