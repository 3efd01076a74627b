package readme

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// callHTTP sends a request that must succeed, and returns the response.
func callHTTP(t *testing.T, b *proc.Broker, method, path, body string) string {
	t.Helper()
	status, text := testkit.HTTP(t, method, "http://"+b.HTTP+path, body)
	expect.RequireEqual(t, "status of "+method+" "+path+", with "+text, status, http.StatusOK)
	return text
}

// savedSchemas is a registry whose topic has been saved as the page says.
type savedSchemas struct {
	*operator
	// restore is the rest of the page's procedure.
	restore []step
	source  *proc.Broker
}

// highestSavedID belongs to a schema that is permanently deleted.
const highestSavedID = 7

func saveSchemas(t *testing.T) savedSchemas {
	b := proc.Start(t)
	for id := 1; id < highestSavedID; id++ {
		callHTTP(t, b, "POST", "/registry/subjects/orders-value/versions",
			fmt.Sprintf(`{"schema":"{\"type\":\"int\",\"n\":\"é %d\"}"}`, id))
	}
	callHTTP(t, b, "POST", "/registry/subjects/purged/versions", `{"schema":"\"string\""}`)
	callHTTP(t, b, "PUT", "/registry/config/purged", `{"compatibility":"NONE"}`)
	callHTTP(t, b, "DELETE", "/registry/subjects/purged", "")
	callHTTP(t, b, "DELETE", "/registry/subjects/purged?permanent=true", "")

	steps := procedure(t, "registry.md", "Saving and restoring the topic")
	save, restore := cutBefore(t, steps, "kafka-console-producer")
	o := newOperator(t, b)
	o.follow(b, save...)
	return savedSchemas{operator: o, restore: restore, source: b}
}

var timestamps = regexp.MustCompile(`"ts":\d+`)

// expectStatusWithout checks that kbroker status exits with 0, and doesn't print the text.
func (s savedSchemas) expectStatusWithout(b *proc.Broker, text string) {
	if out, err := b.Command(s.t, "status", b.HTTP); err != nil || strings.Contains(out, text) {
		s.t.Errorf("kbroker status has the result %v, want success and no %q:\n%s", err, text, out)
	}
}

// expectRestored checks that a broker has the saved schemas, has no warning, and reuses no ID.
func (s savedSchemas) expectRestored(b *proc.Broker) {
	all := func(b *proc.Broker) string {
		return timestamps.ReplaceAllString(callHTTP(s.t, b, "GET", "/registry/schemas?deleted=true", ""), "")
	}
	expect.Equal(s.t, "restored schemas", all(b), all(s.source))
	s.expectStatusWithout(b, "the registry's topic")
	next := callHTTP(s.t, b, "POST", "/registry/subjects/next/versions", `{"schema":"\"long\""}`)
	if want := fmt.Sprintf(`{"id":%d,`, highestSavedID+1); !strings.HasPrefix(next, want) {
		s.t.Errorf("the next schema is registered as %s, want %s...", next, want)
	}
}

func TestProcedure_saving_and_restoring_schemas(t *testing.T) {
	t.Parallel()
	s := saveSchemas(t)

	t.Run("into a broker whose defaults would lose them", func(t *testing.T) {
		s.t = t
		b := proc.Start(t, "--set", "num.partitions=3", "--set", "log.retention.ms=1")
		s.follow(b, s.restore...)
		callHTTP(t, b, "POST", "/v1/topics/_schemas/retain", "")
		b.Stop()
		b.Restart(t)
		s.expectRestored(b)
	})

	t.Run("into a topic with the wrong policy and partitions", func(t *testing.T) {
		s.t = t
		b := proc.Start(t, "--set", "num.partitions=3")
		s.follow(b, step{line: "kbroker topic create _schemas --set cleanup.policy=delete"}, s.restore[0])
		b.Stop()
		b.Restart(t)
		s.follow(b, procedure(t, "registry.md", "Retention can delete schemas")...)
		s.expectStatusWithout(b, "cleanup.policy")
		s.follow(b, procedure(t, "registry.md", "Schemas are in the wrong partitions")...)
		s.follow(b, s.restore...)
		s.expectRestored(b)
	})

	t.Run("after a client has registered", func(t *testing.T) {
		s.t = t
		b := proc.Start(t)
		callHTTP(t, b, "POST", "/registry/subjects/customers-value/versions", `{"schema":"\"string\""}`)
		s.follow(b, s.restore[0])
		b.Stop()
		b.Restart(t)
		status, _ := testkit.HTTP(t, "GET", "http://"+b.HTTP+"/registry/schemas/ids/1", "")
		expect.Equal(t, "status of a lookup of the shared ID", status, http.StatusUnprocessableEntity)
		if out, err := b.Command(t, "status", b.HTTP); err == nil {
			t.Errorf("kbroker status has succeeded:\n%s", out)
		}
		s.follow(b, procedure(t, "registry.md", "Two schemas share an ID")...)
		s.follow(b, s.restore...)
		s.expectRestored(b)
	})
}
