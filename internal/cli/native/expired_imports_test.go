package native_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

// exportOf returns an export with one record of each age.
func exportOf(ages ...time.Duration) string {
	var export strings.Builder
	for _, age := range ages {
		fmt.Fprintf(&export, `{"offset":7,"key":"k","value":"v","time":%d}`+"\n", time.Now().Add(-age).UnixMilli())
	}
	return export.String()
}

// withoutOffsets turns an export into records that a test has written.
func withoutOffsets(export string) string {
	return strings.ReplaceAll(export, `"offset":7,`, "")
}

func TestProduce_reports_an_export_that_an_existing_topics_retention_deletes(t *testing.T) {
	old := exportOf(30*day, 29*day)
	for name, c := range map[string]struct {
		config, before, input string
		notices               int
		fails                 bool
	}{
		"all have expired":         {input: old, notices: 1, fails: true},
		"the topic was emptied":    {before: "emptied", input: old, notices: 1, fails: true},
		"the topic has records":    {before: "kept", input: old, notices: 1},
		"a fresh record follows":   {input: exportOf(30*day, 29*day, time.Hour), notices: 1},
		"a fresh record is first":  {input: exportOf(0, 30*day), notices: 1},
		"compaction and deletion":  {config: "cleanup.policy=compact,delete", input: old, notices: 1, fails: true},
		"nothing has expired":      {input: exportOf(6*day, day)},
		"they aren't exported":     {input: withoutOffsets(old)},
		"only compaction":          {config: "cleanup.policy=compact", input: old},
		"the broker's timestamps":  {config: "message.timestamp.type=LogAppendTime", input: old},
		"the retention was lifted": {config: "retention.ms=-1", input: old},
	} {
		t.Run(name, func(t *testing.T) {
			b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
			s := shell{t, b.Addr()}
			if c.config != "" {
				s.want("", "config set topic orders "+c.config)
			}
			if c.before != "" {
				b.ProduceText(t, "orders", "earlier")
			}
			if c.before == "emptied" {
				b.EmptyTopic(t, "orders")
			}
			configs := s.output("config show topic orders --json")

			notices, err := s.feed(c.input, "produce orders --json")
			expect.Equal(t, "notices in "+notices, strings.Count(notices, "retention.ms=604800000"), c.notices)
			expect.Equal(t, "lines in "+notices, strings.Count(notices, "\n"), c.notices)
			if c.fails {
				expect.ErrorContains(t, "the import", err, "produced 2 records, but all have expired, so retention will delete")
			} else {
				expect.RequireNoError(t, "the import", err)
			}
			expect.Equal(t, "records", strings.Count(s.output("consume orders"), "k\tv\n"), strings.Count(c.input, "\n"))
			s.prints("config show topic orders --json", configs)
		})
	}
}

func TestProduce_imports_into_an_existing_topic_whose_configs_are_hidden(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Topic("orders", 1),
		kbrokertest.Set("allow.everyone.if.no.acl.found", "true"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")).Addr()}
	s.want("", "acl allow ANONYMOUS write topic:orders")
	notices, err := s.feed(exportOf(30*day), "produce orders --json")
	expect.RequireNoError(t, "the import", err)
	expect.Equal(t, "notices", notices, "")
}

// postRecords posts records, and returns the warning of each entry of the response.
func postRecords(t *testing.T, b *kbrokertest.Broker, topic, body string) (warnings []string) {
	t.Helper()
	status, response := testkit.HTTP(t, http.MethodPost, "http://"+b.HTTPAddr()+"/v1/topics/"+topic+"/records", body)
	var entries []struct{ Warning string }
	if err := json.Unmarshal([]byte(response), &entries); status != http.StatusOK || err != nil {
		t.Fatalf("POST to %s: got HTTP %d %s, want 200 with an array", topic, status, response)
	}
	for _, e := range entries {
		warnings = append(warnings, e.Warning)
	}
	return warnings
}

func TestControlAPI_keeps_or_reports_an_export_that_has_expired(t *testing.T) {
	const lifted = `{"retention.ms":"-1"}`
	old := exportOf(day, 30*day, 29*day)
	for name, c := range map[string]struct {
		option       kbrokertest.Option
		input, wants string
		warns        bool
	}{
		"a new topic":       {input: old, wants: lifted},
		"an existing topic": {option: kbrokertest.Topic("orders", 1), input: old, wants: "{}", warns: true},
		"the broker's is set": {option: kbrokertest.Set("log.retention.hours", "168"), input: old, wants: "{}",
			warns: true},
		"nothing has expired":       {input: exportOf(day, day, day), wants: "{}"},
		"they aren't exported":      {input: withoutOffsets(old), wants: "{}"},
		"nor for an existing topic": {option: kbrokertest.Topic("orders", 1), input: withoutOffsets(old), wants: "{}"},
		"only compaction":           {option: kbrokertest.Set("log.cleanup.policy", "compact"), input: old, wants: "{}"},
		"the broker's timestamps": {option: kbrokertest.Set("log.message.timestamp.type", "LogAppendTime"), input: old,
			wants: "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			var options []kbrokertest.Option
			if c.option != nil {
				options = append(options, c.option)
			}
			s, b := withRegistry(t, options...)
			for i, warning := range postRecords(t, b, "orders", c.input) {
				expect.Equal(t, fmt.Sprintf("whether entry %d warns: %q", i, warning), warning != "", c.warns && i == 1)
				expect.Equal(t, "whether it names the config", strings.Contains(warning, "retention.ms"), warning != "")
			}
			s.prints("config show topic orders --json", c.wants+"\n")
		})
	}
}

func TestControlAPI_keeps_an_expired_export_in_a_topic_that_is_created_with_it(t *testing.T) {
	s, b := withRegistry(t)
	status, response := testkit.HTTP(t, http.MethodPost, "http://"+b.HTTPAddr()+"/v1/topics", fmt.Sprintf(
		`[{"name":"old","records":%s}, {"name":"set","config":{"retention.ms":1000},"records":%[1]s}]`, exportOf(30*day)))
	expect.RequireEqual(t, "the status of "+response, status, http.StatusOK)
	s.prints("config show topic old --json", `{"retention.ms":"-1"}`+"\n")
	s.prints("config show topic set --json", `{"retention.ms":"1000"}`+"\n")
}
