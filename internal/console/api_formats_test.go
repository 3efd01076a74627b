package console_test

import (
	"fmt"
	"net/url"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestResend_drops_the_header_of_a_schema_ID_only_for_another_plain_format(t *testing.T) {
	withCluster(t, withTwoVersions(), "dead:1 orders:1", func(f *fixture) {
		for _, original := range [][2]string{{"\x02a", "\x00\x00\x00\x00\x01"}, {`{"a":1}`, "\x00\x00\x00\x00\x09"}} {
			testkit.Produce(f.t, f.client, &kgo.Record{Topic: "dead", Value: []byte(original[0]),
				Headers: []kgo.RecordHeader{{Key: "__value_schema_id", Value: []byte(original[1])}}})
		}
		const avro, ofUnknownSchema = 0, 1
		for i, c := range []struct {
			offset     int
			form, text string
			headers    int
		}{
			{avro, "json", "{}", 0}, {avro, "text", "b", 0}, {avro, "long", "1", 0},
			{avro, "hex", "0262", 1}, {avro, "before", "", 1}, {ofUnknownSchema, "json", "{}", 1},
		} {
			f.expect(fmt.Sprintf(`POST records?topic=orders {"again": {"topic": "dead", "partition": 0, "offset": %d},
				"key": {"form": "text", "text": "k"}, "value": {"form": %q, "text": %q}, "headers": [{"before": 0}]}`,
				c.offset, c.form, c.text), `{}`)
			f.expect(fmt.Sprint("GET record?topic=orders&partition=0&offset=", i), fmt.Sprintf(`{"headerCount": %d}`, c.headers))
		}
	})
}

func TestSearch_tries_a_header_text_as_a_pair_and_as_a_value(t *testing.T) {
	withConsole(t, "orders:1", func(f *fixture) {
		for _, h := range [][2]string{{"signature", "c2lnMQ=="}, {"user", "ann"}, {"baggage", "user=ann"}, {"user=ann", ""}} {
			testkit.Produce(f.t, f.client, &kgo.Record{Topic: "orders",
				Headers: []kgo.RecordHeader{{Key: h[0], Value: []byte(h[1])}}})
		}
		for search, want := range map[string]string{
			"c2lnMQ==": "[[0,8]]", "signature=c2lnMQ==": "[[0,8]]", "user=ann": "[[0,3]] [[0,8]]", "other=ann": "",
			"signature=": "null",
		} {
			f.expectColumn("POST records/search?topic=orders&from=start&header="+url.QueryEscape(search)+" {}",
				"header.value.marks", want)
		}
	})
}
