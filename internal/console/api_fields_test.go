package console_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/httpapi/httpauth"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestSearch_applies_filters_and_columns_to_the_whole_topic(t *testing.T) {
	withCluster(t, withSchema(), "orders:2", func(f *fixture) {
		testkit.Produce(f.t, f.client, &kgo.Record{Topic: "orders", Key: []byte(`{"id": 1.10}`),
			Value: []byte(`{"pad": "` + strings.Repeat("-", 200_000) + `", "item": "tea", "to": {"city": null}}`)})
		f.produce("orders", 0, "tea", `{"item": "tea",`, `{"item": "teapot"}`)
		f.expect(`POST records?topic=orders {"partition": 0,
			"value": {"form": "schema", "subject": "orders-value", "text": "{\"item\": \"tea\"}"}}`, `{}`)
		f.produce("orders", 1, strings.Fields(strings.Repeat(`{"item":"cup"} `, 200))...)

		const tea = `?topic=orders&filter=value.item="tea"`
		const search = "POST records/search" + tea
		f.expect(search+"&column=value.item&column=key.id&column=value.to&column=value.to.city&q=EA {}", `{"left": 0, "rows": [
			{"offset": 4, "cells": [{"form": "text", "text": "tea", "marks": [[1, 3]]}, null, null, null]},
			{"offset": 0, "value": {"skipped": true, "marks": [[48, 50]]},
				"cells": [{"text": "tea"}, {"text": "1.10"}, {"text": "{\"city\": null}"}, {"form": "null"}]}]}`)
		f.expectColumn(search+"&filter=key.id=1.1 {}", "offset", "0")
		f.expectColumn(search+"&filter=key.id=2 {}", "offset", "")
		for query, want := range map[string]int{tea: 2, tea + "&filter=key.id=1.1": 1} {
			file := f.call("GET records/download" + query).Body.String()
			expect.Equal(f.t, "the lines of the download "+query, strings.Count(file, "\n"), want)
		}

		f.expect(search+strings.Repeat("&column=key", 12)+" {}", `{}`)
		f.rejects(http.StatusBadRequest, search+strings.Repeat("&column=key", 13)+" {}", search+"&column=item {}",
			search+strings.Repeat("&filter=key=1", 12)+" {}", search+"&column=value.a=1 {}",
			"GET records/download?topic=orders&filter=value.item=tea")
	})
}

func TestSearch_reads_data_of_the_chosen_length_as_numbers(t *testing.T) {
	withCluster(t, withSchema(), "orders:1", func(f *fixture) {
		for _, n := range []string{"53", "7"} {
			f.expect(fmt.Sprintf(`POST records?topic=orders {"key": {"form": "integer", "text": %q},
				"value": {"form": "long", "text": %[1]q}}`, n), `{}`)
		}
		f.produce("orders", 0, "\x00\x00\x00\x00\x01\x04ab", "12345678", "other") // the first is valid Avro
		const numbers = "?topic=orders&from=start&keyAs=integer&valueAs=long"
		const search = "POST records/search" + numbers
		f.expectColumn(search+" {}", "value.text", "53 7 17064290 3544952156018063160 other")
		f.expectColumn(search+"&key=7 {}", "key.text", "7")
		f.expectColumn(search+"&q=2345 {}", "offset", "") // the bytes aren't searched as text
		f.expectColumn(search+"&q=0x0035 {}", "offset", "0")
		f.expect("GET record"+numbers+"&partition=0&offset=0&q=3",
			`{"value": {"form": "long", "text": "53", "marks": [[1, 2]], "hex": "0000000000000035"}}`)

		expect.Equal(f.t, "the download with number formats", f.call("GET records/download"+numbers).Body.String(),
			f.call("GET records/download?topic=orders").Body.String())
		f.expect("GET records/download"+numbers+"&q=1706", `{"value": {"item": "ab"}}`)
		f.rejects(http.StatusBadRequest, "POST records/search?topic=orders&keyAs=short {}")
	})
}

func TestSkeleton_is_that_of_the_subjects_schema(t *testing.T) {
	withCluster(t, withSchema(), "orders:1", func(f *fixture) {
		f.expect("GET skeleton?subject=orders-value", `{"text": "{\"item\":\"\"}"}`)
		f.rejects(http.StatusNotFound, "GET skeleton?subject=absent", "GET skeleton")
		f.cfg.Registry = nil
		f.serve(httpauth.Config{})
		f.rejects(http.StatusNotFound, "GET skeleton?subject=orders-value")
	})
}

func TestDecodeAs_rejects_a_wrong_choice(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		const search = "POST records/search?topic=orders&valueAs="
		f.rejects(http.StatusBadRequest, search+"schema:0::a {}", search+"schema:new::a {}", search+"schema:a {}")
		f.rejects(http.StatusNotFound, search+"schema:latest::absent {}", search+"schema:2::absent {}")
	})
}
