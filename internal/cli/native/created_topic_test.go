package native_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/kbrokertest"
)

const day = 24 * time.Hour

// importRecords runs produce --json with one record of each age, and returns its standard error.
func (s shell) importRecords(topic string, ages ...time.Duration) (string, error) {
	var input, errOut strings.Builder
	for _, age := range ages {
		fmt.Fprintf(&input, `{"key":"k","value":"%s","time":"%s"}`+"\n", age, time.Now().Add(-age).Format(time.RFC3339))
	}
	_, err := s.executeWith(s.t.Context(), &errOut, input.String(), "produce", topic, "--json", "-b", s.broker)
	return errOut.String(), err
}

func TestProduce_keeps_expired_records_in_a_topic_that_it_creates(t *testing.T) {
	for name, c := range map[string]struct {
		option kbrokertest.Option
		ages   []time.Duration
		lifts  bool
	}{
		"last month's export":    {nil, []time.Duration{30 * day, 29 * day}, true},
		"a later record expired": {nil, []time.Duration{day, 0, 8 * day}, true},
		"a short retention":      {kbrokertest.Set("log.retention.minutes", "10"), []time.Duration{time.Hour}, true},
		"nothing has expired":    {nil, []time.Duration{6 * day, 0}, false},
		"a long retention":       {kbrokertest.Set("log.retention.hours", "1000"), []time.Duration{30 * day}, false},
		"unlimited retention":    {kbrokertest.Set("log.retention.ms", "-1"), []time.Duration{30 * day}, false},
		"compaction":             {kbrokertest.Set("log.cleanup.policy", "compact"), []time.Duration{30 * day}, false},
		"the broker's timestamps": {kbrokertest.Set("log.message.timestamp.type", "LogAppendTime"),
			[]time.Duration{30 * day}, false},
	} {
		t.Run(name, func(t *testing.T) {
			var options []kbrokertest.Option
			if c.option != nil {
				options = append(options, c.option)
			}
			b := kbrokertest.Start(t, options...)
			s := shell{t, b.Addr()}
			notices, err := s.importRecords("orders", c.ages...)
			expect.RequireNoError(t, "the import", err)
			lines := strings.Split(strings.TrimSpace(notices), "\n")
			expect.Equal(t, "the first notice", lines[0], "Created topic orders, which didn't exist.")
			if c.lifts {
				expect.Equal(t, "notices about the retention", strings.Count(notices, "Set retention.ms=-1"), 1)
				s.prints("config show topic orders --json", `{"retention.ms":"-1"}`+"\n")
			} else {
				expect.Equal(t, "notices", len(lines), 1)
				s.prints("config show topic orders --json", "{}\n")
			}

			b.Clock().Advance(t, 6*time.Minute) // retention is checked every five
			s.want("", "topic list --json", fmt.Sprintf(`"records":%d`, len(c.ages)))
		})
	}
}

func TestProduce_leaves_the_retention_of_an_existing_topic(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Topic("orders", 1))
	s := shell{t, b.Addr()}
	notices, err := s.importRecords("orders", 30*day)
	expect.RequireNoError(t, "the import", err)
	expect.Equal(t, "notices", notices, "")
	s.prints("config show topic orders --json", "{}\n")
}

func TestProduce_stops_at_an_expired_record_that_it_knows_it_cannot_keep(t *testing.T) {
	s := shell{t, kbrokertest.Start(t, kbrokertest.Set("allow.everyone.if.no.acl.found", "true"),
		kbrokertest.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")).Addr()}
	s.want("", "acl allow ANONYMOUS create,write topic:hidden-*")
	s.want("", "acl allow ANONYMOUS create,write,describe-configs topic:visible-*")
	_, err := s.importRecords("visible-old", time.Minute, 30*day, time.Minute)
	for _, part := range []string{"record 2: its timestamp", "cannot be changed",
		"config set topic visible-old retention.ms=-1", "(produced 1 record before the error)"} {
		expect.ErrorContains(t, "importing into visible-old", err, part)
	}
	s.want("", "topic list", "visible-old ")
	_, err = s.importRecords("visible-recent", time.Minute)
	expect.RequireNoError(t, "importing a recent record", err)

	// A producer's usual ACLs hide the retention.
	notices, err := s.importRecords("hidden-old", day, day, time.Minute)
	expect.RequireNoError(t, "importing yesterday's records", err)
	expect.Equal(t, "notices in "+notices, strings.Count(notices, "aren't authorized to read the retention"), 1)
	s.want("", "topic list --json", `"records":3`)
}
