package rest_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/released"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// releasedRows returns the tab-separated fields of each line of a released form.
func releasedRows(t *testing.T, name string) (rows [][]string) {
	for line := range strings.Lines(testkit.ReadFile(t, released.Dir+"/"+name)) {
		rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
	}
	return rows
}

// The registry of release a3d8145f wrote schemas-topic.tsv, which has each record's header, key and value. It then gave
// the responses in schemas-responses.tsv, which has methods, paths, bodies, and responses without timestamps.
func TestReleased_schemas_topic_gives_the_same_schema_for_every_ID(t *testing.T) {
	for name, printed := range map[string]bool{"as written": false, "as the console tools restore it": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var records []kbrokertest.NewRecord
			for _, row := range releasedRows(t, "schemas-topic.tsv") {
				r := kbrokertest.NewRecord{Key: []byte(row[1]), Value: []byte(row[2])}
				if !printed && row[0] != "-" {
					r.Headers = []kbrokertest.Header{{Key: row[0], Value: []byte{}}}
				}
				if !printed && row[2] == "null" {
					r.Value = nil
				}
				records = append(records, r)
			}
			b := kbrokertest.Start(t, withHTTP()...)
			b.Produce(t, "_schemas", records...)

			for _, row := range releasedRows(t, "schemas-responses.tsv") {
				var got, want any
				body := send(t, row[0], urlOf(b)+row[1], strings.TrimPrefix(row[2], "-")).body
				testkit.Check(t, json.Unmarshal([]byte(body), &got))
				testkit.Check(t, json.Unmarshal([]byte(row[3]), &want))
				if object, ok := got.(map[string]any); ok {
					delete(object, "ts")
				}
				expect.Equal(t, strings.Join(row[:3], " "), got, want)
			}
		})
	}
}
